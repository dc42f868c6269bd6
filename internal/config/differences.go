package config

import (
	"slices"
	"strings"
)

// A Difference is a default that is not Apache Kafka's.
type Difference struct {
	Default string   `json:"default"` // what ottla does, as a clause without full stop
	Restore []string `json:"restore"` // the settings, as key=value, that give Apache Kafka's behaviour
	// OfGroups says that the keys are a group's, so no setting of a node restores the behaviour.
	OfGroups bool `json:"of_groups,omitempty"`
}

// Differences lists the defaults that are not Apache Kafka's. The reference prints it.
var Differences = []Difference{
	{Default: "a topic gets three replicas, or one on each broker if there are fewer", Restore: []string{"default.replication.factor=1"}},
	{Default: "with three or more replicas, acks=all needs two in sync", Restore: []string{"min.insync.replicas=1"}},
	{Default: "with fewer than three brokers, internal topics get one replica on each, and grow later", Restore: []string{
		"offsets.topic.replication.factor=3", "transaction.state.log.replication.factor=3", "share.coordinator.state.topic.replication.factor=3",
	}},
	{Default: "acks=all and consumers wait until records are on disk", Restore: []string{"ottla.acks.durable=false"}},
	{Default: "retention by time also counts from a record's arrival", Restore: []string{"ottla.retention.from.arrival=false"}},
	{Default: "retention by time and compaction wait for tables and queues", Restore: []string{waitForReadersKey + "=false"}},
	{Default: "a segment has at most a quarter of retention.bytes", Restore: []string{"log.segment.bytes=1073741824"}},
	{Default: "a segment spans at most a quarter of retention.ms", Restore: []string{"log.roll.hours=168"}},
	{Default: "a group keeps its offsets while it has unread records", Restore: []string{"offsets.retention.minutes=10080"}},
	{Default: "a queue keeps failed jobs in a dead-letter topic", Restore: []string{"ottla.group.deadletterqueue.builtin.enable=false"}},
	{Default: "a dead-letter topic that a queue names gets whole jobs", Restore: []string{"errors.deadletterqueue.copy.record.enable=false"}, OfGroups: true},
	{Default: "a queue leaves out aborted records", Restore: []string{"share.isolation.level=read_uncommitted"}, OfGroups: true},
	{Default: "a queue reads an added partition from its start", Restore: []string{"share.auto.offset.reset=latest"}, OfGroups: true},
	{Default: "the controller moves partitions to balance the load", Restore: []string{"ottla.balance.enable=false"}},
	{Default: "a slow broker leaves ISRs and loses leaderships early", Restore: []string{"ottla.follower.eviction.enable=false", "ottla.leader.demotion.enable=false"}},
	{Default: "a node listens on loopback only", Restore: []string{"listeners=PLAINTEXT://:9092,CONTROLLER://:9093"}},
	{Default: "data is in ./ottla-data", Restore: []string{"log.dir=/tmp/kafka-logs"}},
	{Default: "a socket's receive buffer has 256 KiB, enough for batches of 64 KiB", Restore: []string{"socket.receive.buffer.bytes=102400"}},
}

// overriddenBy has the keys of [Differences] that another key takes precedence over.
var overriddenBy = map[string]string{"log.dir": "log.dirs", "log.roll.hours": "log.roll.ms"}

func (d Difference) String() string {
	settings := strings.Join(d.Restore, " ")
	if d.OfGroups {
		settings = "for each group, " + settings
	}
	return d.Default + " (" + settings + ")"
}

// differences returns the [Differences] that the configuration leaves in force.
func (c *Config) differences() []Difference {
	isUnset := func(setting string) bool {
		key, _, _ := strings.Cut(setting, "=")
		other, has := overriddenBy[key]
		return !c.IsSet(key) && (!has || !c.IsSet(other))
	}
	return slices.DeleteFunc(slices.Clone(Differences), func(d Difference) bool {
		return !d.OfGroups && !slices.ContainsFunc(d.Restore, isUnset)
	})
}
