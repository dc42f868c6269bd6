package metadata

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/persistent"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// A topicDelta has the changes to one topic.
type topicDelta struct {
	old        *Topic // nil if the delta created the topic
	created    *Topic // without partitions; nil unless the delta created the topic
	deleted    bool
	partitions map[int32]*Partition // the new and the changed ones
}

// topic returns the changes to a topic, or nil if the topic does not exist at this point.
func (d *Delta) topic(id uuid.UUID) *topicDelta {
	if c := d.topics[id]; c != nil {
		if c.deleted {
			return nil
		}
		return c
	}
	old := d.prev.Topic(id)
	if old == nil {
		return nil
	}
	return d.addTopic(id, &topicDelta{old: old})
}

func (d *Delta) addTopic(id uuid.UUID, c *topicDelta) *topicDelta {
	if d.topics == nil {
		d.topics = map[uuid.UUID]*topicDelta{}
	}
	d.topics[id] = c
	return c
}

func (d *Delta) createTopic(r *records.TopicRecord) error {
	if d.topic(r.TopicID) != nil {
		return errors.New("a topic with that id already exists")
	}
	if c := d.topics[r.TopicID]; c != nil {
		return errors.New("a topic with that id was just deleted")
	}
	d.addTopic(r.TopicID, &topicDelta{created: newTopic(r.TopicID, r.Name)})
	return nil
}

func (d *Delta) deleteTopic(id uuid.UUID) error {
	c := d.topic(id)
	if c == nil {
		return errNoTopic
	}
	c.deleted, c.partitions = true, nil
	d.deleteConfig(TopicResource(c.name()))
	d.next.growing = d.next.growing.Delete(id)
	d.disown(Object{topicClass, c.name()})
	d.deleteTopicHolds(id)
	d.noteLostBatches(c.name(), allPartitions)
	return nil
}

var errNoTopic = errors.New("there is no such topic")

func (c *topicDelta) name() string {
	if c.old != nil {
		return c.old.Name
	}
	return c.created.Name
}

func (d *Delta) setPartition(r *records.PartitionRecord) error {
	c := d.topic(r.TopicID)
	if c == nil {
		return errNoTopic
	}
	if r.PartitionID < 0 || r.PartitionID > maxPartitionID {
		return fmt.Errorf("topic %s: partition id %d is not between 0 and %d", c.name(), r.PartitionID, maxPartitionID)
	}
	p, err := newPartition(r)
	if err != nil {
		return err
	}
	if old := c.partition(r.PartitionID); old != nil {
		p.Mirrored, p.Lineage = old.Mirrored, old.Lineage
	}
	if p.LeaderRecoveryState == Recovering { // it is restored from remote storage
		d.noteLostBatches(c.name(), r.PartitionID)
	}
	c.set(r.PartitionID, p)
	return nil
}

func (d *Delta) changePartition(r *records.PartitionChangeRecord) error {
	c := d.topic(r.TopicID)
	if c == nil {
		return errNoTopic
	}
	old := c.partition(r.PartitionID)
	if old == nil {
		return fmt.Errorf("topic %s has no such partition", c.name())
	}
	p, err := old.changedBy(r)
	if err != nil {
		return err
	}
	if mayHaveLostRecords(old, p) {
		d.noteLostBatches(c.name(), r.PartitionID)
	}
	c.set(r.PartitionID, p)
	return nil
}

// extendPartition has set change one of ottla's own fields in a copy of a partition. key is the
// topic id, a slash and the partition. One that does not exist is ignored: Apache Kafka's
// controllers keep the setting when they delete the topic.
func (d *Delta) extendPartition(key string, set func(*Partition)) error {
	topic, number, _ := strings.Cut(key, "/")
	topicID, idErr := uuid.Parse(topic)
	id, numberErr := strconv.ParseInt(number, 10, 32)
	if err := errors.Join(idErr, numberErr); err != nil {
		return err
	}
	if c := d.topic(topicID); c != nil && c.partition(int32(id)) != nil {
		next := *c.partition(int32(id))
		if set(&next); next.Mirrored.In(protocol.PhaseTruncating) {
			d.noteLostBatches(c.name(), int32(id))
		}
		c.set(int32(id), &next)
	}
	return nil
}

func (c *topicDelta) set(id int32, p *Partition) {
	if c.partitions == nil {
		c.partitions = map[int32]*Partition{}
	}
	c.partitions[id] = p
}

// topicByName returns the changes to a topic, or nil if the topic does not exist at this point.
func (d *Delta) topicByName(name string) *topicDelta {
	for _, c := range d.topics {
		if !c.deleted && c.name() == name {
			return c
		}
	}
	if t := d.prev.TopicByName(name); t != nil {
		return d.topic(t.ID)
	}
	return nil
}

// clearELR empties ELR and LastKnownELR of a topic's partitions. An empty name means all topics.
func (d *Delta) clearELR(name string) error {
	if name != "" {
		c := d.topicByName(name)
		if c == nil {
			return errNoTopic
		}
		return c.clearELR()
	}
	for t := range d.prev.Topics() {
		if c := d.topic(t.ID); c != nil {
			if err := c.clearELR(); err != nil {
				return err
			}
		}
	}
	for _, c := range d.topics {
		if c.deleted || c.old != nil {
			continue
		}
		if err := c.clearELR(); err != nil {
			return err
		}
	}
	return nil
}

// clearELR changes only the partitions that have any.
func (c *topicDelta) clearELR() error {
	current := maps.Clone(c.partitions)
	if current == nil {
		current = map[int32]*Partition{}
	}
	if c.old != nil {
		for id, p := range c.old.Partitions() {
			if current[id] == nil {
				current[id] = p
			}
		}
	}
	for id, p := range current {
		if len(p.ELR) == 0 && len(p.LastKnownELR) == 0 {
			continue
		}
		r := records.NewPartitionChangeRecord()
		r.EligibleLeaderReplicas, r.LastKnownELR = []int32{}, []int32{}
		p, err := p.changedBy(r)
		if err != nil {
			return err
		}
		c.set(id, p)
	}
	return nil
}

func (d *Delta) applyTopics() {
	if d.prev.topics.Len() == 0 && len(d.topics) > 0 {
		d.buildTopics()
		return
	}
	for id, c := range d.topics {
		if c.deleted {
			d.removeTopic(id, c)
			continue
		}
		t := c.topic()
		d.next.partitions += t.PartitionCount()
		if c.old != nil {
			d.next.partitions -= c.old.PartitionCount()
		}
		d.next.topics = d.next.topics.Set(id, t)
	}
	for id, c := range d.topics {
		if !c.deleted {
			t := d.next.Topic(id)
			d.next.names = d.next.names.Set(t.Name, t)
		}
	}
}

// removeTopic removes a deleted topic. applyTopics calls it before it adds a
// topic of the same name.
func (d *Delta) removeTopic(id uuid.UUID, c *topicDelta) {
	if c.old == nil {
		return
	}
	d.next.topics = d.next.topics.Delete(id)
	d.next.names = d.next.names.Delete(c.old.Name)
	d.next.partitions -= c.old.PartitionCount()
}

// buildTopics does what applyTopics does, for an image without topics. It is
// faster for many topics.
func (d *Delta) buildTopics() {
	topics, names := make(map[uuid.UUID]*Topic, len(d.topics)), make(map[string]*Topic, len(d.topics))
	for id, c := range d.topics {
		if c.deleted {
			continue
		}
		t := c.topic()
		topics[id], names[t.Name] = t, t
		d.next.partitions += t.PartitionCount()
	}
	d.next.topics, d.next.names = persistent.NewMap(hashID, topics), persistent.NewSortedMap(names)
}

func (c *topicDelta) topic() *Topic {
	base := cmp.Or(c.old, c.created)
	if len(c.partitions) == 0 {
		return base
	}
	return base.with(c.partitions)
}

// partition returns a partition with the changes so far, or nil.
func (c *topicDelta) partition(id int32) *Partition {
	if p := c.partitions[id]; p != nil || c.old == nil {
		return p
	}
	return c.old.Partition(id)
}

// A TopicChange is the change to one topic.
type TopicChange struct {
	Old, New *Topic // Old is nil if the topic was created, New if it was deleted

	changed map[int32]*Partition
}

// ID returns the topic's id.
func (c TopicChange) ID() uuid.UUID { return c.either().ID }

// Name returns the topic's name.
func (c TopicChange) Name() string { return c.either().Name }

func (c TopicChange) either() *Topic {
	return cmp.Or(c.New, c.Old)
}

// A PartitionChange is the change to one partition.
type PartitionChange struct {
	ID       int32
	Old, New *Partition // Old is nil if the partition was created, New if the topic was deleted
}

// Partitions yields the changes to the topic's partitions, ordered by id. After the topic was
// created or deleted these are all of its partitions.
func (c TopicChange) Partitions() iter.Seq[PartitionChange] {
	return func(yield func(PartitionChange) bool) {
		if c.New == nil {
			for id, p := range c.Old.Partitions() {
				if !yield(PartitionChange{ID: id, Old: p}) {
					return
				}
			}
			return
		}
		for _, id := range sorted(c.changed) {
			change := PartitionChange{ID: id, New: c.changed[id]}
			if c.Old != nil {
				change.Old = c.Old.Partition(id)
			}
			if !yield(change) {
				return
			}
		}
	}
}

// Topics yields the changed topics: first the deleted ones, then the others, both ordered by name.
// It leaves out topics that the delta both created and deleted.
func (d *Delta) Topics() iter.Seq[TopicChange] {
	var changes []TopicChange
	for id, c := range d.topics {
		change := TopicChange{Old: c.old, changed: c.partitions}
		if !c.deleted {
			change.New = d.next.Topic(id)
		}
		if change.Old == change.New { // also if both are nil
			continue
		}
		changes = append(changes, change)
	}
	slices.SortFunc(changes, func(a, b TopicChange) int {
		return cmp.Or(cmp.Compare(order(a), order(b)), cmp.Compare(a.Name(), b.Name()))
	})
	return slices.Values(changes)
}

func order(c TopicChange) int {
	if c.New == nil {
		return 0
	}
	return 1
}
