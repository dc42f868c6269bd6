package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
)

// consumerGroupDescribe describes consumer groups.
func (m *Machine) consumerGroupDescribe(req *kmsg.ConsumerGroupDescribeRequest) *kmsg.ConsumerGroupDescribeResponse {
	resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	for _, id := range req.Groups {
		d := kmsg.NewConsumerGroupDescribeResponseGroup()
		d.Group = id
		message := ""
		switch g := m.group(id).(type) {
		case nil:
			message = "Group " + id + " not found."
		case *consumerGroup:
			g.describe(&d)
		default:
			message = "Group " + id + " is not a consumer group."
		}
		if message != "" {
			d.ErrorCode, d.ErrorMessage = kerr.GroupIDNotFound.Code, &message
		}
		resp.Groups = append(resp.Groups, d)
	}
	return resp
}

// describe fills in the group. The member with the last id comes first, as in listGroups.
func (g *consumerGroup) describe(d *kmsg.ConsumerGroupDescribeResponseGroup) {
	d.State, d.Epoch, d.AssignmentEpoch, d.AssignorName = g.state(), g.epoch, g.assignmentEpoch, g.assignorName()
	for _, id := range slices.Backward(g.sorted()) {
		mem := g.members[id]
		r := kmsg.NewConsumerGroupDescribeResponseGroupMember()
		r.MemberID, r.InstanceID, r.RackID, r.MemberEpoch, r.ClientID, r.ClientHost = id, mem.instanceID, mem.rackID, mem.epoch, mem.clientID, mem.clientHost
		r.SubscribedTopics = mem.topics
		r.SubscribedTopicRegex = &mem.regex
		r.Assignment, r.TargetAssignment = g.m.describedAssignment(mem.has().assignment()), g.m.describedAssignment(g.target[id])
		if r.MemberType = 1; mem.classic != nil {
			r.MemberType = 0
		}
		d.Members = append(d.Members, r)
	}
}

// has returns what is assigned to a member and what it has not given back yet.
func (mem *consumerMember) has() owned {
	all := owned{}
	maps.Copy(all, mem.assigned)
	maps.Copy(all, mem.revoking)
	return all
}

// describedAssignment names the topics of an assignment, without those that are gone.
func (m *Machine) describedAssignment(a assignment) (out kmsg.Assignment) {
	for _, id := range a.topics() {
		if t := m.image.Topic(uuid.UUID(id)); t != nil {
			out.TopicPartitions = append(out.TopicPartitions, kmsg.AssignmentTopicPartition{TopicID: id, Topic: t.Name, Partitions: a[id]})
		}
	}
	return out
}
