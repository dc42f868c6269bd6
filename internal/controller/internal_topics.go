package controller

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// The topics of the coordinators were created when the first client needed them. A cluster that
// began with one node, to try it out, would keep a single copy of all offsets and transactions for
// ever. So these topics grow with the cluster, up to what the settings ask for. Apache Kafka leaves
// that to the administrator.

// An internalTopic has the keys that say how many replicas a coordinator's topic is to have, and
// how many of them in sync; with Kafka's defaults, which are for clusters.
type internalTopic struct {
	name, factorKey string
	factor          int
	minISRKey       string // "" if the topic has no min.insync.replicas of its own
	minISR          int
}

var internalTopics = []internalTopic{
	{records.GroupTopic, "offsets.topic.replication.factor", 3, "", 0},
	{records.TransactionTopic, "transaction.state.log.replication.factor", 3, "transaction.state.log.min.isr", 2},
	{records.ShareTopic, "share.coordinator.state.topic.replication.factor", 3, "share.coordinator.state.topic.min.isr", 2},
	{records.SchemasTopic, "transaction.state.log.replication.factor", 3, "transaction.state.log.min.isr", 2},
}

// growInternalTopics adds replicas to the coordinators' topics, if there are brokers for them now.
// Once these are in sync, it has min.insync.replicas follow.
func (t *turn) growInternalTopics() {
	for _, want := range internalTopics {
		topic := t.image().TopicByName(want.name)
		// Without the built-in registry, _schemas is a user's topic.
		if topic == nil || want.name == records.SchemasTopic && t.config.String("ottla.schema.registry.listener") == "" {
			continue
		}
		factor := want.factor // a lone node's default of 1 is none for a cluster
		if t.config.IsSet(want.factorKey) {
			factor = t.config.Int(want.factorKey)
		}
		spare := true // each partition has more in sync than are to be needed
		for id, p := range topic.Partitions() {
			spare = spare && len(p.ISR) > want.minISR && !p.Reassigning()
			if !p.Reassigning() && len(p.Replicas) < factor {
				t.addReplicas(topic, id, p, factor)
			}
		}
		if spare && want.minISRKey != "" && !t.config.IsSet(want.minISRKey) {
			t.raiseMinISR(want.name, want.minISR)
		}
	}
}

// addReplicas begins to give a partition as many replicas as it is to have, or as there are
// brokers.
func (t *turn) addReplicas(topic *metadata.Topic, id int32, p *metadata.Partition, factor int) {
	replicas := t.placer().extend(p.Replicas, factor, int(id))
	if len(replicas) == len(p.Replicas) {
		return
	}
	c := t.change(topic, id)
	if t.beginReassignment(c, p, replicas, true) != nil {
		return // it stays as it is
	}
	if r := c.record(); r != nil {
		t.emit(r)
	}
}

// raiseMinISR sets a topic's min.insync.replicas, if it has a lower value of its own.
func (t *turn) raiseMinISR(topic string, least int) {
	if _, own := t.image().Config(metadata.TopicResource(topic))[minISRKey]; !own || t.minISR(topic) >= least {
		return
	}
	value := strconv.Itoa(least)
	t.emit(&records.ConfigRecord{ResourceType: int8(kmsg.ConfigResourceTypeTopic), ResourceName: topic, Name: minISRKey, Value: &value})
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
