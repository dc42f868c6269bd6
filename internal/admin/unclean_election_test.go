package admin

import (
	"context"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
)

func TestBestReplica(t *testing.T) {
	for _, test := range []struct {
		name    string
		ends    map[int32]logEnd // of the brokers that report
		offline []int32
		want    int32
	}{
		{"no replica reports", nil, nil, -1},
		{"equal logs", map[int32]logEnd{2: {4, 10}, 3: {4, 10}}, nil, 2},
		{"a longer log", map[int32]logEnd{2: {4, 10}, 3: {4, 11}}, nil, 3},
		{"a newer epoch beats a longer log", map[int32]logEnd{1: {3, 99}, 2: {4, 10}}, nil, 2},
		{"an empty log", map[int32]logEnd{1: {-1, 0}, 3: {0, 1}}, nil, 3},
		{"an offline replica cannot lead", map[int32]logEnd{1: {4, 20}, 2: {4, 10}}, []int32{1}, 2},
	} {
		ends := map[int32]map[topicpartition.ByName]logEnd{}
		for id, end := range test.ends {
			ends[id] = map[topicpartition.ByName]logEnd{{Topic: "t", Partition: 0}: end}
		}
		got := bestReplica(kadm.PartitionDetail{Topic: "t", Replicas: []int32{1, 2, 3}, OfflineReplicas: test.offline}, ends)
		if diff := cmp.Diff(PlannedLeader{Topic: "t", Broker: test.want, LogEnd: test.ends[test.want].offset}, got); diff != "" {
			t.Errorf("%s: %s", test.name, diff)
		}
	}
}

// epochLogs responds to OffsetForLeaderEpoch as a follower does. It has, by partition, the end of
// each leader epoch in the log, the oldest first.
type epochLogs map[int32][]logEnd

func (l epochLogs) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp := kmsg.NewPtrOffsetForLeaderEpochResponse()
	for _, topic := range req.(*kmsg.OffsetForLeaderEpochRequest).Topics {
		wanted := topic.Partitions[0]
		p := kmsg.OffsetForLeaderEpochResponseTopicPartition{Partition: wanted.Partition, LeaderEpoch: -1, EndOffset: -1}
		epochs, held := l[wanted.Partition]
		if !held {
			p.ErrorCode = kerr.KafkaStorageError.Code
		}
		if len(epochs) > 0 && wanted.LeaderEpoch <= epochs[len(epochs)-1].epoch {
			p.LeaderEpoch, p.EndOffset = wanted.LeaderEpoch, 0
			for _, e := range epochs {
				if e.epoch <= wanted.LeaderEpoch {
					p.LeaderEpoch, p.EndOffset = e.epoch, e.offset
				}
			}
		}
		resp.Topics = append(resp.Topics, kmsg.OffsetForLeaderEpochResponseTopic{
			Topic: topic.Topic, Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{p},
		})
	}
	return resp, nil
}

// TestLogEnds: the search finds the newest epoch of each log, wherever it lies, and leaves out a
// partition with an error.
func TestLogEnds(t *testing.T) {
	broker := epochLogs{0: {{0, 5}}, 1: {{0, 5}, {3, 9}, {41, 12}}, 2: {{100, 7}}, 3: {}}
	var partitions []kadm.PartitionDetail
	for p := range int32(5) {
		partitions = append(partitions, kadm.PartitionDetail{Topic: "t", Partition: p, LeaderEpoch: 100})
	}
	want := map[topicpartition.ByName]logEnd{{Topic: "t", Partition: 0}: {0, 5}, {Topic: "t", Partition: 1}: {41, 12}, {Topic: "t", Partition: 2}: {100, 7}, {Topic: "t", Partition: 3}: {-1, 0}}
	got, err := logEnds(t.Context(), broker, partitions)
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(logEnd{})); diff != "" || err != nil {
		t.Error(err, diff)
	}
}
