package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
)

// offsetDelete deletes offsets of topics that no member reads (KIP-496).
func (m *Machine) offsetDelete(req *kmsg.OffsetDeleteRequest) *kmsg.OffsetDeleteResponse {
	resp := req.ResponseKind().(*kmsg.OffsetDeleteResponse)
	resp.Topics = []kmsg.OffsetDeleteResponseTopic{}
	g := m.group(req.Group)
	err := kerr.GroupIDNotFound
	if req.Group == "" {
		err = kerr.InvalidGroupID
	} else if g != nil {
		err = g.checkOffsetDelete()
	}
	if err != nil {
		resp.ErrorCode = err.Code
		return resp
	}
	// A request may repeat a partition in 4 bytes, and a tombstone takes up to 32 KiB.
	deleted := map[topicpartition.ByName]bool{}
	for i := range req.Topics {
		t := &req.Topics[i]
		rt := kmsg.OffsetDeleteResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			var code int16
			if tp := (topicpartition.ByName{Topic: t.Topic, Partition: p.Partition}); !deleted[tp] {
				if code = codeOf(m.deleteUnread(g, offsetKey{req.Group, t.Topic, p.Partition})); code == 0 {
					deleted[tp] = true
				}
			}
			rt.Partitions = append(rt.Partitions, kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// checkOffsetDelete implements group. It is unknown which topics members read that are no
// consumers.
func (g *classicGroup) checkOffsetDelete() *kerr.Error {
	if g.state != stateEmpty && !g.usesConsumerProtocol() {
		return kerr.NonEmptyGroup
	}
	return nil
}

// checkOffsetDelete implements group.
func (*consumerGroup) checkOffsetDelete() *kerr.Error { return nil }

// deleteUnread deletes an offset unless a member of its group reads the topic.
func (m *Machine) deleteUnread(g group, k offsetKey) *kerr.Error {
	if t := m.image.TopicByName(k.topic); t == nil || t.Partition(k.partition) == nil {
		return kerr.UnknownTopicOrPartition
	}
	if g.isSubscribed(k.topic) {
		return kerr.GroupSubscribedToTopic
	}
	if _, ok := m.offsets.get(k); ok || m.offsets.isPending(k) {
		m.deleteOffset(k)
	}
	return nil
}
