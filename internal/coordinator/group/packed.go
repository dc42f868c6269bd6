package group

import (
	"iter"
	"maps"
	"slices"
	"unique"

	"github.com/twmb/franz-go/pkg/kbin"
)

// An application that takes a new group id for each run leaves a group behind each time, which
// stays for offsets.retention.minutes. So a classic or consumer group without members is packed,
// with its offsets, into one string. [Machine.group] unpacks it, and the end of the step packs it
// again. No other code sees the difference.

// A group is packed up to these sizes of its unpacked offsets, without and with their metadata. A
// larger group would gain little, and each commit would have to copy it. Ordinary metadata always
// fits, so it does not multiply the charge by keeping a group unpacked.
const (
	maxPackedOffsetsBytes = 8 << 10
	maxPackedBytes        = 48 << 10
)

// A packedGroup is a [wholeGroup] as a sequence of varints and strings. It exists only in memory.
type packedGroup struct {
	data  string
	owner unique.Handle[string]
}

// A wholeGroup is a group together with its committed offsets.
type wholeGroup struct {
	group
	offsets groupOffsets
	readMs  []int64 // for each topic of offsets, its value in offsets.read; 0 if it has none
}

// group returns a group, or nil. It unpacks a packed one, and its offsets. The result is valid
// until the end of the step.
func (m *Machine) group(id string) group {
	if g := m.active[id]; g != nil {
		return g
	}
	p, ok := m.packed[id]
	if !ok {
		return nil
	}
	delete(m.packed, id)
	idle := m.decode(id, p)
	m.active[id] = idle.group
	if len(idle.offsets.topics) > 0 {
		m.offsets.committed[id] = idle.offsets
	}
	for i, t := range idle.offsets.topics {
		if idle.readMs[i] != 0 {
			m.offsets.read[groupTopic{id, t.name}] = idle.readMs[i]
		}
	}
	of := m.charges.touch(id)
	of.owner, of.group = p.owner.Value(), packedBytes(id, p, idle.offsets)
	return idle.group
}

// touch notes that a group may change in the running step, and returns its charge.
func (m *Machine) touch(id string) *charge {
	m.group(id)
	return m.charges.touch(id)
}

// all yields each group with its committed offsets, by id. A packed group stays packed, so the
// caller must change neither.
func (m *Machine) all() iter.Seq2[string, wholeGroup] {
	return func(yield func(string, wholeGroup) bool) {
		ids := slices.AppendSeq(slices.Collect(maps.Keys(m.active)), maps.Keys(m.packed))
		slices.Sort(ids)
		for _, id := range ids {
			g := wholeGroup{group: m.active[id], offsets: m.offsets.committed[id]}
			if p, ok := m.packed[id]; ok {
				g = m.decode(id, p)
			}
			if g.group != nil && !yield(id, g) {
				return
			}
		}
	}
}

// isPackable reports whether an active group has nothing that an encoded one would lack.
func (m *Machine) isPackable(id string) bool {
	if len(m.offsets.open[id]) > 0 || !m.offsets.committed[id].isSmall() {
		return false
	}
	switch g := m.active[id].(type) {
	case *classicGroup:
		return g.isUnused() && g.protocol == nil && g.leader == nil
	case *consumerGroup:
		return g.isUnused() && len(g.target)+len(g.regexes)+len(g.owner) == 0 && g.matching == nil && !g.old
	}
	return false
}

// isSmall reports whether offsets are few enough to be packed.
func (g groupOffsets) isSmall() bool {
	if g.bytes > maxPackedBytes {
		return false
	}
	var bytes int64
	for _, t := range g.topics {
		bytes += topicBytes(t.name) + int64(len(t.partitions))*offsetBytes("")
	}
	return bytes <= maxPackedOffsetsBytes
}

// pack packs a group for which isPackable holds, and returns the bytes to charge for it.
func (m *Machine) pack(id, owner string) int64 {
	idle := wholeGroup{group: m.active[id], offsets: m.offsets.committed[id]}
	for _, t := range idle.offsets.topics {
		idle.readMs = append(idle.readMs, m.offsets.read[groupTopic{id, t.name}])
		delete(m.offsets.read, groupTopic{id, t.name})
	}
	delete(m.active, id)
	delete(m.offsets.committed, id)
	both := string(idle.appendTo([]byte(id))) // one allocation for the key and the value
	p := packedGroup{both[len(id):], unique.Make(owner)}
	m.packed[both[:len(id)]] = p
	return packedBytes(id, p, idle.offsets)
}

func (idle wholeGroup) appendTo(b []byte) []byte {
	switch g := idle.group.(type) {
	case *classicGroup:
		b = appendNumbers(kbin.AppendBool(b, true), g.stateSince, int64(g.generation))
		b = kbin.AppendCompactNullableString(b, g.protocolType)
	case *consumerGroup:
		b = appendNumbers(kbin.AppendBool(b, false), g.epochMs, int64(g.epoch), g.metadataHash, g.assignmentMs, int64(g.assignmentEpoch))
	}
	// Neighbouring offsets have much in common, so each is written as its difference from the last.
	var last offset
	b = appendNumbers(b, int64(len(idle.offsets.topics)))
	for i, t := range idle.offsets.topics {
		b = appendNumbers(kbin.AppendCompactString(b, t.name), idle.readMs[i], int64(len(t.partitions)))
		for _, s := range t.partitions {
			o := s.unpack()
			b = appendNumbers(b, int64(s.partition), o.offset, int64(o.leaderEpoch), o.commitMs-last.commitMs, o.expireMs-last.expireMs)
			if b = kbin.AppendBool(b, o.metadata != last.metadata); o.metadata != last.metadata {
				b = kbin.AppendCompactString(b, o.metadata)
			}
			if b = kbin.AppendBool(b, o.topicID != last.topicID); o.topicID != last.topicID {
				b = kbin.AppendUuid(b, o.topicID)
			}
			last = o
		}
	}
	return b
}

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = kbin.AppendVarlong(b, n)
	}
	return b
}

// decode is the reverse of appendTo. It does not change the machine. The offsets have the
// sequence number 0, since no transaction that is still open has committed before them.
func (m *Machine) decode(id string, p packedGroup) (idle wholeGroup) {
	r := kbin.Reader{Src: []byte(p.data)}
	if r.Bool() {
		g := m.newClassicGroup(id, r.Varlong())
		g.generation, g.protocolType = int32(r.Varlong()), r.CompactNullableString()
		g.findSubscribed()
		idle.group = g
	} else {
		g := m.newConsumerGroup(id)
		g.epochMs, g.epoch, g.metadataHash = r.Varlong(), int32(r.Varlong()), r.Varlong()
		g.assignmentMs, g.assignmentEpoch = r.Varlong(), int32(r.Varlong())
		idle.group = g
	}
	var commitMs int64
	var details offsetDetails
	idle.offsets.topics = make([]topicOffsets, r.Varlong())
	for i := range idle.offsets.topics {
		t := &idle.offsets.topics[i]
		t.name = r.CompactString()
		idle.readMs = append(idle.readMs, r.Varlong())
		t.partitions = make([]storedOffset, 0, r.Varlong())
		idle.offsets.bytes += topicBytes(t.name)
		for j := range cap(t.partitions) {
			s := storedOffset{partition: int32(r.Varlong()), offset: r.Varlong(), leaderEpoch: int32(r.Varlong())}
			commitMs += r.Varlong()
			details.expireMs += r.Varlong()
			if r.Bool() {
				details.metadata = r.CompactString()
			}
			if r.Bool() {
				details.topicID = r.Uuid()
			}
			s.commitMs, s.offsetDetails = commitMs, t.share(j, details)
			t.partitions = append(t.partitions, s)
			idle.offsets.bytes += t.bytes(j, 1)
		}
	}
	return idle
}
