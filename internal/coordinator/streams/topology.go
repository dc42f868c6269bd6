package streams

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// An InternalTopic is a topic that the broker makes for an application: a changelog of its state,
// or a repartition topic between two subtopologies. Partitions and ReplicationFactor are 0 if the
// application leaves them to the broker.
type InternalTopic = records.StreamsGroupTopologyTopicInfo

// A Topology says which topics the parts of an application read and write. It never changes.
type Topology struct {
	// Record has the subtopologies by id, numbers in their natural order.
	Record *records.StreamsGroupTopologyValue
	// Topics are those that must exist, sorted: sources, repartition sources and changelogs.
	Topics []string

	sources map[string][]string // by subtopology: the topics that it reads, each once
	readers map[string]string   // by topic: the subtopology that reads it
	invalid error
}

// NewTopology returns the topology of a record, which it keeps and sorts. It takes any record,
// since another broker may have written it. [Topology.Err] says whether it makes sense.
func NewTopology(v *records.StreamsGroupTopologyValue) *Topology {
	slices.SortStableFunc(v.Subtopologies, func(a, b records.Subtopology) int {
		return cmp.Or(cmp.Compare(len(a.SubtopologyID), len(b.SubtopologyID)), cmp.Compare(a.SubtopologyID, b.SubtopologyID))
	})
	t := &Topology{Record: v, sources: map[string][]string{}, readers: map[string]string{}}
	for _, s := range v.Subtopologies {
		var sources []string
		for _, topic := range slices.Concat(s.SourceTopics, names(s.RepartitionSourceTopics)) {
			if reader, ok := t.readers[topic]; !ok || reader != s.SubtopologyID {
				sources, t.readers[topic] = append(sources, topic), s.SubtopologyID
			}
		}
		t.sources[s.SubtopologyID] = sources
		t.Topics = append(append(t.Topics, sources...), names(s.StateChangelogTopics)...)
	}
	slices.Sort(t.Topics)
	t.Topics = slices.Compact(t.Topics)
	t.invalid = t.check()
	return t
}

func names(topics []InternalTopic) (out []string) {
	for _, t := range topics {
		out = append(out, t.Name)
	}
	return out
}

// Sources returns the topics that a subtopology reads. The caller must not change them.
func (t *Topology) Sources(subtopology string) []string { return t.sources[subtopology] }

// Reader returns the subtopology that reads a topic; ok is false if none does.
func (t *Topology) Reader(topic string) (subtopology string, ok bool) {
	subtopology, ok = t.readers[topic]
	return subtopology, ok
}

// Equal reports whether two topologies have the same epoch and the same subtopologies.
func (t *Topology) Equal(o *Topology) bool {
	return bytes.Equal(records.Append(nil, t.Record, 0), records.Append(nil, o.Record, 0))
}

// Err returns why the topology cannot run, whichever topics exist, or nil.
func (t *Topology) Err() error { return t.invalid }

func (t *Topology) check() error {
	if len(t.sources) < len(t.Record.Subtopologies) {
		return errors.New("two subtopologies have the same id")
	}
	for i := range t.Record.Subtopologies {
		s := &t.Record.Subtopologies[i]
		if err := cmp.Or(t.checkTopics(s), checkPartitioning(s)); err != nil {
			return fmt.Errorf("subtopology %s: %w", s.SubtopologyID, err)
		}
	}
	counts := t.repartitionCounts(func(string) int32 { return 1 })
	for _, s := range t.Record.Subtopologies {
		for _, topic := range s.RepartitionSourceTopics {
			if counts[topic.Name] == 0 {
				return fmt.Errorf("repartition topic %s gets no records from a source topic, so its number of partitions is unknown", topic.Name)
			}
		}
	}
	return nil
}

// checkTopics checks which topics a subtopology uses. No topic has two readers, because the group
// has one offset for each partition. So a group has no more tasks than the cluster has partitions.
func (t *Topology) checkTopics(s *records.Subtopology) error {
	sources := t.sources[s.SubtopologyID]
	if len(sources) == 0 {
		return errors.New("it reads no topic")
	}
	for _, topic := range sources {
		if other := t.readers[topic]; other != s.SubtopologyID {
			return fmt.Errorf("subtopology %s reads topic %s as well", other, topic)
		}
	}
	for _, topic := range slices.Concat(sources, s.RepartitionSinkTopics, names(s.StateChangelogTopics)) {
		if records.IsInternal(topic) {
			return fmt.Errorf("topic %s belongs to the brokers", topic)
		}
		if metadata.CheckTopicName(topic) != nil {
			return fmt.Errorf("%q is not a valid topic name", topic)
		}
	}
	return nil
}

func checkPartitioning(s *records.Subtopology) error {
	for _, topic := range s.StateChangelogTopics {
		if topic.Partitions != 0 {
			return fmt.Errorf("changelog topic %s asks for %d partitions, but has to leave that to the broker", topic.Name, topic.Partitions)
		}
	}
	for _, topic := range s.RepartitionSourceTopics {
		if topic.Partitions < 0 {
			return fmt.Errorf("repartition topic %s asks for %d partitions", topic.Name, topic.Partitions)
		}
	}
	outside := func(indexes []int16, n int) bool {
		return slices.ContainsFunc(indexes, func(i int16) bool { return i < 0 || int(i) >= n })
	}
	for _, g := range s.CopartitionGroups {
		if outside(g.SourceTopics, len(s.SourceTopics)) || outside(g.RepartitionSourceTopics, len(s.RepartitionSourceTopics)) {
			return errors.New("a copartition group names a topic that it does not read")
		}
	}
	return nil
}
