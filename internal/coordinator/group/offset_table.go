package group

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"ottla/internal/base/uuid"
)

// An offsetTable holds offsets by group. They are most of a coordinator's memory, so those of a
// group are in sorted slices, which take a quarter of what maps would. No slice is empty.
type offsetTable map[string]groupOffsets

type groupOffsets struct {
	topics []topicOffsets // by name
	bytes  int64          // see footprint.go
}

type topicOffsets struct {
	name       string
	partitions []storedOffset // by partition
}

// A storedOffset is an offset in 40 bytes.
type storedOffset struct {
	partition, leaderEpoch int32
	offset, commitMs       int64
	seq                    uint64
	*offsetDetails
}

// offsetDetails are usually the same for neighbouring partitions, which then share them. They never
// change.
type offsetDetails struct {
	metadata string
	topicID  uuid.UUID
	expireMs int64
}

func (s storedOffset) unpack() offset {
	return offset{s.offset, s.leaderEpoch, s.metadata, s.topicID, s.commitMs, s.expireMs, s.seq}
}

func (g groupOffsets) find(topic string) (int, bool) {
	return slices.BinarySearchFunc(g.topics, topic, func(t topicOffsets, name string) int { return strings.Compare(t.name, name) })
}

// topic returns the offsets of a topic. It may have none.
func (g groupOffsets) topic(name string) topicOffsets {
	if i, ok := g.find(name); ok {
		return g.topics[i]
	}
	return topicOffsets{}
}

func (t topicOffsets) find(partition int32) (int, bool) {
	if i := int(partition); 0 <= i && i < len(t.partitions) && t.partitions[i].partition == partition {
		return i, true // most groups read all partitions
	}
	return slices.BinarySearchFunc(t.partitions, partition, func(s storedOffset, p int32) int { return cmp.Compare(s.partition, p) })
}

// share returns details that equal d: those at index i or next to it if possible.
func (t topicOffsets) share(i int, d offsetDetails) *offsetDetails {
	for _, near := range t.partitions[max(i-1, 0):min(i+2, len(t.partitions))] {
		if *near.offsetDetails == d {
			return near.offsetDetails
		}
	}
	return new(d)
}

// bytes returns the charge for up to n offsets from index i on. Metadata that an offset shares with
// the one before counts only with its reserve, unless it is long.
func (t topicOffsets) bytes(i, n int) (sum int64) {
	for end := min(i+n, len(t.partitions)); i < end; i++ {
		bytes := offsetBytes(t.partitions[i].metadata)
		if i > 0 && t.partitions[i].offsetDetails == t.partitions[i-1].offsetDetails && bytes <= ordinaryOffsetBytes {
			bytes = offsetBytes("") + reserveBytes(t.partitions[i].metadata)
		}
		sum += bytes
	}
	return sum
}

func (table offsetTable) get(k offsetKey) (offset, bool) {
	t := table[k.group].topic(k.topic)
	if i, ok := t.find(k.partition); ok {
		return t.partitions[i].unpack(), true
	}
	return offset{}, false
}

func (table offsetTable) put(k offsetKey, o offset) {
	g := table[k.group]
	before := g.bytes
	i, ok := g.find(k.topic)
	if !ok {
		g.topics = insertTight(g.topics, i, topicOffsets{name: k.topic})
		g.bytes += topicBytes(k.topic)
	}
	t := &g.topics[i]
	j, ok := t.find(k.partition)
	s := storedOffset{k.partition, o.leaderEpoch, o.offset, o.commitMs, o.seq, t.share(j, offsetDetails{o.metadata, o.topicID, o.expireMs})}
	if ok {
		g.bytes -= t.bytes(j, 2)
		t.partitions[j] = s
	} else {
		g.bytes -= t.bytes(j, 1)
		t.partitions = insertTight(t.partitions, j, s)
	}
	if g.bytes += t.bytes(j, 2); g.bytes != before {
		table[k.group] = g
	}
}

func (table offsetTable) remove(k offsetKey) {
	g := table[k.group]
	i, ok := g.find(k.topic)
	if !ok {
		return
	}
	t := &g.topics[i]
	j, ok := t.find(k.partition)
	if !ok {
		return
	}
	g.bytes -= t.bytes(j, 2)
	t.partitions = deleteTight(t.partitions, j)
	if g.bytes += t.bytes(j, 1); len(t.partitions) == 0 {
		g.topics = deleteTight(g.topics, i)
		g.bytes -= topicBytes(k.topic)
	}
	if table[k.group] = g; len(g.topics) == 0 {
		delete(table, k.group)
	}
}

// of yields the offsets of a group in order. The table must not change meanwhile.
func (table offsetTable) of(group string) iter.Seq2[offsetKey, offset] {
	return func(yield func(offsetKey, offset) bool) {
		for _, t := range table[group].topics {
			for _, s := range t.partitions {
				if !yield(offsetKey{group, t.name, s.partition}, s.unpack()) {
					return
				}
			}
		}
	}
}

// insertTight is slices.Insert, but grows a full slice by an eighth instead of doubling it.
func insertTight[T any](s []T, i int, v T) []T {
	if len(s) == cap(s) {
		s = append(slices.Grow([]T(nil), len(s)+len(s)/8+1), s...)
	}
	return slices.Insert(s, i, v)
}

// deleteTight deletes an element, and frees the spare memory whenever the length has halved. To
// delete all elements in order, as the deletion of a group does, takes linear time.
func deleteTight[T any](s []T, i int) []T {
	if i == 0 {
		clear(s[:1])
		s = s[1:]
	} else {
		s = slices.Delete(s, i, i+1)
	}
	if n := len(s); n&(n-1) == 0 {
		return slices.Clone(s)
	}
	return s
}
