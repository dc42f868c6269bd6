package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
)

// A ConditionalCommit is a commit that rests on offsets which its sender has fetched before. It
// leaves out the partitions whose offsets have changed since, or are part of an open transaction,
// and so does its response. It is for this node's own use, and has no wire format.
type ConditionalCommit struct {
	*kmsg.OffsetCommitRequest
	// Expected has the fetched offsets. A partition that it lacks is expected to have none.
	Expected map[topicpartition.ByName]Committed
}

// Committed is what a client has committed for a partition.
type Committed struct {
	Offset   int64
	Metadata string
}

func (m *Machine) conditionalCommit(req *ConditionalCommit) *kmsg.OffsetCommitResponse {
	m.group(req.Group) // unpacks its offsets
	rest := *req.OffsetCommitRequest
	rest.Topics = slices.Clone(rest.Topics)
	for i, t := range rest.Topics {
		rest.Topics[i].Partitions = slices.DeleteFunc(slices.Clone(t.Partitions), func(p kmsg.OffsetCommitRequestTopicPartition) bool {
			want, ok := req.Expected[topicpartition.ByName{Topic: t.Topic, Partition: p.Partition}]
			if !ok {
				want.Offset = -1
			}
			have := m.fetchOffset(offsetKey{req.Group, t.Topic, p.Partition}, t.TopicID, true)
			return have.ErrorCode != 0 || want != Committed{have.Offset, *have.Metadata}
		})
	}
	return m.offsetCommit(&rest)
}
