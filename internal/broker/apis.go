package broker

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/protocol"
	"ottla/internal/transport"
)

// A handler answers one API on the broker listeners. It returns what transport.Handler returns.
type handler func(n *Node, ctx context.Context, r *transport.Request) (transport.Response, transport.Pending)

// handlers has the APIs that this broker answers itself. The active controller answers those that
// the table in package protocol calls Forwarded. Each handler is in the file with the API's name;
// those of groups and transactions only pass the request on to package coordinator.
var handlers = map[int16]handler{
	int16(kmsg.Produce):                      (*Node).produce,
	int16(kmsg.Fetch):                        (*Node).fetch,
	int16(kmsg.ShareFetch):                   (*Node).shareFetch,
	int16(kmsg.ShareAcknowledge):             (*Node).shareAcknowledge,
	int16(kmsg.DeleteRecords):                (*Node).deleteRecords,
	int16(kmsg.ApiVersions):                  answer((*Node).apiVersions),
	int16(kmsg.Metadata):                     (*Node).metadata,
	int16(kmsg.ListOffsets):                  answer((*Node).listOffsets),
	int16(kmsg.OffsetForLeaderEpoch):         answer((*Node).offsetForLeaderEpoch),
	int16(kmsg.InitProducerID):               (*Node).initProducerID,
	int16(kmsg.AddPartitionsToTxn):           (*Node).transaction,
	int16(kmsg.AddOffsetsToTxn):              (*Node).transaction,
	int16(kmsg.EndTxn):                       (*Node).transaction,
	int16(kmsg.DescribeTransactions):         (*Node).transaction,
	int16(kmsg.ListTransactions):             (*Node).transaction,
	int16(kmsg.WriteTxnMarkers):              (*Node).writeTxnMarkers,
	int16(kmsg.InitializeShareGroupState):    (*Node).shareGroupState,
	int16(kmsg.ReadShareGroupState):          (*Node).shareGroupState,
	int16(kmsg.WriteShareGroupState):         (*Node).shareGroupState,
	int16(kmsg.DeleteShareGroupState):        (*Node).shareGroupState,
	int16(kmsg.ReadShareGroupStateSummary):   (*Node).shareGroupState,
	int16(kmsg.ShareGroupHeartbeat):          (*Node).group,
	int16(kmsg.ShareGroupDescribe):           (*Node).group,
	int16(kmsg.AlterShareGroupOffsets):       (*Node).group,
	int16(kmsg.DeleteShareGroupOffsets):      (*Node).group,
	int16(kmsg.DescribeShareGroupOffsets):    answer((*Node).describeShareGroupOffsets),
	int16(kmsg.FindCoordinator):              answer((*Node).findCoordinator),
	int16(kmsg.JoinGroup):                    (*Node).group,
	int16(kmsg.SyncGroup):                    (*Node).group,
	int16(kmsg.Heartbeat):                    (*Node).group,
	int16(kmsg.LeaveGroup):                   (*Node).group,
	int16(kmsg.OffsetCommit):                 (*Node).group,
	int16(kmsg.TxnOffsetCommit):              (*Node).group,
	int16(kmsg.OffsetFetch):                  (*Node).group,
	int16(kmsg.OffsetDelete):                 (*Node).group,
	int16(kmsg.ListGroups):                   (*Node).group,
	int16(kmsg.DescribeGroups):               (*Node).group,
	int16(kmsg.DeleteGroups):                 (*Node).group,
	int16(kmsg.ConsumerGroupHeartbeat):       (*Node).group,
	int16(kmsg.ConsumerGroupDescribe):        (*Node).group,
	int16(kmsg.DescribeACLs):                 answer((*Node).describeACLs),
	int16(kmsg.DescribeConfigs):              answer((*Node).describeConfigs),
	int16(kmsg.DescribeCluster):              answer((*Node).describeCluster),
	int16(kmsg.AlterReplicaLogDirs):          answer((*Node).alterReplicaLogDirs),
	int16(kmsg.DescribeLogDirs):              answer((*Node).describeLogDirs),
	int16(kmsg.DescribeProducers):            answer((*Node).describeProducers),
	int16(kmsg.DescribeTopicPartitions):      answer((*Node).describeTopicPartitions),
	int16(kmsg.DescribeClientQuotas):         answer((*Node).describeClientQuotas),
	int16(kmsg.ListConfigResources):          answer((*Node).listConfigResources),
	int16(kmsg.DescribeUserSCRAMCredentials): answer((*Node).describeUserScramCredentials),
	int16(kmsg.CreateDelegationToken):        (*Node).changeDelegationToken,
	int16(kmsg.RenewDelegationToken):         (*Node).changeDelegationToken,
	int16(kmsg.ExpireDelegationToken):        (*Node).changeDelegationToken,
	int16(kmsg.DescribeDelegationToken):      answer((*Node).describeDelegationToken),
	int16(kmsg.GetTelemetrySubscriptions):    (*Node).getTelemetrySubscriptions,
	int16(kmsg.PushTelemetry):                (*Node).pushTelemetry,
	int16(kmsg.CreateTopics):                 answer((*Node).createTopics),
	int16(kmsg.AlterConfigs):                 answer((*Node).alterConfigs),
	int16(kmsg.IncrementalAlterConfigs):      answer((*Node).incrementalAlterConfigs),
	protocol.DescribeLagKey:                  answer((*Node).describeLag),
	protocol.DescribeQueuesKey:               answer((*Node).describeQueues),
	protocol.DescribeHealthKey:               answer((*Node).describeHealth),
	protocol.DescribeNodeKey:                 answer((*Node).describeNode),
	protocol.DescribeReplicasKey:             answer((*Node).describeReplicas),

	int16(kmsg.StreamsGroupHeartbeat):                 (*Node).group,
	int16(kmsg.StreamsGroupDescribe):                  (*Node).group,
	int16(kmsg.StreamsGroupTopologyDescriptionUpdate): (*Node).group,
}

// answer makes a handler from a function that returns the answer.
func answer[Req kmsg.Request, Resp kmsg.Response](f func(n *Node, ctx context.Context, req Req) Resp) handler {
	return func(n *Node, ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
		return throttled(r, f(n, ctx, r.Body.(Req))), nil
	}
}

// apis is the transport.Handler of all listeners.
type apis struct{ *Node }

// Handle answers r as the broker or as the controller, depending on the listener.
func (a apis) Handle(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	dropRepetitions(r.Body)
	if r.Conn.Listener().Kind == protocol.OnController {
		return a.answerAsController(ctx, r), nil
	}
	if a.quotas.Rules() != nil {
		defer a.chargeTime(ctx, r, time.Now())
	}
	if h, ok := handlers[r.Header.Key]; ok {
		return h(a.Node, ctx, r)
	}
	if r.API.Forwarded {
		return throttled(r, a.forward(ctx, r.Body)), nil
	}
	return transport.Close("the broker has no handler for " + r.API.Name), nil
}

// answerAsController may wait until a record is committed or, for a Fetch, as long as the request
// allows. Only this connection has to wait.
func (n *Node) answerAsController(ctx context.Context, r *transport.Request) transport.Response {
	resp, err := n.answerAllowed(ctx, r.Body, n.askedAsController)
	if err != nil {
		return transport.Close(err.Error())
	}
	return throttled(r, resp)
}

// askedAsController answers a request that is authorised. An error closes the connection.
func (n *Node) askedAsController(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if req, ok := req.(*protocol.DescribeFormationRequest); ok {
		return n.describeFormation(req), nil
	}
	if !n.decides.Load() {
		if req.Key() == protocol.RaftMessageKey { // another controller has started a moment earlier, and sends it again
			return protocol.ErrorAnswer(req, kerr.NotController.Code), nil
		}
		return nil, errors.New("the controller has not started yet")
	}
	// A client's quota holds here as in an Envelope. Brokers make their internal topics for free.
	if _, counts := strictSince[kmsg.Key(req.Key())]; counts && !n.authorizeCluster(auth.Quietly(ctx), auth.ClusterAction) {
		return n.decide(ctx, req)
	}
	resp, err := n.askController(ctx, req)
	if err != nil {
		return nil, err
	}
	if r, ok := req.(*kmsg.BrokerHeartbeatRequest); ok && resp.(*kmsg.BrokerHeartbeatResponse).ErrorCode == 0 {
		n.noteHeartbeat(ctx, r.BrokerID)
	}
	return resp, nil
}

// forward returns the active controller's answer to a client's request.
func (n *Node) forward(ctx context.Context, req kmsg.Request) kmsg.Response {
	// Apache Kafka's controller logs an error with a stack trace for an API that it does not know.
	if req.Key() == protocol.DescribeBalanceKey && n.lifecycle.followsApache() {
		return protocol.ErrorAnswer(req, kerr.UnsupportedVersion.Code)
	}
	defer n.readYourWrites(ctx)()
	resp, err := n.controllers.forward(ctx, req)
	if err != nil {
		n.logger.Debug("forward to the controller", "api", protocol.NameForKey(req.Key()), "error", err)
		return protocol.ErrorAnswer(req, code(err))
	}
	return resp
}

// failed returns an answer with the error's code wherever a client looks for it.
func failed[Resp kmsg.Response](req kmsg.Request, err error) Resp {
	return protocol.ErrorAnswer(req, code(err)).(Resp)
}

// unexpected logs an error that no client can have caused.
func unexpected(logger *slog.Logger, what string, err error) {
	if err != nil && !errors.Is(err, context.Canceled) {
		logger.Error(what, "error", err)
	}
}

// each applies f to each element of in. The result is never nil: kmsg would send null, which some
// clients cannot cope with.
func each[T, U any](in []T, f func(T) U) []U {
	out := make([]U, len(in))
	for i, v := range in {
		out[i] = f(v)
	}
	return out
}
