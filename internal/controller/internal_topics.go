package controller

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// The internal topics were created when the first client needed them. A cluster that
// began with one node, to try it out, would keep a single copy of all offsets and transactions for
// ever. So these topics grow with the cluster, up to what the settings ask for. Apache Kafka leaves
// that to the administrator.

// An internalTopic has the keys that say how many replicas one of the cluster's own topics is to
// have, and how many of them in sync.
type internalTopic struct {
	name, factorKey string
	minISRKey       string // "" if the topic has no min.insync.replicas of its own
}

var internalTopics = []internalTopic{
	{records.GroupTopic, "offsets.topic.replication.factor", ""},
	{records.TransactionTopic, "transaction.state.log.replication.factor", "transaction.state.log.min.isr"},
	{records.ShareTopic, "share.coordinator.state.topic.replication.factor", "share.coordinator.state.topic.min.isr"},
	{records.RemoteTopic, "rlmm.config.remote.log.metadata.topic.replication.factor", "rlmm.config.remote.log.metadata.topic.min.isr"},
	{records.SchemasTopic, "transaction.state.log.replication.factor", "transaction.state.log.min.isr"},
}

// growInternalTopics adds replicas to the cluster's own topics, if there are brokers for them now.
// Once a topic has them, its min.insync.replicas follows.
func (t *turn) growInternalTopics() {
	for _, want := range internalTopics {
		topic := t.image().TopicByName(want.name)
		// Without the built-in registry, _schemas is a user's topic.
		if topic == nil || want.name == records.SchemasTopic && !t.hasRegistry() {
			continue
		}
		factor, chosen := t.fileSetting(want.factorKey)
		if !chosen {
			factor = metadata.SafeReplicas
		}
		t.grow(topic, factor)
		if want.minISRKey == "" {
			continue
		}
		if _, chosen := t.fileSetting(want.minISRKey); !chosen {
			t.raiseMinISR(topic)
		}
	}
}

// hasRegistry reports whether a broker, or this node, serves the built-in schema registry.
func (t *turn) hasRegistry() bool {
	for _, s := range t.sessions.of {
		if s.fileSettings.HasRegistry {
			return true
		}
	}
	return t.config.String("ottla.schema.registry.listener") != ""
}

// raiseMinISR raises a topic's own min.insync.replicas to what suits its replication factor, unless
// that would stop the writes to a partition.
func (t *turn) raiseMinISR(topic *metadata.Topic) {
	factor := topic.Factor()
	least := metadata.MinISROf(factor)
	if _, own := t.image().Config(metadata.TopicResource(topic.Name))[minISRKey]; !own || t.minISR(topic.Name).of(factor) >= least {
		return
	}
	for _, p := range topic.Partitions() {
		if len(p.ISR) < least {
			return
		}
	}
	value := strconv.Itoa(least)
	t.emit(&records.ConfigRecord{ResourceType: int8(kmsg.ConfigResourceTypeTopic), ResourceName: topic.Name, Name: minISRKey, Value: &value})
}

// extend returns the replicas of a partition and as many active brokers as are missing to factor,
// in other racks if there are any. turn has partitions with the same replicas get others.
func (p *placer) extend(replicas []int32, factor, turn int) []int32 {
	out := slices.Clone(replicas)
	for _, racked := range []bool{true, false} {
		for i := range p.racks {
			r := &p.racks[(turn+i)%len(p.racks)]
			if racked && slices.ContainsFunc(out, func(id int32) bool { return slices.Contains(r.active, id) || slices.Contains(r.others, id) }) {
				continue
			}
			for j := range r.active {
				id := r.active[(turn+j)%len(r.active)]
				if len(out) < factor && !slices.Contains(out, id) {
					if out = append(out, id); racked {
						break
					}
				}
			}
		}
	}
	return out
}
