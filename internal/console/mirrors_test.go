package console_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin/mirrors"
	"ottla/internal/console/pages"
	"ottla/internal/protocol"
)

// TestMirrors: a mirror is listed, paged, and paused, as far as the visitor may.
func TestMirrors(t *testing.T) {
	t.Parallel()
	s, source := startSecured(t), start(t, nil)
	there, err := kgo.NewClient(kgo.SeedBrokers(source.Addr()))
	check(t, err)
	defer there.Close()
	for topic, partitions := range map[string]int32{"clicks": 101, "wages": 1} {
		_, err := kadm.NewClient(there).CreateTopic(t.Context(), partitions, 1, nil, topic)
		check(t, err)
	}
	if page := ask[pages.Mirrors](t, s.admin+"/api/v1/mirrors"); page.Answer.Text != "There are no mirrors." {
		t.Errorf("%+v", page)
	}
	check(t, mirrors.New(s.client, time.Minute).Create(t.Context(), protocol.MirrorSpec{Name: "dr", Source: source.Addr(), Topics: "clicks|wages", SyncMs: 100}, false))
	const path = "/api/v1/mirrors/dr"
	await(t, s.admin+"/api/v1/mirrors", func(p pages.Mirrors) bool { return len(p.Mirrors) == 1 && p.Mirrors[0].PartitionCount == 102 })
	for query, want := range map[string][3]int{"": {102, 0, 100}, "?offset=100": {102, 100, 2}, "?offset=999": {102, 100, 2}, "?filter=WAG": {1, 0, 1}, "?filter=x": {}} {
		if m := ask[pages.MirrorDetail](t, s.admin+path+query); [3]int{m.Matches, m.Offset, len(m.Partitions)} != want {
			t.Errorf("%q: %d matches, and %d from %d; want %v", query, m.Matches, len(m.Partitions), m.Offset, want)
		}
	}
	for url, want := range map[string]int{
		s.vera + "/api/v1/mirrors": http.StatusForbidden, s.vera + path: http.StatusForbidden, s.admin + path + "2": http.StatusNotFound, s.admin + path + "?offset=x": http.StatusBadRequest,
	} {
		if resp, body := get(t, url); resp.StatusCode != want {
			t.Errorf("%s: status %d: %s", url, resp.StatusCode, body)
		}
	}

	s.grant("ALLOW DESCRIBE CLUSTER", "ALLOW DESCRIBE TOPIC *", "DENY ALL TOPIC wages")
	for _, path := range []string{path, path + "?filter=wag"} {
		_, all := get(t, s.admin+path)
		if resp, body := get(t, s.vera+path); resp.StatusCode != http.StatusOK || strings.Contains(body, "wages") || !strings.Contains(all, "wages") {
			t.Errorf("%s: status %d: %.500s", path, resp.StatusCode, body)
		}
	}
	if m := ask[pages.Mirrors](t, s.vera+"/api/v1/mirrors").Mirrors[0]; m.TopicCount != 1 || m.PartitionCount != 101 {
		t.Errorf("%+v", m)
	}

	refused(t, s.vera+path+"/pause", `{"paused":true}`, http.StatusForbidden, "ALTER on the cluster")
	s.grant("ALLOW ALTER CLUSTER")
	refused(t, s.vera+path+"2/pause", `{"paused":true}`, http.StatusNotFound, "no mirror dr2")
	made[any](t, s.vera+path+"/pause?dry_run", `{"paused":true}`)
	awaitChanges(t, s.broker)
	if m := ask[pages.MirrorDetail](t, s.vera+path); m.State != protocol.Mirroring {
		t.Errorf("after a preview the mirror is %s", m.State)
	}
	made[any](t, s.vera+path+"/pause", `{"paused":true}`)
	s.expectAudited("pause", "mirror")
	await(t, s.vera+path, func(m pages.MirrorDetail) bool { return m.State == protocol.Paused })
	made[any](t, s.vera+path+"/pause", `{"paused":false}`)
	await(t, s.vera+path, func(m pages.MirrorDetail) bool { return m.State == protocol.Mirroring })
}
