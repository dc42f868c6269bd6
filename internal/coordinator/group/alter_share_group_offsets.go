package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordinator/share"
)

// alterShareGroupOffsets sets start offsets of a share group without members, and makes the group
// if there is none. What was known of single records is forgotten. It answers when the share
// coordinators have.
func (m *Machine) alterShareGroupOffsets(req *kmsg.AlterShareGroupOffsetsRequest) {
	resp, ticket := req.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse), m.ticket
	var g *shareGroup
	err := m.admitShareOffsets(req)
	if err == nil {
		g, err = m.findShare(req.GroupID, true)
	}
	if err == nil {
		err = g.checkIdle()
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = err.wire()
		m.reply(resp)
		return
	}
	g.nextEpoch() // it is the new state epoch, which fences leaders that still have the old state
	var ops []share.Op
	var answers []*kmsg.AlterShareGroupOffsetsResponseTopicPartition // to ops
	for _, t := range req.Topics {
		out := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic}
		out.Partitions = make([]kmsg.AlterShareGroupOffsetsResponseTopicPartition, len(t.Partitions))
		if topic := m.image.TopicByName(t.Topic); topic != nil {
			out.TopicID = topic.ID
		}
		for i, p := range t.Partitions {
			a := &out.Partitions[i]
			a.Partition = p.Partition
			switch {
			case m.image.Partition(out.TopicID, p.Partition) == nil:
				a.ErrorCode, a.ErrorMessage = kerr.UnknownTopicOrPartition.Code, &kerr.UnknownTopicOrPartition.Description
			case p.StartOffset < share.Unknown:
				a.ErrorCode, a.ErrorMessage = invalidRequest("StartOffset is less than -1.").wire()
			default:
				ops, answers = append(ops, g.startAt(out.TopicID, p.Partition, p.StartOffset)), append(answers, a)
			}
		}
		resp.Topics = append(resp.Topics, out)
	}
	g.initialize(ops, func(results []share.Result) {
		g.markInitialized(ops, results)
		g.noteSubscriptions(slices.Concat(g.topics.names(), slices.Sorted(maps.Keys(g.subscriptions))))
		for i, r := range results {
			answers[i].ErrorCode, answers[i].ErrorMessage = r.Code, r.Message
		}
		m.answer(ticket, resp)
	})
}
