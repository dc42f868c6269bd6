package coordinator

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/coordinator/group"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// Handle answers a request about groups. It is one of JoinGroup, SyncGroup, Heartbeat, LeaveGroup,
// OffsetCommit, TxnOffsetCommit, OffsetFetch, OffsetDelete, ListGroups, DescribeGroups,
// ShareGroupHeartbeat, ShareGroupDescribe, AlterShareGroupOffsets, DeleteShareGroupOffsets,
// StreamsGroupHeartbeat, StreamsGroupDescribe, StreamsGroupTopologyDescriptionUpdate,
// DeleteGroups, ConsumerGroupHeartbeat, ConsumerGroupDescribe and [ConditionalCommit]; another
// panics.
//
// done is called once with the answer, by any goroutine: before Handle returns or minutes later.
// It must not block. Handle may have to wait for the disk, also on behalf of other requests.
//
// Handle keeps the request.
func (g *Groups) Handle(ctx context.Context, req kmsg.Request, done func(kmsg.Response)) {
	r := &request{groups: g, ctx: ctx, image: g.runner.Image(), session: auth.From(ctx)}
	switch req := req.(type) {
	case *kmsg.JoinGroupRequest:
		r.one(req, req.Group, auth.Read, done)
	case *kmsg.SyncGroupRequest:
		if req.Version >= 5 && (req.ProtocolType == nil || req.Protocol == nil) {
			done(refusal(req, kerr.InconsistentGroupProtocol.Code))
			return
		}
		r.one(req, req.Group, auth.Read, done)
	case *kmsg.HeartbeatRequest:
		r.one(req, req.Group, auth.Read, done)
	case *kmsg.LeaveGroupRequest:
		r.one(req, req.Group, auth.Read, done)
	case *kmsg.OffsetCommitRequest:
		r.offsetCommit(req, done)
	case *ConditionalCommit:
		r.conditionalCommit(req, done)
	case *kmsg.TxnOffsetCommitRequest:
		r.txnOffsetCommit(req, done)
	case *kmsg.OffsetFetchRequest:
		r.offsetFetch(req, done)
	case *kmsg.OffsetDeleteRequest:
		r.offsetDelete(req, done)
	case *kmsg.ShareGroupHeartbeatRequest, *kmsg.ShareGroupDescribeRequest, *kmsg.AlterShareGroupOffsetsRequest, *kmsg.DeleteShareGroupOffsetsRequest:
		r.shareGroup(req, done)
	case *kmsg.ListGroupsRequest:
		r.listGroups(req, done)
	case *kmsg.DescribeGroupsRequest:
		r.describeGroups(req, done)
	case *kmsg.DeleteGroupsRequest:
		r.deleteGroups(req, done)
	case *kmsg.ConsumerGroupHeartbeatRequest, *kmsg.ConsumerGroupDescribeRequest:
		r.consumerGroup(req, done)
	case *kmsg.StreamsGroupHeartbeatRequest, *kmsg.StreamsGroupDescribeRequest, *kmsg.StreamsGroupTopologyDescriptionUpdateRequest:
		r.streamsGroup(req, done)
	default:
		panic("coordinator: no groups in " + kmsg.NameForKey(req.Key()))
	}
}

// A request is what is known while one is handled.
type request struct {
	groups  *Groups
	ctx     context.Context
	image   *metadata.Image
	session *auth.Session
}

func (r *request) mayGroup(op auth.Operation, name string) bool {
	return r.groups.authorize(r.ctx, op, auth.Group, name)
}

func (r *request) mayTopic(op auth.Operation, name string) bool {
	return r.groups.authorize(r.ctx, op, auth.Topic, name)
}

// allows reports whether a type of groups is switched on: by group.coordinator.rebalance.protocols
// of this broker, and by its feature in the cluster.
func (r *request) allows(kind, feature string) bool {
	return slices.Contains(r.groups.config.Load().List("group.coordinator.rebalance.protocols"), kind) && r.image.FeatureLevel(feature) >= 1
}

// one handles a request about one group, which must have a name.
func (r *request) one(req kmsg.Request, name string, op auth.Operation, done func(kmsg.Response)) {
	switch {
	case !r.mayGroup(op, name):
		done(refusal(req, kerr.GroupAuthorizationFailed.Code))
	case name == "":
		done(refusal(req, kerr.InvalidGroupID.Code))
	default:
		r.submit(name, req, done)
	}
}

// submit hands a request to the partition of its group.
func (r *request) submit(name string, req kmsg.Request, done func(kmsg.Response)) {
	r.submitTo(r.partition(name), req, done)
}

func (r *request) submitTo(partition int32, req kmsg.Request, done func(kmsg.Response)) {
	r.perform(partition, req, req, done)
}

// perform submits an operation. If it is refused, req says how to tell the client.
func (r *request) perform(partition int32, operation any, req kmsg.Request, done func(kmsg.Response)) {
	op := group.Op{Request: operation, ClientID: r.session.ClientID, ClientHost: "/" + r.session.Host, Principal: ownerFor(r.session), Caller: r.session}
	op.MayDescribe = func(topic string) bool { return r.mayTopic(auth.Describe, topic) }
	op.Match(r.ctx.Done(), r.image, r.groups.config.Load())
	r.groups.runner.Submit(partition, op, answering(r.ctx, r.groups.unconfirmed, req, done))
}

func (r *request) partition(name string) int32 { return partitionOf(r.image, records.GroupTopic, name) }

// perPartition asks the partitions of some groups. ask returns the request for the groups of one
// partition; done gets all answers.
func (r *request) perPartition(groups []string, ask func(groups []string) kmsg.Request, done func([]kmsg.Response)) {
	byPartition := map[int32][]string{}
	for _, name := range groups {
		p := r.partition(name)
		byPartition[p] = append(byPartition[p], name)
	}
	partitions := slices.Collect(maps.Keys(byPartition))
	gather(len(partitions), func(i int, done func(kmsg.Response)) {
		r.submitTo(partitions[i], ask(byPartition[partitions[i]]), done)
	}, done)
}

// answering returns the function that takes a runner's answer to a request. done gets that answer,
// or the error as clients see it.
func answering(ctx context.Context, unconfirmed UnconfirmedLog, req kmsg.Request, done func(kmsg.Response)) func(response any, err error) {
	return func(response any, err error) {
		if err != nil {
			unconfirmed.note(ctx, err)
			done(refusal(req, codeOf(req, err)))
			return
		}
		done(response.(kmsg.Response))
	}
}

// gather asks n questions, and calls done with their answers in the same order. ask asks the i-th,
// and has answered called once, at once or later, by any goroutine.
func gather[T any](n int, ask func(i int, answered func(T)), done func(answers []T)) {
	answers := make([]T, n)
	var left atomic.Int32
	left.Store(int32(n))
	if n == 0 {
		done(answers)
	}
	for i := range n {
		ask(i, func(answer T) {
			answers[i] = answer
			if left.Add(-1) == 0 {
				done(answers)
			}
		})
	}
}
