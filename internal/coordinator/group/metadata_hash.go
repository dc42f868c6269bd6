package group

import (
	"encoding/binary"
	"maps"
	"slices"
	"unicode/utf16"

	"github.com/zeebo/xxh3"

	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
)

// A topicDigest is the digest of a topic as it was at some time.
type topicDigest struct {
	topic *metadata.Topic
	hash  uint64
}

// topicHashMagic is the version of the digest.
const topicHashMagic = 0

// hashTopics returns a digest of the topics that a group subscribes to: names, ids, partitions
// and the racks of their replicas. It is 0 if none exists. If it changes, the partitions are
// assigned anew. It is bit for bit Apache's, so that a group which moves to another broker keeps
// its assignment. Source: KIP-1101; Utils.computeGroupHash and computeTopicHash of Apache's group
// coordinator.
func (m *Machine) hashTopics(sortedNames []string) int64 {
	var b []byte
	for _, name := range sortedNames {
		if t := m.image.TopicByName(name); t != nil {
			b = binary.LittleEndian.AppendUint64(b, m.topicHash(t))
		}
	}
	if b == nil {
		return 0
	}
	return int64(xxh3.Hash(b))
}

// topicHash returns the digest of one topic.
func (m *Machine) topicHash(t *metadata.Topic) uint64 {
	if d := m.digests[t.ID]; d.topic == t {
		return d.hash
	}
	b := []byte{topicHashMagic}
	b = binary.LittleEndian.AppendUint64(b, binary.BigEndian.Uint64(t.ID[:8]))
	b = binary.LittleEndian.AppendUint64(b, binary.BigEndian.Uint64(t.ID[8:]))
	b = appendJavaString(b, utf16.Encode([]rune(t.Name)))
	b = binary.LittleEndian.AppendUint32(b, uint32(t.PartitionCount()))
	for id, p := range t.Partitions() {
		b = binary.LittleEndian.AppendUint32(b, uint32(id))
		var racks [][]uint16
		for _, broker := range p.Replicas {
			if rack, ok := m.racks[broker]; ok {
				racks = append(racks, utf16.Encode([]rune(rack)))
			}
		}
		slices.SortFunc(racks, slices.Compare)
		for _, rack := range racks {
			b = binary.LittleEndian.AppendUint32(b, uint32(len(rack)))
			b = appendJavaString(b, rack)
		}
	}
	d := topicDigest{t, xxh3.Hash(b)}
	m.digests[t.ID] = d
	return d.hash
}

// appendJavaString appends a string as hash4j does, Apache's library for such digests: its UTF-16
// units, then their number.
func appendJavaString(b []byte, s []uint16) []byte {
	for _, c := range s {
		b = binary.LittleEndian.AppendUint16(b, c)
	}
	return binary.LittleEndian.AppendUint32(b, uint32(len(s)))
}

// imageChanged finds the racks of the brokers in a new image, and drops digests that are out of
// date. A topic that changed is a new *metadata.Topic, which topicHash notices.
func (m *Machine) imageChanged(topicsDeleted bool) {
	racks := map[int32]string{}
	for b := range m.image.Brokers() {
		if b.Rack != nil {
			racks[b.ID] = *b.Rack
		}
	}
	if !maps.Equal(racks, m.racks) {
		m.racks = racks
		clear(m.digests)
	}
	if topicsDeleted {
		maps.DeleteFunc(m.digests, func(id uuid.UUID, _ topicDigest) bool { return m.image.Topic(id) == nil })
	}
}
