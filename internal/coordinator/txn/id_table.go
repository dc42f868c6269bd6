package txn

import (
	"encoding/binary"
	"iter"
	"maps"
	"slices"

	"ottla/internal/protocol/records"
)

// An idTable holds the transactional ids of a machine. It packs the idle ones into about 30 bytes
// and their name, because they are nearly all: Flink's sink takes a new id for each subtask at each
// checkpoint, and ids are kept for a week.
//
// An id is either in active or in packed. After settle, active has only those that are not
// [transaction.packable].
type idTable struct {
	active map[string]*transaction
	used   []*transaction // since the last settle
	packed packedMap      // see pack
	owners []ownerSlot
}

// An ownerSlot gives a principal a number, its index. A slot without ids is free.
type ownerSlot struct {
	principal string
	ids       int // that are packed
}

// packable reports whether all of t's state is in the fields that pack encodes.
func (t *transaction) packable() bool { return t.idle() && len(t.last.TransactionPartitions) == 0 }

// peek returns the state of an id, or nil. The caller must not change it.
func (s *idTable) peek(id string) *transaction {
	if t := s.active[id]; t != nil {
		return t
	}
	value, ok := s.packed.get(id)
	if !ok {
		return nil
	}
	t := &transaction{last: new(records.TransactionLogValue)}
	s.unpack(t, id, value)
	return t
}

// use returns the state of an id, or nil. The caller may change it until the next settle.
func (s *idTable) use(id string) *transaction {
	t := s.peek(id)
	if t == nil {
		return nil
	}
	if s.active[id] == nil {
		s.packed.delete(id)
		s.owners[s.slotOf(t.owner)].ids--
	}
	s.add(t)
	return t
}

// add takes an id that is not packed. The caller may change it until the next settle.
func (s *idTable) add(t *transaction) {
	s.active[t.id] = t
	s.used = append(s.used, t)
}

// remove deletes an id, for which use was called since the last settle.
func (s *idTable) remove(id string) { delete(s.active, id) }

// settle packs the ids that were used and are idle now.
func (s *idTable) settle() {
	for _, t := range s.used {
		if s.active[t.id] == t && t.packable() {
			delete(s.active, t.id)
			s.pack(t)
		}
	}
	clear(s.used)
	s.used = s.used[:0]
}

// sortedActive returns the ids that are not packed, by name.
func (s *idTable) sortedActive() []*transaction {
	out := make([]*transaction, 0, len(s.active))
	for _, id := range slices.Sorted(maps.Keys(s.active)) {
		out = append(out, s.active[id])
	}
	return out
}

// all yields the active ids and then the packed ones, each by name. The caller must change neither
// them nor the table meanwhile, and may keep only their strings.
func (s *idTable) all() iter.Seq[*transaction] {
	return func(yield func(*transaction) bool) {
		for _, t := range s.sortedActive() {
			if !yield(t) {
				return
			}
		}
		t := &transaction{last: new(records.TransactionLogValue)}
		for id, value := range s.packed.all() {
			if s.unpack(t, id, value); !yield(t) {
				return
			}
		}
	}
}

// slotOf returns the index of a principal in owners, and assigns one if it has none.
func (s *idTable) slotOf(principal string) int {
	i := slices.IndexFunc(s.owners, func(o ownerSlot) bool { return o.principal == principal })
	if i >= 0 {
		return i
	}
	if i = slices.IndexFunc(s.owners, func(o ownerSlot) bool { return o.ids == 0 }); i < 0 {
		i, s.owners = len(s.owners), append(s.owners, ownerSlot{})
	}
	s.owners[i].principal = principal
	return i
}

// pack stores an id as varints. A field that is usually near another is stored as the difference.
func (s *idTable) pack(t *transaction) {
	v, slot := t.last, s.slotOf(t.owner)
	s.owners[slot].ids++
	value := make([]byte, 0, 64)
	for _, n := range [...]int64{
		int64(slot), int64(t.lastEpoch),
		v.ProducerID, v.PreviousProducerID - v.ProducerID, v.NextProducerID,
		int64(v.ProducerEpoch), int64(v.NextProducerEpoch),
		int64(v.TransactionTimeoutMs), int64(v.TransactionStatus), int64(v.ClientTransactionVersion),
		v.TransactionStartTimestampMs, v.TransactionLastUpdateTimestampMs - v.TransactionStartTimestampMs,
	} {
		value = binary.AppendVarint(value, n)
	}
	if v.TransactionPartitions == nil { // the log tells null from empty
		value = append(value, 0)
	}
	s.packed.set(t.id, string(value))
}

// unpack is the inverse of pack. It overwrites *t.last.
func (s *idTable) unpack(t *transaction, id, value string) {
	v, rest := t.last, []byte(value)
	next := func() int64 {
		n, width := binary.Varint(rest)
		rest = rest[width:]
		return n
	}
	t.id, t.owner, t.lastEpoch = id, s.owners[next()].principal, int16(next())
	v.ProducerID = next()
	v.PreviousProducerID, v.NextProducerID = v.ProducerID+next(), next()
	v.ProducerEpoch, v.NextProducerEpoch = int16(next()), int16(next())
	v.TransactionTimeoutMs, v.TransactionStatus, v.ClientTransactionVersion = int32(next()), int8(next()), int16(next())
	v.TransactionStartTimestampMs = next()
	v.TransactionLastUpdateTimestampMs = v.TransactionStartTimestampMs + next()
	v.TransactionPartitions = []records.PartitionsSchema{}
	if len(rest) > 0 {
		v.TransactionPartitions = nil
	}
}
