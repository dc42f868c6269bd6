package admin

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
)

// TestDrainNamesTopics: only the topics that keep a drain from finishing are named.
func TestDrainNamesTopics(t *testing.T) {
	topic := func(name string, leader int32, replicas ...int32) kadm.TopicDetail {
		return kadm.TopicDetail{Topic: name, Partitions: kadm.PartitionDetails{
			0: {Topic: name, Partition: 0, Leader: leader, Replicas: replicas}, 1: {Topic: name, Partition: 1, Leader: leader, Replicas: replicas}}}
	}
	m := kadm.Metadata{Brokers: kadm.BrokerDetails{{NodeID: 1}, {NodeID: 2}}, Topics: kadm.TopicDetails{
		"narrow": topic("narrow", 1, 1), "offline": topic("offline", -1, 1), "wide": topic("wide", 1, 1, 2), "__wide": topic("__wide", 2, 2, 1)}}
	if _, err := drained(1, m); err == nil || !strings.Contains(err.Error(), "4 partitions cannot move") || !strings.Contains(err.Error(), "; topics: __wide, wide (") {
		t.Errorf("with too few brokers: %v", err)
	}
	m.Brokers = append(m.Brokers, kadm.BrokerDetail{NodeID: 3})
	moves, err := drained(1, m)
	if err != nil {
		t.Fatal(err)
	}
	moves, err = withoutOffline(1, moves, m)
	if err == nil || !strings.Contains(err.Error(), "2 partitions cannot move") || !strings.Contains(err.Error(), "; topics: offline (") {
		t.Errorf("with offline partitions: %v", err)
	}
	if diff := cmp.Diff([]string{"__wide", "narrow", "wide"}, topicsMoved(moves)); diff != "" {
		t.Error(diff)
	}
}
