package records

import "strings"

// Kafka's own topics.
const (
	MetadataTopic    = "__cluster_metadata" // has one partition, 0, and is no topic to clients
	GroupTopic       = "__consumer_offsets"
	TransactionTopic = "__transaction_state"
	ShareTopic       = "__share_group_state"
	RemoteTopic      = "__remote_log_metadata" // what is in remote storage (KIP-405)
	SchemasTopic     = "_schemas"              // of a schema registry; an ordinary topic to Kafka
)

// IsInternal reports whether only brokers write to a topic: Kafka's Topic.INTERNAL_TOPICS, and the
// built-in dead-letter topics. Only these are flagged as internal in Kafka's protocol.
func IsInternal(topic string) bool {
	return topic == GroupTopic || topic == TransactionTopic || topic == ShareTopic || IsDeadLetterTopic(topic)
}

// IsBrokerState reports whether a topic holds state that is valid only in its own cluster, so that
// it is neither mirrored nor restored.
func IsBrokerState(topic string) bool { return IsInternal(topic) || topic == RemoteTopic }

// IsClusterTopic reports whether a topic is the cluster's own: the cluster depends on it, and no
// application owns it. It goes by whole names, and by names whose topics the controller defines. So
// a client cannot gain an exemption by its choice of a name.
func IsClusterTopic(topic string) bool { return IsBrokerState(topic) || topic == SchemasTopic }

// HasReservedName reports whether a topic is named as brokers name theirs. Tools that copy or
// declare topics leave these alone, since brokers of other vendors have more of them.
func HasReservedName(topic string) bool { return strings.HasPrefix(topic, "__") }
