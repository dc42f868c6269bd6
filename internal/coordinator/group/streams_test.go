package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestBadStreamsHeartbeats: a first heartbeat that is refused leaves no group and no record.
func TestBadStreamsHeartbeats(t *testing.T) {
	type request = kmsg.StreamsGroupHeartbeatRequest
	w := newWorld(t, "message.max.bytes=2000")
	for want, cases := range map[*kerr.Error][]func(*request){
		kerr.InvalidRequest: {
			func(r *request) { r.MemberID = " " },
			func(r *request) { r.Topology = nil },
			func(r *request) { r.MemberEpoch = 1 },
			func(r *request) { r.MemberEpoch, r.Topology = -3, nil },
			func(r *request) { r.MemberEpoch, r.Topology = leaveStaticEpoch, nil },
			func(r *request) { r.RebalanceTimeoutMillis = -1 },
			func(r *request) { r.WarmupTasks = nil },
			func(r *request) { r.ActiveTasks = []kmsg.TaskIDs{{Partitions: []int32{0}}} },
			func(r *request) {
				r.MemberEpoch, r.Topology, r.ActiveTasks = 1, nil, []kmsg.TaskIDs{{Partitions: make([]int32, 1000)}}
			},
			func(r *request) { r.ClientTags = make([]kmsg.StreamsGroupHeartbeatRequestClientTag, 1000) },
			func(r *request) { r.Topology.Subtopologies[0].SourceTopicRegex = []string{".*"} },
		},
		kerr.StreamsInvalidTopology: {
			func(r *request) { r.Topology = wordTopology("") },
			func(r *request) {
				r.Topology.Subtopologies[0].StateChangelogTopics[0].Configs = make([]kmsg.TopicInfoConfig, 1000)
			},
		},
		kerr.StreamsInvalidTopologyEpoch: {func(r *request) { r.Topology.Epoch = -1 }},
		kerr.GroupIDNotFound:             {func(r *request) { r.MemberEpoch, r.Topology = 1, nil }},
	} {
		for i, spoil := range cases {
			r := (&thread{id: "a"}).request()
			spoil(r)
			if got := w.streamsBeat(r).ErrorCode; got != want.Code || len(w.log) > 0 || w.machine.groupCount() > 0 {
				t.Fatalf("case %d of %s: %s, %d records, %d groups", i, want.Message, code(got), len(w.log), w.machine.groupCount())
			}
		}
	}
}

// TestStreamsZombie: a transaction cannot commit for a task that its member has lost.
func TestStreamsZombie(t *testing.T) {
	a := &application{world: newWorld(t, "group.streams.initial.rebalance.delay.ms=0", "group.streams.assignment.interval.ms=0")}
	a.topic("t", 2)
	a.topic("log", 2)
	first := &thread{id: "a"}
	for _, c := range []*thread{first, {id: "b"}, first, first} {
		c.has = c.told
		a.beat(c, 0, false)
	}
	for partition, want := range []*kerr.Error{nil, kerr.IllegalGeneration} {
		req := &kmsg.OffsetCommitRequest{Version: 9, Group: "g", MemberID: "a", Generation: first.epoch - 1,
			Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: int32(partition)}}}}}
		if got := a.machine.checkCommitInTxn(req); got != want {
			t.Errorf("partition %d: %v, want %v", partition, got, want)
		}
	}
}
