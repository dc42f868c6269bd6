package group

import (
	"cmp"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/coordinator/runner"
)

// offsetCommit commits offsets: for a member of the current generation, or for any client if the
// group has no members.
func (m *Machine) offsetCommit(req *kmsg.OffsetCommitRequest) *kmsg.OffsetCommitResponse {
	return m.commitAll(req, codeOf(m.checkCommit(req)), nil)
}

// commitAll commits the offsets of a request, unless refusal is an error code. txn is the
// transaction that they are part of, or nil. At the memory limit, only the offsets that need no
// more memory are committed.
func (m *Machine) commitAll(req *kmsg.OffsetCommitRequest, refusal int16, txn *runner.Txn) *kmsg.OffsetCommitResponse {
	expireMs := int64(-1)
	if req.RetentionTimeMillis != -1 {
		expireMs = m.nowMs() + req.RetentionTimeMillis
	}
	may := m.allowanceOf(req)
	full := refusal == 0 && !m.admitCommit(req, txn, may)
	resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
	resp.Topics = make([]kmsg.OffsetCommitResponseTopic, 0, len(req.Topics))
	for i := range req.Topics {
		t := &req.Topics[i]
		rt := kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		rt.Partitions = make([]kmsg.OffsetCommitResponseTopicPartition, 0, len(t.Partitions))
		for j := range t.Partitions {
			p := &t.Partitions[j]
			code := cmp.Or(codeOf(m.checkPartition(req, t, p.Partition)), refusal)
			if code == 0 && full && m.offsetGrowth(req.Group, m.offsets.committed[req.Group].topic(t.Topic), p, txn, may) > 0 {
				code = kerr.PolicyViolation.Code
			}
			if code == 0 {
				code = codeOf(m.commit(req, t, p, expireMs, txn))
			}
			rt.Partitions = append(rt.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// checkCommit returns why the group does not take the commit, or nil.
func (m *Machine) checkCommit(req *kmsg.OffsetCommitRequest) *kerr.Error {
	switch g := m.group(req.Group); {
	case g != nil:
		return g.checkOffsetCommit(req)
	case req.Generation < 0:
		return nil // the first offset makes a simple group
	case req.Version >= 9:
		return kerr.GroupIDNotFound
	}
	return kerr.IllegalGeneration
}

// checkOffsetCommit implements group. A commit keeps the member alive.
func (g *classicGroup) checkOffsetCommit(req *kmsg.OffsetCommitRequest) *kerr.Error {
	if req.Generation < 0 && g.state == stateEmpty {
		return nil
	}
	if req.Generation < 0 && req.MemberID == "" && req.InstanceID == nil {
		return kerr.UnknownMemberID // only members may commit while there are any
	}
	mem, err := g.validate(req.MemberID, req.InstanceID)
	switch {
	case err != nil:
		return err
	case req.Generation != g.generation:
		return kerr.IllegalGeneration
	case g.state == stateCompletingRebalance:
		return kerr.RebalanceInProgress
	}
	g.hear(mem)
	return nil
}

// checkOffsetCommit implements group. A member with an old epoch may commit for partitions that it
// has had since that epoch.
func (g *consumerGroup) checkOffsetCommit(req *kmsg.OffsetCommitRequest) *kerr.Error {
	if req.Generation < 0 && len(g.members) == 0 {
		return nil
	}
	mem := g.members[req.MemberID]
	switch {
	case mem == nil:
		return kerr.UnknownMemberID
	case mem.classic == nil && req.Version < 9:
		return kerr.UnsupportedVersion
	case req.Generation == mem.epoch:
		return nil
	case req.Generation > mem.epoch:
		return mem.stale()
	}
	for i := range req.Topics {
		t := g.m.image.TopicByName(req.Topics[i].Topic)
		if t == nil {
			continue // checkPartition refuses it
		}
		for j := range req.Topics[i].Partitions {
			tp := topicpartition.ByID{TopicID: t.ID, Partition: req.Topics[i].Partitions[j].Partition}
			if t.Partition(tp.Partition) == nil {
				continue // likewise
			}
			since, ok := mem.assigned[tp]
			if !ok {
				since, ok = mem.revoking[tp]
			}
			if !ok || req.Generation < since {
				return mem.stale()
			}
		}
	}
	return nil
}

// checkPartition refuses a partition that does not exist. The id of the topic may belong to
// another topic here, where the metadata is a little older or newer than where the name was looked
// up.
func (m *Machine) checkPartition(req *kmsg.OffsetCommitRequest, t *kmsg.OffsetCommitRequestTopic, partition int32) *kerr.Error {
	topic := m.image.TopicByName(t.Topic)
	switch other := topic != nil && uuid.UUID(t.TopicID) != uuid.Zero && topic.ID != t.TopicID; {
	case other && req.Version >= 10:
		return kerr.UnknownTopicID
	case other:
		return kerr.UnknownTopicOrPartition
	case topic == nil || topic.Partition(partition) == nil:
		return kerr.UnknownTopicOrPartition
	}
	return nil
}

// commit writes the offset of one partition, with the id of the topic. Any value is stored: some
// clients commit -2 for the log start and -1 for the log end.
func (m *Machine) commit(req *kmsg.OffsetCommitRequest, t *kmsg.OffsetCommitRequestTopic, p *kmsg.OffsetCommitRequestTopicPartition, expireMs int64, txn *runner.Txn) *kerr.Error {
	metadata := ""
	if p.Metadata != nil {
		metadata = *p.Metadata
	}
	if javaLength(metadata) > m.settings.OffsetMetadataMaxBytes {
		return kerr.OffsetMetadataTooLarge
	}
	m.writeOffset(offsetKey{req.Group, t.Topic, p.Partition}, offset{
		offset: p.Offset, leaderEpoch: p.LeaderEpoch, metadata: metadata, topicID: m.image.TopicByName(t.Topic).ID, commitMs: m.nowMs(), expireMs: expireMs,
	}, txn)
	return nil
}

// javaLength returns the length of a string in UTF-16 units. Apache measures metadata by it.
func javaLength(s string) int {
	n := 0
	for _, r := range s {
		n += max(utf16.RuneLen(r), 1)
	}
	return n
}
