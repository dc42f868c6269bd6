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
	if _, err := drained(1, m, nil, nil); err == nil || !strings.Contains(err.Error(), "4 partitions cannot move") || !strings.Contains(err.Error(), "; topics: __wide, wide (") {
		t.Errorf("with too few brokers: %v", err)
	}
	m.Brokers = append(m.Brokers, kadm.BrokerDetail{NodeID: 3})
	moves, err := drained(1, m, nil, nil)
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

// TestDrainDuringReassignment: a partition that moves from 1,2,4 to 1,2,3 keeps three replicas,
// whichever broker is drained meanwhile.
func TestDrainDuringReassignment(t *testing.T) {
	both := []int32{1, 2, 3, 4}
	m := kadm.Metadata{
		Brokers: kadm.BrokerDetails{{NodeID: 1}, {NodeID: 2}, {NodeID: 3}, {NodeID: 4}, {NodeID: 5}},
		Topics:  kadm.TopicDetails{"t": {Topic: "t", Partitions: kadm.PartitionDetails{0: {Topic: "t", Leader: 1, Replicas: both}}}},
	}
	moving := kadm.ListPartitionReassignmentsResponses{"t": {0: {Replicas: both, AddingReplicas: []int32{3}, RemovingReplicas: []int32{4}}}}
	for _, c := range []struct {
		name     string
		id       int32
		cordoned []int32
		want     []int32
	}{
		{"the same drain again", 4, nil, []int32{1, 2, 3}},
		{"a replica that stays", 2, []int32{4}, []int32{1, 5, 3}},
		{"the replica that is added", 3, []int32{4}, []int32{1, 2, 5}},
	} {
		moves, err := drained(c.id, m, moving, c.cordoned)
		if diff := cmp.Diff([]Reassignment{{"t", 0, both, c.want}}, moves); err != nil || diff != "" {
			t.Errorf("%s: error %v\n%s", c.name, err, diff)
		}
	}
}
