package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
)

// offsetFetch returns committed offsets: of the partitions that a group names, or of all if it
// names none.
func (m *Machine) offsetFetch(req *kmsg.OffsetFetchRequest) *kmsg.OffsetFetchResponse {
	resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	for i := range req.Groups {
		resp.Groups = append(resp.Groups, m.offsetFetchGroup(&req.Groups[i], req.RequireStable))
	}
	return resp
}

func (m *Machine) offsetFetchGroup(g *kmsg.OffsetFetchRequestGroup, stable bool) kmsg.OffsetFetchResponseGroup {
	resp := kmsg.NewOffsetFetchResponseGroup()
	resp.Group, resp.Topics = g.Group, []kmsg.OffsetFetchResponseGroupTopic{}
	if known := m.group(g.Group); known != nil {
		if err := known.checkOffsetFetch(g); err != nil {
			resp.ErrorCode = err.Code
			return resp
		}
	}
	if g.Topics != nil {
		for i := range g.Topics {
			t := &g.Topics[i]
			rt := kmsg.NewOffsetFetchResponseGroupTopic()
			rt.Topic, rt.TopicID = t.Topic, t.TopicID
			for _, p := range t.Partitions {
				rt.Partitions = append(rt.Partitions, m.fetchOffset(offsetKey{g.Group, t.Topic, p}, t.TopicID, stable))
			}
			resp.Topics = append(resp.Topics, rt)
		}
		return resp
	}
	for _, t := range m.offsets.committed[g.Group].topics {
		rt := kmsg.NewOffsetFetchResponseGroupTopic()
		rt.Topic = t.name
		for _, p := range t.partitions {
			rt.Partitions = append(rt.Partitions, m.fetchOffset(offsetKey{g.Group, t.name, p.partition}, uuid.Zero, stable))
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// checkOffsetFetch implements group. Any client may fetch the offsets of a classic group.
func (*classicGroup) checkOffsetFetch(*kmsg.OffsetFetchRequestGroup) *kerr.Error { return nil }

// checkOffsetFetch implements group. A request that names no member is not checked.
func (g *consumerGroup) checkOffsetFetch(req *kmsg.OffsetFetchRequestGroup) *kerr.Error {
	if req.MemberID == nil && req.MemberEpoch < 0 {
		return nil
	}
	id := ""
	if req.MemberID != nil {
		id = *req.MemberID
	}
	mem := g.members[id]
	switch {
	case mem == nil:
		return kerr.UnknownMemberID
	case mem.epoch != req.MemberEpoch:
		return mem.stale()
	}
	return nil
}

// fetchOffset returns one offset, or -1 if there is none. An offset of another topic that had the
// same name does not count. If topicID is zero, the topic is the one that has the name now. A
// stable offset is refused while an open transaction is about to change it (KIP-447).
func (m *Machine) fetchOffset(k offsetKey, topicID uuid.UUID, stable bool) kmsg.OffsetFetchResponseGroupTopicPartition {
	p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	metadata := ""
	p.Partition, p.Offset, p.LeaderEpoch, p.Metadata = k.partition, -1, -1, &metadata
	if stable && m.offsets.isPending(k) {
		p.ErrorCode = kerr.UnstableOffsetCommit.Code
		return p
	}
	if topicID == uuid.Zero {
		if t := m.image.TopicByName(k.topic); t != nil {
			topicID = t.ID
		}
	}
	if o, ok := m.offsets.get(k); ok && (topicID == uuid.Zero || o.topicID == uuid.Zero || o.topicID == topicID) {
		p.Offset, p.LeaderEpoch, metadata = o.offset, o.leaderEpoch, o.metadata
	}
	return p
}
