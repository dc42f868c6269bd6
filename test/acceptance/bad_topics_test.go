//go:build slow

package acceptance

import (
	"math"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func createTopicsRows() []badInput {
	const invalidTopic, invalidRequest = "INVALID_TOPIC_EXCEPTION", "INVALID_REQUEST"
	// create creates a topic with a name of its own, after turn has changed the request.
	create := func(row, want string, name func(topic string) string, turn func(*kmsg.CreateTopicsRequestTopic)) badInput {
		return badInput{row: row, want: want, send: func(w *wire, topic string) string {
			ct := newTopic(name(topic))
			turn(&ct)
			return outcome(w, createTopicsOf(ct), func(r *kmsg.CreateTopicsResponse) int16 { return r.Topics[0].ErrorCode })
		}}
	}
	nothing := func(*kmsg.CreateTopicsRequestTopic) {}
	named := func(row, name string) badInput {
		return create("topic "+row, invalidTopic, func(string) string { return name }, nothing)
	}
	with := func(row, want string, turn func(*kmsg.CreateTopicsRequestTopic)) badInput {
		return create(row, want, func(topic string) string { return topic + "-new" }, turn)
	}
	config := func(name, value string) func(*kmsg.CreateTopicsRequestTopic) {
		return func(ct *kmsg.CreateTopicsRequestTopic) {
			ct.Configs = append(ct.Configs, topicConfig(name, value))
		}
	}
	assignment := func(replicas ...int32) func(*kmsg.CreateTopicsRequestTopic) {
		return func(ct *kmsg.CreateTopicsRequestTopic) {
			a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
			a.Replicas = replicas
			ct.NumPartitions, ct.ReplicationFactor = -1, -1
			ct.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{a}
		}
	}
	partitions := func(n int32) func(*kmsg.CreateTopicsRequestTopic) {
		return func(ct *kmsg.CreateTopicsRequestTopic) { ct.NumPartitions = n }
	}
	replicas := func(n int16) func(*kmsg.CreateTopicsRequestTopic) {
		return func(ct *kmsg.CreateTopicsRequestTopic) { ct.ReplicationFactor = n }
	}
	return []badInput{
		named("climbing out", "../../x"),
		named("empty", ""),
		named("dot", "."),
		named("dots", ".."),
		named("with a slash", "a/b"),
		named("with NUL", "a\x00b"),
		named("with a newline", "a\nb"),
		named("not ASCII", "naïve"),
		named("of 250 characters", strings.Repeat("t", 250)),
		create("topic of 249 characters", none, func(topic string) string { return topic + strings.Repeat("t", 249-len(topic)) }, nothing),
		{row: "topics a_b and a.b", want: invalidTopic, send: func(w *wire, topic string) string {
			w.createTopics(newTopic(topic + "_b"))
			return outcome(w, createTopicsOf(newTopic(topic+".b")), func(r *kmsg.CreateTopicsResponse) int16 { return r.Topics[0].ErrorCode })
		}},
		create("topic __cluster_metadata", invalidRequest, func(string) string { return "__cluster_metadata" }, nothing),
		create("topic that exists", "TOPIC_ALREADY_EXISTS", func(topic string) string { return topic }, nothing),
		{row: "topic twice in one request", want: invalidRequest, send: func(w *wire, topic string) string {
			req := createTopicsOf(newTopic(topic+"-new"), newTopic(topic+"-new"))
			return outcome(w, req, func(r *kmsg.CreateTopicsResponse) int16 { return r.Topics[0].ErrorCode })
		}},
		with("partitions 0", "INVALID_PARTITIONS", partitions(0)),
		with("partitions -2", "INVALID_PARTITIONS", partitions(-2)),
		with("partitions 10,001", "POLICY_VIOLATION", partitions(10_001)),
		with("partitions 2^31-1", "POLICY_VIOLATION", partitions(math.MaxInt32)),
		with("replication factor 0", "INVALID_REPLICATION_FACTOR", replicas(0)),
		with("replication factor over the brokers", "INVALID_REPLICATION_FACTOR", replicas(2)),
		with("unknown config", "INVALID_CONFIG", config("no.such.config", "1")),
		with("bad config value", "INVALID_CONFIG", config("retention.ms", "a week")),
		with("config value out of range", "INVALID_CONFIG", config("segment.bytes", "-1")),
		with("assignment to an unknown broker", "INVALID_REPLICA_ASSIGNMENT", assignment(4711)),
		with("assignment to one broker twice", "INVALID_REPLICA_ASSIGNMENT", assignment(1, 1)),
	}
}

func otherRows() []badInput {
	initProducerID := func(row, want string, turn func(*kmsg.InitProducerIDRequest)) badInput {
		return badInput{row: "InitProducerId " + row, want: want, send: func(w *wire, topic string) string {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 5, &topic, 1000
			turn(req)
			return outcome(w, req, func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
		}}
	}
	empty := ""
	return []badInput{
		initProducerID("timeout 0", "INVALID_TRANSACTION_TIMEOUT", func(r *kmsg.InitProducerIDRequest) { r.TransactionTimeoutMillis = 0 }),
		initProducerID("timeout 2^31-1", "INVALID_TRANSACTION_TIMEOUT", func(r *kmsg.InitProducerIDRequest) { r.TransactionTimeoutMillis = math.MaxInt32 }),
		initProducerID("id empty", "INVALID_REQUEST", func(r *kmsg.InitProducerIDRequest) { r.TransactionalID = &empty }),
		{row: "ListOffsets timestamp -77", want: "UNSUPPORTED_VERSION", send: func(w *wire, topic string) string {
			return outcome(w, listOffsetsOf(topic, -77), func(r *kmsg.ListOffsetsResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		}},
		{row: "DeleteRecords past the high watermark", want: "OFFSET_OUT_OF_RANGE", stored: 1, send: func(w *wire, topic string) string {
			w.produce(topic, newBatch("one").bytes())
			return outcome(w, deleteRecordsOf(topic, 2), func(r *kmsg.DeleteRecordsResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		}},
		{row: "OffsetForLeaderEpoch as of leader epoch 99", want: "UNKNOWN_LEADER_EPOCH", send: func(w *wire, topic string) string {
			return outcome(w, leaderEpochOf(topic, 99, 0), func(r *kmsg.OffsetForLeaderEpochResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		}},
		{row: "DeleteTopics of an unknown topic", want: "UNKNOWN_TOPIC_OR_PARTITION", send: func(w *wire, topic string) string {
			return outcome(w, deleteTopicsOf(topic+"-not"), func(r *kmsg.DeleteTopicsResponse) int16 { return r.Topics[0].ErrorCode })
		}},
		{row: "CreatePartitions to fewer", want: "INVALID_PARTITIONS", send: createPartitions(1)},
		{row: "CreatePartitions over 10,000", want: "POLICY_VIOLATION", send: createPartitions(20_000)},
		{row: "IncrementalAlterConfigs of an unknown topic", want: "UNKNOWN_TOPIC_OR_PARTITION", send: alterConfig("-not", "retention.ms", "1000")},
		{row: "IncrementalAlterConfigs of an unknown config", want: "INVALID_CONFIG", send: alterConfig("", "no.such.config", "1")},
		{row: "IncrementalAlterConfigs to a bad value", want: "INVALID_CONFIG", send: alterConfig("", "cleanup.policy", "burn")},
	}
}

func createPartitions(count int32) func(*wire, string) string {
	return func(w *wire, topic string) string {
		return outcome(w, createPartitionsOf(topic, count), func(r *kmsg.CreatePartitionsResponse) int16 { return r.Topics[0].ErrorCode })
	}
}

// alterConfig sets a config of the row's topic, or of another one if ending is not empty.
func alterConfig(ending, name, value string) func(*wire, string) string {
	return func(w *wire, topic string) string {
		req := alterConfigsOf(kmsg.ConfigResourceTypeTopic, topic+ending, name, kmsg.IncrementalAlterConfigOpSet, value)
		return outcome(w, req, func(r *kmsg.IncrementalAlterConfigsResponse) int16 { return r.Resources[0].ErrorCode })
	}
}
