package coordinator

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/coordinator/group"
	"ottla/internal/coordinator/share"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// shareGroup handles the requests about share groups (KIP-932). They are refused unless the feature
// share.version of the cluster allows them.
func (r *request) shareGroup(req kmsg.Request, done func(kmsg.Response)) {
	if r.image.FeatureLevel(protocol.FeatureShare) < 1 {
		done(refusal(req, kerr.UnsupportedVersion.Code))
		return
	}
	switch req := req.(type) {
	case *kmsg.ShareGroupHeartbeatRequest:
		r.shareGroupHeartbeat(req, done)
	case *kmsg.ShareGroupDescribeRequest:
		r.shareGroupDescribe(req, done)
	case *kmsg.AlterShareGroupOffsetsRequest:
		r.alterShareGroupOffsets(req, done)
	case *kmsg.DeleteShareGroupOffsetsRequest:
		r.deleteShareGroupOffsets(req, done)
	}
}

// shareGroupHeartbeat refuses a client that subscribes to a topic which it may not describe.
func (r *request) shareGroupHeartbeat(req *kmsg.ShareGroupHeartbeatRequest, done func(kmsg.Response)) {
	switch {
	case !r.mayGroup(auth.Read, req.GroupID):
		done(refusal(req, kerr.GroupAuthorizationFailed.Code))
	case slices.ContainsFunc(req.SubscribedTopicNames, func(topic string) bool { return !r.mayTopic(auth.Describe, topic) }):
		done(refusal(req, kerr.TopicAuthorizationFailed.Code))
	case req.GroupID == "":
		done(refusal(req, kerr.InvalidRequest.Code))
	default:
		r.submit(req.GroupID, req, done)
	}
}

// shareGroupDescribe asks the partitions of the groups. A group that reads a topic which the client
// may not describe is refused.
func (r *request) shareGroupDescribe(req *kmsg.ShareGroupDescribeRequest, done func(kmsg.Response)) {
	describe := func(i int, done func(kmsg.ShareGroupDescribeResponseGroup)) {
		one := &kmsg.ShareGroupDescribeRequest{Version: req.Version, GroupIDs: req.GroupIDs[i : i+1]}
		r.one(one, req.GroupIDs[i], auth.Describe, func(resp kmsg.Response) {
			d := resp.(*kmsg.ShareGroupDescribeResponse).Groups[0]
			if slices.ContainsFunc(d.Members, r.hasHiddenTopic) {
				d = refusal(one, kerr.TopicAuthorizationFailed.Code).(*kmsg.ShareGroupDescribeResponse).Groups[0]
			}
			if req.IncludeAuthorizedOperations && d.ErrorCode == 0 {
				d.AuthorizedOperations = r.operations(d.GroupID)
			}
			done(d)
		})
	}
	gather(len(req.GroupIDs), describe, func(groups []kmsg.ShareGroupDescribeResponseGroup) {
		done(&kmsg.ShareGroupDescribeResponse{Version: req.Version, Groups: groups})
	})
}

func (r *request) hasHiddenTopic(m kmsg.ShareGroupDescribeResponseGroupMember) bool {
	return slices.ContainsFunc(m.Assignment.TopicPartitions, func(t kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition) bool {
		return !r.mayTopic(auth.Describe, t.Topic)
	})
}

// alterShareGroupOffsets passes on the topics that the client may read.
func (r *request) alterShareGroupOffsets(req *kmsg.AlterShareGroupOffsetsRequest, done func(kmsg.Response)) {
	var refused []kmsg.AlterShareGroupOffsetsResponseTopic
	req.Topics = slices.DeleteFunc(req.Topics, func(t kmsg.AlterShareGroupOffsetsRequestTopic) bool {
		if r.mayTopic(auth.Read, t.Topic) {
			return false
		}
		out := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions,
				kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: p.Partition, ErrorCode: kerr.TopicAuthorizationFailed.Code})
		}
		refused = append(refused, out)
		return true
	})
	r.one(req, req.GroupID, auth.Read, func(answer kmsg.Response) {
		if resp := answer.(*kmsg.AlterShareGroupOffsetsResponse); resp.ErrorCode == 0 {
			resp.Topics = append(refused, resp.Topics...)
		}
		done(answer)
	})
}

// deleteShareGroupOffsets passes on the topics that the client may read.
func (r *request) deleteShareGroupOffsets(req *kmsg.DeleteShareGroupOffsetsRequest, done func(kmsg.Response)) {
	var refused []kmsg.DeleteShareGroupOffsetsResponseTopic
	req.Topics = slices.DeleteFunc(req.Topics, func(t kmsg.DeleteShareGroupOffsetsRequestTopic) bool {
		if r.mayTopic(auth.Read, t.Topic) {
			return false
		}
		refused = append(refused, kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: t.Topic, ErrorCode: kerr.TopicAuthorizationFailed.Code})
		return true
	})
	r.one(req, req.GroupID, auth.Delete, func(answer kmsg.Response) {
		if resp := answer.(*kmsg.DeleteShareGroupOffsetsResponse); resp.ErrorCode == 0 {
			resp.Topics = append(refused, resp.Topics...)
		}
		done(answer)
	})
}

// changeShareState performs a task of a share group. It does not block.
//
// The tries end when this broker loses the group. A share coordinator cannot tell a late operation
// from one of a new group with the same id: a deletion has no epoch, and a new group's begin again.
func (g *Groups) changeShareState(partition int32, task *group.ChangeShareState) {
	coordinates := func() bool {
		return leaderOf(g.runner.Image(), records.GroupTopic, task.Ops[0].Key.Group) == g.shares.options.NodeID
	}
	ask := func(i int, done func(share.Result)) { g.shares.askWhile(coordinates, task.Ops[i], done) }
	gather(len(task.Ops), ask, func(results []share.Result) {
		if i := slices.IndexFunc(results, func(r share.Result) bool { return r.Code != 0 }); i >= 0 {
			g.shares.options.Logger.Warn("the state of a share-partition was not changed", "key", task.Ops[i].Key.String(), "error", results[i].Err())
		}
		// This fails only if the machine that gave the task is gone.
		g.runner.Enqueue(partition, group.Op{Request: group.ShareStateChanged{Task: task, Results: results}}, func(any, error) {})
	})
}

// SharePartitions returns the initialised share-partitions of a group that this broker coordinates,
// by topic id and partition, without asking for permission. There are none unless it is a share
// group. An error is one of package kerr, or that of ctx.
func (g *Groups) SharePartitions(ctx context.Context, id string) ([]share.Key, error) {
	found, failed := make(chan []share.Key, 1), make(chan error, 1)
	partition := partitionOf(g.runner.Image(), records.GroupTopic, id)
	g.runner.Enqueue(partition, group.Op{Request: group.SharePartitions{Group: id}}, func(response any, err error) {
		if err != nil {
			failed <- kerr.ErrorForCode(runnerCode(err))
			return
		}
		found <- response.([]share.Key)
	})
	select {
	case keys := <-found:
		return keys, nil
	case err := <-failed:
		return nil, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
