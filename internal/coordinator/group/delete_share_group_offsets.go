package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/coordinator/share"
)

// deleteShareGroupOffsets has a share group without members forget how far it is in some topics. It
// answers when the share coordinators have.
func (m *Machine) deleteShareGroupOffsets(req *kmsg.DeleteShareGroupOffsetsRequest) {
	resp, ticket := req.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse), m.ticket
	g, err := m.findShare(req.GroupID, false)
	if err == nil {
		err = g.checkIdle()
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = err.wire()
		m.reply(resp)
		return
	}
	ids := map[uuid.UUID]bool{}
	for _, t := range req.Topics {
		out := kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: t.Topic}
		if topic := m.image.TopicByName(t.Topic); topic == nil {
			out.ErrorCode, out.ErrorMessage = kerr.UnknownTopicOrPartition.Code, &kerr.UnknownTopicOrPartition.Description
		} else if _, ok := g.topics[topic.ID]; !ok {
			out.ErrorCode, out.ErrorMessage = refuse(kerr.UnknownTopicOrPartition, "The group has no offsets of this topic.").wire()
		} else {
			out.TopicID, ids[topic.ID] = topic.ID, true
		}
		resp.Topics = append(resp.Topics, out)
	}
	g.deleteState(sortedTopics(ids), func(failed map[uuid.UUID]share.Result) {
		for i := range resp.Topics {
			t := &resp.Topics[i]
			if r, ok := failed[t.TopicID]; ok {
				t.ErrorCode, t.ErrorMessage = r.Code, r.Message
			}
		}
		m.answer(ticket, resp)
	})
}
