package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

// ResetOffsets is [Cluster.CommitOffsets] for an administrator's change, which the audit trail
// records.
func (c *Cluster) ResetOffsets(ctx context.Context, group string, share bool, offsets kadm.Offsets) error {
	resp, err := c.resetOffsets(ctx, group, share, offsets)
	if err == nil {
		err = resp.Error()
	}
	return Failed("commit offsets of group "+group, err, "", GroupHint(err, group))
}

// resetOffsets returns a result for each of the offsets.
func (c *Cluster) resetOffsets(ctx context.Context, group string, share bool, offsets kadm.Offsets) (kadm.OffsetResponses, error) {
	if share {
		return c.alterStartOffsets(ctx, group, offsets)
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = group
	protocol.MarkAdministrative(&req.UnknownTags)
	return c.commit(ctx, req, offsets)
}

// CommitAsMember is [Cluster.CommitOffsets] for a member of a classic group.
func (c *Cluster) CommitAsMember(ctx context.Context, group, member string, generation int32, offsets kadm.Offsets) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation = group, member, generation
	resp, err := c.commit(ctx, req, offsets)
	if err == nil {
		err = resp.Error()
	}
	return Failed("commit offsets of group "+group, err, "", "")
}

// commit sends offsets in a request, and returns a result for each. kadm can neither mark a request
// nor name a member.
func (c *Cluster) commit(ctx context.Context, req *kmsg.OffsetCommitRequest, offsets kadm.Offsets) (kadm.OffsetResponses, error) {
	results := kadm.OffsetResponses{}
	if len(offsets) == 0 {
		return results, nil
	}
	m, err := c.admin.Metadata(ctx, offsets.TopicsSet().Topics()...)
	if err != nil {
		return nil, err
	}
	names := map[kadm.TopicID]string{}
	for topic, partitions := range offsets {
		t := kmsg.OffsetCommitRequestTopic{Topic: topic, TopicID: m.Topics[topic].ID}
		for id, o := range partitions {
			results.Add(kadm.OffsetResponse{Offset: o, Err: kerr.UnknownTopicOrPartition}) // unless the response has it
			p := kmsg.NewOffsetCommitRequestTopicPartition()
			if p.Partition, p.Offset, p.LeaderEpoch = id, o.At, o.LeaderEpoch; o.Metadata != "" {
				p.Metadata = &o.Metadata
			}
			t.Partitions = append(t.Partitions, p)
		}
		if detail, ok := m.Topics[topic]; ok && detail.Err == nil {
			req.Topics, names[detail.ID] = append(req.Topics, t), topic
		}
	}
	if len(req.Topics) == 0 {
		return results, nil
	}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		if t.Topic == "" { // from version 10 on
			t.Topic = names[t.TopicID]
		}
		for _, p := range t.Partitions {
			if o, ok := offsets.Lookup(t.Topic, p.Partition); ok {
				results.Add(kadm.OffsetResponse{Offset: o, Err: kerr.ErrorForCode(p.ErrorCode)})
			}
		}
	}
	return results, nil
}
