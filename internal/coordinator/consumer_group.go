package coordinator

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/protocol"
)

// consumerGroup handles the requests of KIP-848.
func (r *request) consumerGroup(req kmsg.Request, done func(kmsg.Response)) {
	if !r.allows("consumer", protocol.FeatureGroup) {
		done(protocol.ErrorAnswer(req, kerr.UnsupportedVersion.Code))
		return
	}
	switch req := req.(type) {
	case *kmsg.ConsumerGroupHeartbeatRequest:
		r.consumerGroupHeartbeat(req, done)
	case *kmsg.ConsumerGroupDescribeRequest:
		r.consumerGroupDescribe(req, done)
	}
}

// consumerGroupHeartbeat refuses a client that subscribes by name to a topic which it may not
// describe.
func (r *request) consumerGroupHeartbeat(req *kmsg.ConsumerGroupHeartbeatRequest, done func(kmsg.Response)) {
	if !r.mayGroup(auth.Read, req.Group) {
		done(refusal(req, kerr.GroupAuthorizationFailed.Code))
		return
	}
	for _, topic := range req.SubscribedTopicNames {
		if !r.mayTopic(auth.Describe, topic) {
			done(protocol.ErrorAnswer(req, kerr.TopicAuthorizationFailed.Code))
			return
		}
	}
	if req.Group == "" {
		resp := protocol.ErrorAnswer(req, kerr.InvalidRequest.Code).(*kmsg.ConsumerGroupHeartbeatResponse)
		resp.ErrorMessage = kmsg.StringPtr("GroupId can't be empty.")
		done(resp)
		return
	}
	r.submit(req.Group, req, done)
}

// consumerGroupDescribe asks the partitions of the groups. A group that reads a topic which the
// client may not describe is refused.
func (r *request) consumerGroupDescribe(req *kmsg.ConsumerGroupDescribeRequest, done func(kmsg.Response)) {
	described := map[string]kmsg.ConsumerGroupDescribeResponseGroup{}
	ask := func(names []string) kmsg.Request {
		return &kmsg.ConsumerGroupDescribeRequest{Version: req.Version, Groups: names}
	}
	r.perPartition(r.allowed(req.Groups, auth.Describe), ask, func(parts []kmsg.Response) {
		for _, part := range parts {
			for _, d := range part.(*kmsg.ConsumerGroupDescribeResponse).Groups {
				described[d.Group] = d
			}
		}
		resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
		for _, name := range req.Groups {
			d, ok := described[name]
			switch {
			case !ok:
				d = refusedDescription(name, kerr.GroupAuthorizationFailed.Code)
			case name == "":
				d = refusedDescription(name, kerr.InvalidGroupID.Code)
			case !r.mayDescribeTopics(&d):
				d = refusedDescription(name, kerr.TopicAuthorizationFailed.Code)
				d.ErrorMessage = new("The group has described topic(s) that the client is not authorized to describe.")
			case req.IncludeAuthorizedOperations && d.ErrorCode == 0:
				d.AuthorizedOperations = r.operations(name)
			}
			resp.Groups = append(resp.Groups, d)
		}
		done(resp)
	})
}

func refusedDescription(name string, code int16) kmsg.ConsumerGroupDescribeResponseGroup {
	d := kmsg.NewConsumerGroupDescribeResponseGroup()
	d.Group, d.ErrorCode = name, code
	return d
}

func (r *request) mayDescribeTopics(d *kmsg.ConsumerGroupDescribeResponseGroup) bool {
	for i := range d.Members {
		m := &d.Members[i]
		for _, a := range [][]kmsg.AssignmentTopicPartition{m.Assignment.TopicPartitions, m.TargetAssignment.TopicPartitions} {
			for _, tp := range a {
				if !r.mayTopic(auth.Describe, tp.Topic) {
					return false
				}
			}
		}
	}
	return true
}
