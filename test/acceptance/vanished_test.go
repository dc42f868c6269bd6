//go:build slow

package acceptance

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/admin"
)

// TestVanishedAfterListing: a transactional id, group or topic that goes between the listing and
// the description is left out. Each kind has one named "there", and "gone" is only in the list.
func TestVanishedAfterListing(t *testing.T) {
	ctx := t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	b, err := ottla.Start(ctx, ottla.Config{Properties: map[string]string{"transaction.state.log.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1"}})
	must(b, err)
	defer b.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.TransactionalID("there"))
	must(client, err)
	defer client.Close()
	adm, cluster := kadm.NewClient(client), admin.New(client, time.Minute)
	must(adm.CreateTopic(ctx, 1, 1, nil, "there"))
	_, _, err = client.ProducerID(ctx)
	must(nil, err)
	must(admin.CommittedOffsets(ctx, adm, "there", false, time.Minute)) // waits for the coordinator
	must(nil, adm.CommitAllOffsets(ctx, "there", kadm.Offsets{"there": {0: {Topic: "there", LeaderEpoch: -1}}}))

	both := func([]string) ([]string, error) { return []string{"gone", "there"}, nil }
	if rows, err := admin.Txns(ctx, cluster, admin.TxnQuery{Select: both}); err != nil || len(rows) != 1 || rows[0].ID != "there" {
		t.Errorf("transactions: %+v, %v", rows, err)
	}
	if _, err := admin.Txns(ctx, cluster, admin.TxnQuery{Select: both, Required: []string{"gone"}}); !errors.Is(err, kerr.TransactionalIDNotFound) {
		t.Errorf("a transactional id that was named: %v", err)
	}
	for _, kind := range []string{"classic", "consumer", "share", "streams"} {
		groups, err := cluster.DescribeGroups(ctx, []kadm.ListedGroup{{Group: "gone", GroupType: kind, Coordinator: 1}, {Group: "there"}})
		if err != nil || len(groups) != 1 || groups[0].Name != "there" || len(groups[0].Partitions) != 1 {
			t.Errorf("%s groups: %+v, %v", kind, groups, err)
		}
	}
	listed, err := adm.ListTopics(ctx, "there")
	must(listed, err)
	gone := kadm.TopicDetail{Topic: "gone", Partitions: kadm.PartitionDetails{0: {Topic: "gone", Leader: 1}}}
	topics, err := cluster.DescribeTopics(ctx, []kadm.TopicDetail{gone, listed["there"]})
	if err != nil || len(topics) != 1 || topics[0].Partitions[0].Topic != "there" || topics[0].Partitions[0].End != 0 {
		t.Errorf("topics: %+v, %v", topics, err)
	}
}
