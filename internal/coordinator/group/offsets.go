package group

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"ottla/internal/base/uuid"
	"ottla/internal/coordinator/runner"
	"ottla/internal/protocol/records"
)

// An offset is a committed offset, or one that waits for the end of its transaction.
type offset struct {
	offset      int64
	leaderEpoch int32 // -1: not known
	metadata    string
	topicID     uuid.UUID // zero: not known
	commitMs    int64
	expireMs    int64 // -1: offsets.retention.minutes decides
	// seq orders all commits of this machine as the log does. A transaction that ends must not
	// undo a plain commit that was made after its own (KAFKA-19862).
	seq uint64
}

type offsetKey struct {
	group, topic string
	partition    int32
}

// offsets are all offsets of a machine.
type offsets struct {
	seq       uint64
	committed offsetTable
	// pending are the offsets of open transactions, by producer id and group.
	pending      map[int64]offsetTable
	pendingBytes map[string]int64 // that they take, by group; never 0
	// open are the producers that have pending offsets, by group and partition.
	open   map[string]map[offsetKey]map[int64]struct{}
	fences map[int64]*fence // by producer id
	// read says when a member last read a topic, in ms, as far as isDue has seen. A machine
	// that loads the log takes it that the members of a group have read all its topics.
	read map[groupTopic]int64
}

type groupTopic struct{ group, topic string }

func newOffsets() offsets {
	return offsets{
		committed: offsetTable{}, pending: map[int64]offsetTable{}, open: map[string]map[offsetKey]map[int64]struct{}{},
		fences: map[int64]*fence{}, read: map[groupTopic]int64{}, pendingBytes: map[string]int64{},
	}
}

func (o *offsets) get(k offsetKey) (offset, bool) { return o.committed.get(k) }

// isPending reports whether an open transaction has an offset for a partition.
func (o *offsets) isPending(k offsetKey) bool { return o.open[k.group][k] != nil }

// keys returns the partitions for which a group has an offset, committed or pending, in order.
func (o *offsets) keys(group string) []offsetKey {
	keys := slices.Collect(maps.Keys(o.open[group]))
	for k := range o.committed.of(group) {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, compareKeys)
	return slices.Compact(keys)
}

// commit replays a commit outside of transactions.
func (o *offsets) commit(k offsetKey, c offset) {
	o.seq++
	c.seq = o.seq
	o.committed.put(k, c)
}

// await replays a commit in the open transaction of a producer.
func (o *offsets) await(k offsetKey, c offset, producerID int64) {
	o.seq++
	c.seq = o.seq
	if o.pending[producerID] == nil {
		o.pending[producerID] = offsetTable{}
	}
	o.countPending(k, producerID, -1)
	o.pending[producerID].put(k, c)
	o.countPending(k, producerID, 1)
	if o.open[k.group] == nil {
		o.open[k.group] = map[offsetKey]map[int64]struct{}{}
	}
	if o.open[k.group][k] == nil {
		o.open[k.group][k] = map[int64]struct{}{}
	}
	o.open[k.group][k][producerID] = struct{}{}
}

// countPending adds the bytes of a producer's pending offset n times, if there is one.
func (o *offsets) countPending(k offsetKey, producerID, n int64) {
	if c, ok := o.pending[producerID].get(k); ok {
		if o.pendingBytes[k.group] += n * (pendingOffsetBytes + offsetBytes(c.metadata)); o.pendingBytes[k.group] == 0 {
			delete(o.pendingBytes, k.group)
		}
	}
}

// unmarkPending notes that the offset of a producer is about to be removed from o.pending.
func (o *offsets) unmarkPending(k offsetKey, producerID int64) {
	o.countPending(k, producerID, -1)
	partitions := o.open[k.group]
	if delete(partitions[k], producerID); len(partitions[k]) == 0 {
		delete(partitions, k)
	}
	if len(partitions) == 0 {
		delete(o.open, k.group)
	}
}

// forget removes an offset, also from open transactions.
func (o *offsets) forget(k offsetKey) {
	o.committed.remove(k)
	for producer := range o.open[k.group][k] {
		o.unmarkPending(k, producer)
		o.pending[producer].remove(k)
	}
}

// isOf reports whether an offset, committed or pending, may belong to the topic with an id. It may
// if the id was not recorded.
func (o *offsets) isOf(k offsetKey, id uuid.UUID) bool {
	is := func(c offset, ok bool) bool { return ok && (c.topicID == uuid.Zero || c.topicID == id) }
	if is(o.get(k)) {
		return true
	}
	for producer := range o.open[k.group][k] {
		if is(o.pending[producer].get(k)) {
			return true
		}
	}
	return false
}

// end ends a transaction: its offsets are committed or dropped.
func (o *offsets) end(producerID int64, commit bool) {
	pending := o.pending[producerID]
	for group := range pending {
		for k, c := range pending.of(group) {
			o.unmarkPending(k, producerID)
			if was, ok := o.get(k); commit && (!ok || c.seq > was.seq) {
				o.committed.put(k, c)
			}
		}
	}
	delete(o.pending, producerID)
}

// replayOffset replays a commit. It makes the group if there is none: a simple group, which only
// has offsets, has no record of its own.
func (m *Machine) replayOffset(k offsetKey, v *records.OffsetCommitValue, txn *runner.Txn) {
	if v == nil {
		m.offsets.forget(k)
		return
	}
	if m.group(k.group) == nil {
		m.active[k.group] = m.newClassicGroup(k.group, v.CommitTimestamp)
	}
	o := offset{
		offset: v.Offset, leaderEpoch: v.LeaderEpoch, metadata: v.Metadata, topicID: v.TopicID,
		commitMs: v.CommitTimestamp, expireMs: v.ExpireTimestamp,
	}
	if txn == nil {
		m.offsets.commit(k, o)
		return
	}
	m.offsets.await(k, o, txn.ProducerID)
	m.fence(txn).Open = true
}

// topicIDHeader is the record header that holds the topic id of a commit in version 3.
const topicIDHeader = "ottla.topic.id"

// restoreTopicID gives a replayed commit the topic id of its header, if it has one.
func restoreTopicID(r *runner.Record) {
	if v, ok := r.Value.(*records.OffsetCommitValue); ok {
		for _, h := range r.Headers {
			if string(h.Key) == topicIDHeader && len(h.Value) == len(v.TopicID) {
				v.TopicID = uuid.UUID(h.Value)
			}
		}
	}
}

// writeOffset writes a commit. txn is the transaction that it is part of, or nil.
//
// Monitors such as Burrow read these records, and their releases from before Kafka 4 cannot decode
// version 4. So a commit has version 3, as in Kafka 3.9, unless another coordinator could miss the
// header with its topic id. As in Kafka, one with its own expiry has version 1.
func (m *Machine) writeOffset(k offsetKey, o offset, txn *runner.Txn) {
	v := records.NewOffsetCommitValue()
	v.Offset, v.LeaderEpoch, v.Metadata, v.TopicID = o.offset, o.leaderEpoch, o.metadata, o.topicID
	v.CommitTimestamp, v.ExpireTimestamp = o.commitMs, o.expireMs
	r := runner.Record{Key: &records.OffsetCommitKey{Group: k.group, Topic: k.topic, Partition: k.partition}, Value: v, Version: 4, Txn: txn}
	switch {
	case o.expireMs >= 0:
		// Version 1 has no field for them, and the log must give the same state.
		r.Version, v.LeaderEpoch, v.TopicID = 1, -1, uuid.Zero
	case m.image.AtLatestLevel():
		r.Version = 3
		r.Headers = append(make([]runner.Header, 0, 2), runner.Header{Key: []byte(topicIDHeader), Value: v.TopicID[:]}) // and the owner's
	}
	m.writeRecord(r)
}

// deleteOffset writes the tombstone of an offset.
func (m *Machine) deleteOffset(k offsetKey) {
	m.tombstone(&records.OffsetCommitKey{Group: k.group, Topic: k.topic, Partition: k.partition})
}

// deleteOffsetsOfTopics deletes all offsets of deleted topics, but not those of a new topic with
// the same name.
func (m *Machine) deleteOffsetsOfTopics(deleted []runner.DeletedTopic) {
	if len(deleted) == 0 {
		return
	}
	ids := make(map[string][]uuid.UUID, len(deleted))
	for _, t := range deleted {
		ids[t.Name] = append(ids[t.Name], t.ID)
	}
	readers := m.readersOf(func(topic string) bool { return ids[topic] != nil })
	m.sweep(0, len(readers), func(i int) {
		m.group(readers[i]) // unpacks it
		for _, k := range m.offsets.keys(readers[i]) {
			if slices.ContainsFunc(ids[k.topic], func(id uuid.UUID) bool { return m.offsets.isOf(k, id) }) {
				m.deleteOffset(k)
			}
		}
	}, nil)
}

// readersOf returns the groups that have an offset, committed or pending, of a topic that matches,
// by id. Packed groups stay packed.
func (m *Machine) readersOf(matches func(topic string) bool) (ids []string) {
	look := func(id string, g groupOffsets) {
		if slices.ContainsFunc(g.topics, func(t topicOffsets) bool { return matches(t.name) }) {
			ids = append(ids, id)
		}
	}
	for id, p := range m.packed {
		look(id, m.decode(id, p).offsets)
	}
	for id, g := range m.offsets.committed {
		look(id, g)
	}
	for _, table := range m.offsets.pending {
		for id, g := range table {
			look(id, g)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func compareKeys(a, b offsetKey) int {
	return cmp.Or(strings.Compare(a.group, b.group), strings.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
}
