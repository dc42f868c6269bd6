// Package protocol knows Kafka's wire protocol. It does no I/O. The message
// structs are those of kmsg.
//
// Everything derives from two definitions: the table of APIs in this file, and the schemas that the
// generator gen takes from Apache Kafka's own. From them come request and response headers, error
// answers and the frame of a Fetch response. [Decode] never allocates much more than a request's
// size justifies. [Gate] removes tagged fields that a version lacks.
//
// Read [API], then [Decode], then [FetchFrame].
package protocol

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

//go:generate go run ottla/tools/gen/protocol

// A Listener is a set of listener kinds, of which a node has two. Most values hold one.
type Listener uint8

const (
	// OnBroker is a listener for clients and other brokers (KafkaApis).
	OnBroker Listener = 1 << iota
	// OnController is a listener named by controller.listener.names (ControllerApis).
	OnController

	onBoth = OnBroker | OnController
)

// An API is one row of the table: what a node must know about a request before it reads the body.
type API struct {
	Key  int16
	Name string // as Kafka's ApiKeys prints it
	// Min and Max are the lowest and the highest version that ottla serves, on either kind of
	// listener. Max is that of Apache Kafka 4.4.0.
	Min, Max int16
	// Kafka4Min is the lowest version of Apache Kafka 4, if that is above Min. The versions below
	// it are legacy versions: Kafka 3.9 has them, and KIP-896 has dropped them. Fetch has none,
	// since its responses would have to be converted instead of sent from the page cache.
	Kafka4Min int16
	// Listeners says where Apache serves the API, and Built where ottla does. Only what is in Built
	// is advertised, and accepted on a listener. Built is a subset of Listeners. The controller
	// also answers AlterClientQuotas and UnregisterController, which only a broker of Apache's can
	// send: in an Envelope.
	Listeners, Built Listener
	// Pipelined says that a request may start before earlier ones of the same API on its connection
	// are answered. Produce allows it, and so do the requests to a share coordinator.
	Pipelined bool
	// Forwarded says that a broker passes the request on to the active controller in an Envelope
	// (ApiKeys.forwardable).
	Forwarded bool
	// The sender needs the right to do Operation to Resource (KafkaApis, ControllerApis). An
	// unknown operation means that it needs no right. A handler may demand more, such as
	// ClusterAction for the Fetch of a replica.
	Operation kmsg.ACLOperation
	Resource  kmsg.ACLResourceType
	// Private says that the API is ottla's own. Only ottla's nodes and its command line know of it.
	Private bool
}

// Short names that keep the table below readable as one.
const (
	read           = kmsg.ACLOperationRead
	write          = kmsg.ACLOperationWrite
	create         = kmsg.ACLOperationCreate
	remove         = kmsg.ACLOperationDelete
	alter          = kmsg.ACLOperationAlter
	describe       = kmsg.ACLOperationDescribe
	clusterAction  = kmsg.ACLOperationClusterAction
	describeConfig = kmsg.ACLOperationDescribeConfigs
	alterConfig    = kmsg.ACLOperationAlterConfigs
	noOperation    = kmsg.ACLOperationUnknown

	topic         = kmsg.ACLResourceTypeTopic
	group         = kmsg.ACLResourceTypeGroup
	cluster       = kmsg.ACLResourceTypeCluster
	transactional = kmsg.ACLResourceTypeTransactionalId
	noResource    = kmsg.ACLResourceTypeUnknown
)

// apis is the table of APIs, ordered by key. Listeners and Forwarded are those of Apache Kafka
// 4.4.0's ApiKeys.
var apis = []API{
	{Key: 0, Name: "Produce", Min: 0, Kafka4Min: 3, Max: 13, Listeners: OnBroker, Built: OnBroker, Pipelined: true, Operation: write, Resource: topic},
	{Key: 1, Name: "Fetch", Min: 4, Max: 18, Listeners: onBoth, Built: onBoth, Operation: read, Resource: topic},
	{Key: 2, Name: "ListOffsets", Min: 0, Kafka4Min: 1, Max: 11, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: topic},
	{Key: 3, Name: "Metadata", Min: 0, Max: 13, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: topic},
	{Key: 8, Name: "OffsetCommit", Min: 0, Kafka4Min: 2, Max: 10, Listeners: OnBroker, Built: OnBroker, Operation: read, Resource: group},
	{Key: 9, Name: "OffsetFetch", Min: 0, Kafka4Min: 1, Max: 10, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: group},
	{Key: 10, Name: "FindCoordinator", Min: 0, Max: 6, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: group},
	{Key: 11, Name: "JoinGroup", Min: 0, Max: 9, Listeners: OnBroker, Built: OnBroker, Operation: read, Resource: group},
	{Key: 12, Name: "Heartbeat", Min: 0, Max: 4, Listeners: OnBroker, Built: OnBroker, Operation: read, Resource: group},
	{Key: 13, Name: "LeaveGroup", Min: 0, Max: 5, Listeners: OnBroker, Built: OnBroker, Operation: read, Resource: group},
	{Key: 14, Name: "SyncGroup", Min: 0, Max: 5, Listeners: OnBroker, Built: OnBroker, Operation: read, Resource: group},
	{Key: 15, Name: "DescribeGroups", Min: 0, Max: 6, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: group},
	{Key: 16, Name: "ListGroups", Min: 0, Max: 5, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: group},
	{Key: 17, Name: "SaslHandshake", Min: 0, Max: 1, Listeners: onBoth, Built: onBoth},
	{Key: 18, Name: "ApiVersions", Min: 0, Max: 5, Listeners: onBoth, Built: onBoth},
	{Key: 19, Name: "CreateTopics", Min: 0, Kafka4Min: 2, Max: 7, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: create, Resource: topic},
	{Key: 20, Name: "DeleteTopics", Min: 0, Kafka4Min: 1, Max: 6, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: remove, Resource: topic},
	{Key: 21, Name: "DeleteRecords", Min: 0, Max: 2, Listeners: OnBroker, Built: OnBroker, Operation: remove, Resource: topic},
	{Key: 22, Name: "InitProducerId", Min: 0, Max: 5, Listeners: OnBroker, Built: OnBroker, Operation: write, Resource: transactional},
	{Key: 23, Name: "OffsetForLeaderEpoch", Min: 0, Kafka4Min: 2, Max: 4, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: topic},
	{Key: 24, Name: "AddPartitionsToTxn", Min: 0, Max: 5, Listeners: OnBroker, Built: OnBroker, Operation: write, Resource: transactional},
	{Key: 25, Name: "AddOffsetsToTxn", Min: 0, Max: 4, Listeners: OnBroker, Built: OnBroker, Operation: write, Resource: transactional},
	{Key: 26, Name: "EndTxn", Min: 0, Max: 5, Listeners: OnBroker, Built: OnBroker, Operation: write, Resource: transactional},
	{Key: 27, Name: "WriteTxnMarkers", Min: 0, Kafka4Min: 1, Max: 2, Listeners: OnBroker, Built: OnBroker, Operation: clusterAction, Resource: cluster},
	{Key: 28, Name: "TxnOffsetCommit", Min: 0, Max: 6, Listeners: OnBroker, Built: OnBroker, Operation: write, Resource: transactional},
	{Key: 29, Name: "DescribeAcls", Min: 0, Kafka4Min: 1, Max: 3, Listeners: onBoth, Built: onBoth, Operation: describe, Resource: cluster},
	{Key: 30, Name: "CreateAcls", Min: 0, Kafka4Min: 1, Max: 3, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: alter, Resource: cluster},
	{Key: 31, Name: "DeleteAcls", Min: 0, Kafka4Min: 1, Max: 3, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: alter, Resource: cluster},
	{Key: 32, Name: "DescribeConfigs", Min: 0, Kafka4Min: 1, Max: 4, Listeners: onBoth, Built: onBoth, Operation: describeConfig, Resource: topic},
	{Key: 33, Name: "AlterConfigs", Min: 0, Max: 2, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: alterConfig, Resource: topic},
	{Key: 34, Name: "AlterReplicaLogDirs", Min: 0, Kafka4Min: 1, Max: 2, Listeners: OnBroker, Built: OnBroker, Operation: alter, Resource: cluster},
	{Key: 35, Name: "DescribeLogDirs", Min: 0, Kafka4Min: 1, Max: 5, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: cluster},
	{Key: 36, Name: "SaslAuthenticate", Min: 0, Max: 2, Listeners: onBoth, Built: onBoth},
	{Key: 37, Name: "CreatePartitions", Min: 0, Max: 3, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: alter, Resource: topic},
	{Key: 38, Name: "CreateDelegationToken", Min: 0, Kafka4Min: 1, Max: 3, Listeners: onBoth, Built: onBoth, Forwarded: true},
	{Key: 39, Name: "RenewDelegationToken", Min: 0, Kafka4Min: 1, Max: 2, Listeners: onBoth, Built: onBoth, Forwarded: true},
	{Key: 40, Name: "ExpireDelegationToken", Min: 0, Kafka4Min: 1, Max: 2, Listeners: onBoth, Built: onBoth, Forwarded: true},
	{Key: 41, Name: "DescribeDelegationToken", Min: 0, Kafka4Min: 1, Max: 3, Listeners: onBoth, Built: OnBroker},
	{Key: 42, Name: "DeleteGroups", Min: 0, Max: 3, Listeners: OnBroker, Built: OnBroker, Operation: remove, Resource: group},
	{Key: 43, Name: "ElectLeaders", Min: 0, Max: 2, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: alter, Resource: cluster},
	{Key: 44, Name: "IncrementalAlterConfigs", Min: 0, Max: 1, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: alterConfig, Resource: topic},
	{Key: 45, Name: "AlterPartitionReassignments", Min: 0, Max: 1, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: alter, Resource: cluster},
	{Key: 46, Name: "ListPartitionReassignments", Min: 0, Max: 0, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: describe, Resource: cluster},
	{Key: 47, Name: "OffsetDelete", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: remove, Resource: group},
	{Key: 48, Name: "DescribeClientQuotas", Min: 0, Max: 1, Listeners: OnBroker, Built: OnBroker, Operation: describeConfig, Resource: cluster},
	{Key: 49, Name: "AlterClientQuotas", Min: 0, Max: 1, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: alterConfig, Resource: cluster},
	{Key: 50, Name: "DescribeUserScramCredentials", Min: 0, Max: 0, Listeners: onBoth, Built: OnBroker, Operation: describe, Resource: cluster},
	{Key: 51, Name: "AlterUserScramCredentials", Min: 0, Max: 0, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: alter, Resource: cluster},
	{Key: 52, Name: "Vote", Min: 0, Max: 2, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster},
	{Key: 53, Name: "BeginQuorumEpoch", Min: 0, Max: 1, Listeners: OnController, Operation: clusterAction, Resource: cluster},
	{Key: 54, Name: "EndQuorumEpoch", Min: 0, Max: 1, Listeners: OnController, Operation: clusterAction, Resource: cluster},
	{Key: 55, Name: "DescribeQuorum", Min: 0, Max: 2, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: describe, Resource: cluster},
	{Key: 56, Name: "AlterPartition", Min: 2, Max: 3, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster},
	{Key: 57, Name: "UpdateFeatures", Min: 0, Max: 2, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: alter, Resource: cluster},
	{Key: 58, Name: "Envelope", Min: 0, Max: 0, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster},
	{Key: 59, Name: "FetchSnapshot", Min: 0, Max: 1, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster},
	{Key: 60, Name: "DescribeCluster", Min: 0, Max: 2, Listeners: onBoth, Built: onBoth},
	{Key: 61, Name: "DescribeProducers", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: read, Resource: topic},
	{Key: 62, Name: "BrokerRegistration", Min: 0, Max: 4, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster},
	{Key: 63, Name: "BrokerHeartbeat", Min: 0, Max: 2, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster},
	{Key: 64, Name: "UnregisterBroker", Min: 0, Max: 0, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: alter, Resource: cluster},
	{Key: 65, Name: "DescribeTransactions", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: transactional},
	{Key: 66, Name: "ListTransactions", Min: 0, Max: 2, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: transactional},
	{Key: 67, Name: "AllocateProducerIds", Min: 0, Max: 0, Listeners: OnController, Built: OnController, Forwarded: true, Operation: clusterAction, Resource: cluster},
	{Key: 68, Name: "ConsumerGroupHeartbeat", Min: 0, Max: 1, Listeners: OnBroker, Built: OnBroker, Operation: read, Resource: group},
	{Key: 69, Name: "ConsumerGroupDescribe", Min: 0, Max: 1, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: group},
	{Key: 70, Name: "ControllerRegistration", Min: 0, Max: 0, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster},
	{Key: 71, Name: "GetTelemetrySubscriptions", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker},
	{Key: 72, Name: "PushTelemetry", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker},
	{Key: 73, Name: "AssignReplicasToDirs", Min: 0, Max: 0, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster},
	{Key: 74, Name: "ListConfigResources", Min: 0, Max: 1, Listeners: OnBroker, Built: OnBroker, Operation: describeConfig, Resource: cluster},
	{Key: 75, Name: "DescribeTopicPartitions", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: topic},
	{Key: 76, Name: "ShareGroupHeartbeat", Min: 1, Max: 1, Listeners: OnBroker, Built: OnBroker, Operation: read, Resource: group},
	{Key: 77, Name: "ShareGroupDescribe", Min: 1, Max: 1, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: group},
	{Key: 78, Name: "ShareFetch", Min: 1, Max: 2, Listeners: OnBroker, Built: OnBroker, Operation: read, Resource: group},
	{Key: 79, Name: "ShareAcknowledge", Min: 1, Max: 2, Listeners: OnBroker, Built: OnBroker, Operation: read, Resource: group},
	{Key: 80, Name: "AddRaftVoter", Min: 0, Max: 1, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: alter, Resource: cluster},
	{Key: 81, Name: "RemoveRaftVoter", Min: 0, Max: 0, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: alter, Resource: cluster},
	{Key: 82, Name: "UpdateRaftVoter", Min: 0, Max: 0, Listeners: OnController, Operation: clusterAction, Resource: cluster},
	{Key: 83, Name: "InitializeShareGroupState", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Pipelined: true, Operation: clusterAction, Resource: cluster},
	{Key: 84, Name: "ReadShareGroupState", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Pipelined: true, Operation: clusterAction, Resource: cluster},
	{Key: 85, Name: "WriteShareGroupState", Min: 0, Max: 1, Listeners: OnBroker, Built: OnBroker, Pipelined: true, Operation: clusterAction, Resource: cluster},
	{Key: 86, Name: "DeleteShareGroupState", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Pipelined: true, Operation: clusterAction, Resource: cluster},
	{Key: 87, Name: "ReadShareGroupStateSummary", Min: 0, Max: 1, Listeners: OnBroker, Built: OnBroker, Pipelined: true, Operation: clusterAction, Resource: cluster},
	{Key: 88, Name: "StreamsGroupHeartbeat", Min: 0, Max: 1, Listeners: OnBroker, Built: OnBroker, Operation: read, Resource: group},
	{Key: 89, Name: "StreamsGroupDescribe", Min: 0, Max: 1, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: group},
	{Key: 90, Name: "DescribeShareGroupOffsets", Min: 0, Max: 1, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: group},
	{Key: 91, Name: "AlterShareGroupOffsets", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: read, Resource: group},
	{Key: 92, Name: "DeleteShareGroupOffsets", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: remove, Resource: group},
	{Key: 93, Name: "StreamsGroupTopologyDescriptionUpdate", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: read, Resource: group},
	{Key: 94, Name: "UnregisterController", Min: 0, Max: 0, Listeners: onBoth, Forwarded: true, Operation: alter, Resource: cluster},
	{Key: RaftMessageKey, Name: "RaftMessage", Min: 0, Max: 0, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster, Private: true},
	{Key: DescribeLagKey, Name: "DescribeLag", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: topic, Private: true},
	{Key: DescribeHealthKey, Name: "DescribeHealth", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: cluster, Private: true},
	{Key: DescribeFormationKey, Name: "DescribeFormation", Min: 0, Max: 0, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster, Private: true},
	{Key: DescribeReplicasKey, Name: "DescribeReplicas", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: cluster, Private: true},
	{Key: ReportLoadKey, Name: "ReportLoad", Min: 0, Max: 0, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster, Private: true},
	{Key: DescribeBalanceKey, Name: "DescribeBalance", Min: 0, Max: 0, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: describe, Resource: cluster, Private: true},
	{Key: DescribeQueuesKey, Name: "DescribeQueues", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: group, Private: true},
	{Key: ReportLogEndsKey, Name: "ReportLogEnds", Min: 0, Max: 0, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster, Private: true},
	{Key: DescribeNodeKey, Name: "DescribeNode", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: cluster, Private: true},
	{Key: UndeleteRecordsKey, Name: "UndeleteRecords", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: alter, Resource: topic, Private: true},
	{Key: FetchSchemasKey, Name: "FetchSchemas", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: clusterAction, Resource: cluster, Private: true},
	{Key: AlterSchemasKey, Name: "AlterSchemas", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: clusterAction, Resource: cluster, Private: true},
	{Key: CallSchemaRegistryKey, Name: "CallSchemaRegistry", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: topic, Private: true},
	{Key: AlterMirrorKey, Name: "AlterMirror", Min: 0, Max: 0, Listeners: onBoth, Built: onBoth, Forwarded: true, Operation: alter, Resource: cluster, Private: true},
	{Key: ReportMirrorKey, Name: "ReportMirror", Min: 0, Max: 0, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster, Private: true},
	{Key: DescribeMirrorsKey, Name: "DescribeMirrors", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: cluster, Private: true},
	{Key: ProbeMirrorKey, Name: "ProbeMirror", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: alter, Resource: cluster, Private: true},
	{Key: SyncMirrorKey, Name: "SyncMirror", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: alter, Resource: cluster, Private: true},
	{Key: FetchMirrorSourceKey, Name: "FetchMirrorSource", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: alter, Resource: cluster, Private: true},
	{Key: DescribeDisksKey, Name: "DescribeDisks", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: cluster, Private: true},
	{Key: DescribeUsageKey, Name: "DescribeUsage", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: cluster, Private: true},
	{Key: DescribePrincipalsKey, Name: "DescribePrincipals", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: cluster, Private: true},
	{Key: CheckNodeKey, Name: "CheckNode", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: cluster, Private: true},
	{Key: AlterTableKey, Name: "AlterTable", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: kmsg.ACLOperationAlterConfigs, Resource: topic, Private: true},
	{Key: WriteTableKey, Name: "WriteTable", Min: 0, Max: 0, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster, Private: true},
	{Key: DescribeTablesKey, Name: "DescribeTables", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: topic, Private: true},
	{Key: ReportAuditKey, Name: "ReportAudit", Min: 0, Max: 0, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster, Private: true},
	{Key: DescribeAuditKey, Name: "DescribeAudit", Min: 0, Max: 0, Listeners: onBoth, Built: onBoth, Forwarded: true, Private: true},
	{Key: EndSessionKey, Name: "EndSession", Min: 0, Max: 0, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster, Private: true},
	{Key: DescribeRulesKey, Name: "DescribeRules", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: topic, Private: true},
	{Key: WriteHoldsKey, Name: "WriteHolds", Min: 0, Max: 0, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster, Private: true},
	{Key: CompactRecordsKey, Name: "CompactRecords", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: alter, Resource: topic, Private: true},
	{Key: ReportEventsKey, Name: "ReportEvents", Min: 0, Max: 0, Listeners: OnController, Built: OnController, Operation: clusterAction, Resource: cluster, Private: true},
	{Key: DescribeEventsKey, Name: "DescribeEvents", Min: 0, Max: 0, Listeners: onBoth, Built: onBoth, Forwarded: true, Private: true},
	{Key: DescribeHistoryKey, Name: "DescribeHistory", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: topic, Private: true},
	{Key: DescribeTopicUseKey, Name: "DescribeTopicUse", Min: 0, Max: 0, Listeners: OnBroker, Built: OnBroker, Operation: describe, Resource: topic, Private: true},
}

// byKey has the rows of Kafka's own keys by their number.
var byKey = func() (rows [kafkaSlots]*API) {
	for i := range apis {
		if key := apis[i].Key; int(key) < len(rows) {
			rows[key] = &apis[i]
		}
	}
	return rows
}()

// Lookup returns the row of an API key, or false if neither Kafka 4.4 nor ottla has that key. The
// row is shared and must not be changed.
func Lookup(key int16) (*API, bool) {
	if key >= 0 && int(key) < len(byKey) {
		return byKey[key], byKey[key] != nil
	}
	i, ok := slices.BinarySearchFunc(apis, key, func(a API, key int16) int { return int(a.Key) - int(key) })
	if !ok {
		return nil, false
	}
	return &apis[i], true
}

// Serves reports whether ottla answers this version of the API on listener. As Apache does, it
// closes a connection that asks for another. Only ApiVersions is answered at every version
// ([UnsupportedApiVersions]).
func (a *API) Serves(listener Listener, version int16) bool {
	return a.Built&listener != 0 && a.Supports(version)
}

// Supports reports whether this version of the API can be decoded.
func (a *API) Supports(version int16) bool { return a.Min <= version && version <= a.Max }

// IsLegacy reports whether Apache Kafka 4 has dropped a supported version.
func (a *API) IsLegacy(version int16) bool { return version < a.Kafka4Min }

// Advertised returns the APIs that an ApiVersions answer on listener lists, ordered by key.
// software is the name that the client gave itself. Private APIs of broker listeners are listed for
// [OwnSoftware] only. The caller owns the slice.
func Advertised(listener Listener, software string) []kmsg.ApiVersionsResponseApiKey {
	keys := make([]kmsg.ApiVersionsResponseApiKey, 0, len(apis))
	for i := range apis {
		a := &apis[i]
		if a.Built&listener == 0 || a.Private && (listener != OnBroker || software != OwnSoftware) {
			continue
		}
		k := kmsg.NewApiVersionsResponseApiKey()
		k.ApiKey, k.MinVersion, k.MaxVersion = a.Key, a.Min, a.Max
		keys = append(keys, k)
	}
	return keys
}

// Keys of APIs that this package treats specially.
const (
	produceKey     = 0
	fetchKey       = 1
	apiVersionsKey = 18
)

// UnsupportedApiVersions answers an ApiVersions request of an unknown version. The answer has
// version 0 and UNSUPPORTED_VERSION, and lists the versions of ApiVersions alone. The client picks
// one and asks again (KIP-511).
func UnsupportedApiVersions() *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ErrorCode = codeUnsupportedVersion
	k := kmsg.NewApiVersionsResponseApiKey()
	a := byKey[apiVersionsKey]
	k.ApiKey, k.MinVersion, k.MaxVersion = a.Key, a.Min, a.Max
	resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{k}
	return resp
}

// codeUnsupportedVersion is Kafka's error UNSUPPORTED_VERSION.
const codeUnsupportedVersion int16 = 35
