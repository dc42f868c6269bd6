package broker

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/host/localapi"
	"ottla/internal/protocol"
	"ottla/internal/transport"
)

// A handler answers one API on the broker listeners. It returns what transport.Handler returns.
type handler func(b *Broker, ctx context.Context, r *transport.Request) (transport.Response, transport.Pending)

// handlers has the APIs that this broker answers itself. The active controller answers those that
// the table in package protocol calls Forwarded. A handler is in the file with its API's name,
// unless it only passes the request on to package coordinator or localapi.
var handlers = map[int16]handler{
	int16(kmsg.Produce):                      (*Broker).produce,
	int16(kmsg.Fetch):                        (*Broker).fetch,
	int16(kmsg.ShareFetch):                   (*Broker).shareFetch,
	int16(kmsg.ShareAcknowledge):             (*Broker).shareAcknowledge,
	int16(kmsg.DeleteRecords):                (*Broker).deleteRecords,
	int16(kmsg.ApiVersions):                  answer((*Broker).apiVersions),
	int16(kmsg.Metadata):                     (*Broker).metadata,
	int16(kmsg.ListOffsets):                  answer((*Broker).listOffsets),
	int16(kmsg.OffsetForLeaderEpoch):         answer((*Broker).offsetForLeaderEpoch),
	int16(kmsg.InitProducerID):               (*Broker).initProducerID,
	int16(kmsg.AddPartitionsToTxn):           (*Broker).transaction,
	int16(kmsg.AddOffsetsToTxn):              (*Broker).transaction,
	int16(kmsg.EndTxn):                       (*Broker).transaction,
	int16(kmsg.DescribeTransactions):         (*Broker).transaction,
	int16(kmsg.ListTransactions):             (*Broker).transaction,
	int16(kmsg.WriteTxnMarkers):              (*Broker).writeTxnMarkers,
	int16(kmsg.InitializeShareGroupState):    (*Broker).shareGroupState,
	int16(kmsg.ReadShareGroupState):          (*Broker).shareGroupState,
	int16(kmsg.WriteShareGroupState):         (*Broker).shareGroupState,
	int16(kmsg.DeleteShareGroupState):        (*Broker).shareGroupState,
	int16(kmsg.ReadShareGroupStateSummary):   (*Broker).shareGroupState,
	int16(kmsg.ShareGroupHeartbeat):          (*Broker).group,
	int16(kmsg.ShareGroupDescribe):           (*Broker).group,
	int16(kmsg.AlterShareGroupOffsets):       (*Broker).group,
	int16(kmsg.DeleteShareGroupOffsets):      (*Broker).group,
	int16(kmsg.DescribeShareGroupOffsets):    answer((*Broker).describeShareGroupOffsets),
	int16(kmsg.FindCoordinator):              answer((*Broker).findCoordinator),
	int16(kmsg.JoinGroup):                    (*Broker).group,
	int16(kmsg.SyncGroup):                    (*Broker).group,
	int16(kmsg.Heartbeat):                    (*Broker).group,
	int16(kmsg.LeaveGroup):                   (*Broker).group,
	int16(kmsg.OffsetCommit):                 (*Broker).group,
	int16(kmsg.TxnOffsetCommit):              (*Broker).group,
	int16(kmsg.OffsetFetch):                  (*Broker).group,
	int16(kmsg.OffsetDelete):                 (*Broker).group,
	int16(kmsg.ListGroups):                   (*Broker).group,
	int16(kmsg.DescribeGroups):               (*Broker).group,
	int16(kmsg.DeleteGroups):                 (*Broker).group,
	int16(kmsg.ConsumerGroupHeartbeat):       (*Broker).group,
	int16(kmsg.ConsumerGroupDescribe):        (*Broker).group,
	int16(kmsg.DescribeACLs):                 answer((*Broker).describeACLs),
	int16(kmsg.DescribeConfigs):              answer((*Broker).describeConfigs),
	int16(kmsg.DescribeCluster):              answer((*Broker).describeCluster),
	int16(kmsg.AlterReplicaLogDirs):          answer((*Broker).alterReplicaLogDirs),
	int16(kmsg.DescribeLogDirs):              answer((*Broker).describeLogDirs),
	int16(kmsg.DescribeProducers):            answer((*Broker).describeProducers),
	int16(kmsg.DescribeTopicPartitions):      answer((*Broker).describeTopicPartitions),
	int16(kmsg.DescribeClientQuotas):         answer((*Broker).describeClientQuotas),
	int16(kmsg.ListConfigResources):          answer((*Broker).listConfigResources),
	int16(kmsg.DescribeUserSCRAMCredentials): answer((*Broker).describeUserScramCredentials),
	int16(kmsg.CreateDelegationToken):        (*Broker).changeDelegationToken,
	int16(kmsg.RenewDelegationToken):         (*Broker).changeDelegationToken,
	int16(kmsg.ExpireDelegationToken):        (*Broker).changeDelegationToken,
	int16(kmsg.DescribeDelegationToken):      answer((*Broker).describeDelegationToken),
	int16(kmsg.GetTelemetrySubscriptions):    (*Broker).getTelemetrySubscriptions,
	int16(kmsg.PushTelemetry):                (*Broker).pushTelemetry,
	int16(kmsg.CreateTopics):                 answer((*Broker).createTopics),
	int16(kmsg.AlterConfigs):                 answer((*Broker).alterConfigs),
	int16(kmsg.IncrementalAlterConfigs):      answer((*Broker).incrementalAlterConfigs),
	protocol.DescribeLagKey:                  answer((*Broker).describeLag),
	protocol.DescribeQueuesKey:               answer((*Broker).describeQueues),
	protocol.DescribeHealthKey:               answer((*Broker).describeHealth),
	protocol.DescribeDisksKey:                answer((*Broker).describeDisks),
	protocol.DescribeUsageKey:                answer((*Broker).describeUsage),
	protocol.DescribeHistoryKey:              answer((*Broker).describeHistory),
	protocol.DescribeTopicUseKey:             answer((*Broker).describeTopicUse),
	protocol.DescribeRulesKey:                answer((*Broker).describeRules),
	protocol.DescribePrincipalsKey:           answer((*Broker).describePrincipals),
	protocol.CheckNodeKey:                    answer((*Broker).checkNode),
	protocol.DescribeNodeKey:                 answer((*Broker).describeNode),
	protocol.DescribeReplicasKey:             answer((*Broker).describeReplicas),
	protocol.UndeleteRecordsKey:              answer((*Broker).undeleteRecords),
	protocol.CompactRecordsKey:               answer((*Broker).compactRecords),
	protocol.FetchSchemasKey:                 answer((*Broker).fetchSchemas),
	protocol.AlterSchemasKey:                 answer((*Broker).alterSchemas),
	protocol.CallSchemaRegistryKey:           answer((*Broker).callSchemaRegistry),
	protocol.AlterMirrorKey:                  answer((*Broker).alterMirror),
	protocol.DescribeMirrorsKey:              answer((*Broker).describeMirrors),
	protocol.ProbeMirrorKey:                  answer((*Broker).probeMirror),
	protocol.SyncMirrorKey:                   answer((*Broker).syncMirror),
	protocol.FetchMirrorSourceKey:            answer((*Broker).fetchMirrorSource),
	protocol.AlterTableKey:                   answer((*Broker).alterTable),
	protocol.DescribeTablesKey:               answer((*Broker).describeTables),

	int16(kmsg.StreamsGroupHeartbeat):                 (*Broker).group,
	int16(kmsg.StreamsGroupDescribe):                  (*Broker).group,
	int16(kmsg.StreamsGroupTopologyDescriptionUpdate): (*Broker).group,
}

// Handle responds to a request on a broker listener. It returns what transport.Handler does.
func (b *Broker) Handle(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	// A client takes a connection that ends at ApiVersions for that of a very old broker.
	if key := r.Header.Key; b.Symptoms.IsIsolated() && key != int16(kmsg.ApiVersions) && key != protocol.DescribeHealthKey {
		return transport.Close("the broker is demoted, and cannot write its metadata log; ottla cluster health names the disk, and the client continues at other brokers"), nil
	}
	ctx, refusal := b.relayed(ctx, r)
	if refusal != nil {
		return refusal, nil
	}
	b.countRequest(ctx, r)
	if b.quotas.Rules() != nil {
		defer b.chargeTime(ctx, r, time.Now())
	}
	if isOptional(r) {
		ctx = auth.Quietly(ctx)
	}
	if h, ok := handlers[r.Header.Key]; ok {
		if observe := auditors[r.Header.Key]; observe != nil {
			return b.handleAudited(ctx, r, observe, h)
		}
		return h(b, ctx, r)
	}
	if r.API.Forwarded {
		return localapi.Throttled(r, b.forwarder.Forward(ctx, r.Body)), nil
	}
	return transport.Close("the broker has no handler for " + r.API.Name), nil
}

// answer makes a handler from a function that returns the answer.
func answer[Req kmsg.Request, Resp kmsg.Response](f func(b *Broker, ctx context.Context, req Req) Resp) handler {
	return func(b *Broker, ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
		return localapi.Throttled(r, f(b, ctx, r.Body.(Req))), nil
	}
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

// operationsNotAsked is sent if the client did not ask for its authorized operations.
const operationsNotAsked int32 = -1 << 31
