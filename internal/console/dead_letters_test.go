package console_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	cluster "ottla/internal/admin"
	"ottla/internal/admin/deadletters"
	"ottla/internal/console/pages"
)

// TestReplayDeadLetters: the node replays only for a visitor who has each right that the command
// needs, and each letter once.
func TestReplayDeadLetters(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	const path = "/api/v1/groups/workers/replay"
	refused(t, s.admin+path, `{}`, http.StatusBadRequest, "has no dead letters")
	_, err := kadm.NewClient(s.client).CreateTopic(t.Context(), 1, 1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")}, "dlq.workers")
	check(t, err)
	_, err = s.client.Request(t.Context(), &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "errors.deadletterqueue.topic.name", Value: new("dlq.workers")}},
	}}})
	check(t, err)
	check(t, cluster.New(s.client, cluster.Wait).CommitOffsets(t.Context(), "workers", true, kadm.Offsets{"orders": {0: {Topic: "orders"}}}))
	check(t, s.client.ProduceSync(t.Context(), &kgo.Record{Topic: "dlq.workers", Value: []byte("job"), Headers: []kgo.RecordHeader{
		{Key: "__dlq.errors.group", Value: []byte("workers")}, {Key: "__dlq.errors.topic", Value: []byte("orders")},
	}}).FirstErr())

	await(t, s.admin+"/api/v1/groups", func(page pages.Groups) bool { return len(page.Groups) == 3 })
	if page := ask[pages.GroupDetail](t, s.admin+"/api/v1/groups/workers"); !strings.HasSuffix(page.Answer.Text, "It has 1 dead letter in dlq.workers.") || page.Answer.Severity == "" {
		t.Errorf("the group's page says %+v", page.Answer)
	}
	revoke := s.grant("ALLOW DESCRIBE GROUP workers")
	if _, body := get(t, s.vera+"/api/v1/groups/workers"); strings.Contains(body, "dlq.") {
		t.Errorf("vera sees a topic that she may not describe: %s", body)
	}
	revoke()

	s.grant("ALLOW DESCRIBE_CONFIGS GROUP workers") // so she knows of the topic before she may read it
	rights := []string{"ALLOW DESCRIBE GROUP workers", "ALLOW READ GROUP workers.replay", "ALLOW READ TOPIC dlq.workers", "ALLOW WRITE TOPIC orders"}
	for i, missing := range rights {
		revoke := s.grant(slices.Concat(rights[:i], rights[i+1:])...)
		words := strings.Fields(missing)
		refused(t, s.vera+path, `{}`, http.StatusForbidden, words[1]+" on "+strings.ToLower(words[2])+" "+words[3])
		revoke()
	}
	s.grant(rights...)
	for _, query := range []string{"?dry_run", ""} {
		if c, r := made[deadletters.Replay](t, s.vera+path+query, `{}`); r.Jobs != 1 || c.Command != "ottla group replay workers" {
			t.Errorf("%q: %+v", query, c)
		}
	}
	s.expectAudited("replay", "group")
	refused(t, s.vera+path, `{}`, http.StatusBadRequest, "not replayed yet")
	ends, err := kadm.NewClient(s.client).ListEndOffsets(t.Context(), "orders")
	if end := ends["orders"][0].Offset; err != nil || end != 2 {
		t.Errorf("orders ends at %d: %v", end, err)
	}

	check(t, s.client.ProduceSync(t.Context(), &kgo.Record{Topic: "dlq.workers", Headers: make([]kgo.RecordHeader, 200_000)}).FirstErr())
	refused(t, s.vera+path, `{}`, http.StatusBadRequest, "of memory")
}
