package state

import (
	"maps"
	"slices"
)

// Two registries that write at the same moment can give one id to two schemas. The second record is
// ignored, but stays in the topic. It would take the id at the next replay if the first were no
// longer in front of it:
//
//   - Compaction removes the first if both have the same key.
//   - A deletion removes the first, or writes it again behind the second.
//
// So the leader deletes an ignored record in these two cases. In no other, since a registry that is
// taken over may have served it, as the same schema in another layout.
//
// If the other registry removes the first, the second may be all that its clients have left. It
// takes the id then, as it does in the compacted topic. If the other registry writes the first
// again, the leader moves the second behind it.

// An ignoredRecord is the last record of its key, and has not become a version.
type ignoredRecord struct {
	*Version
	rank    int  // the earlier record has the lower one
	exposed bool // a version with its id was removed or written again since
}

func (s *State) ignore(v *Version) {
	s.ignoredSoFar++
	s.ignored[v.key()] = &ignoredRecord{Version: v, rank: s.ignoredSoFar}
}

// admitIgnored makes versions of the ignored records whose id has become free, in their order.
func (s *State) admitIgnored() {
	for s.freed { // a version that is replaced frees its own id
		s.freed = false
		for _, r := range slices.SortedFunc(maps.Values(s.ignored), func(a, b *ignoredRecord) int { return a.rank - b.rank }) {
			if !s.isIDTaken(r.Version) {
				s.put(r.Version)
			}
		}
	}
}

// expose notes that the record of a version no longer stands in front of the ignored ones.
func (s *State) expose(gone *Version) {
	for _, r := range s.ignored {
		if r.ID == gone.ID && contextOf(r.Subject) == contextOf(gone.Subject) {
			r.exposed, s.freed = true, true
		}
	}
}

// exposed returns the records that move some exposed ones to the end, or all if they are few. The
// tombstone is for a topic whose compaction has ended just before it: the exposed record has taken
// the id there, and gives it back.
func (s *State) exposed() (records []Record) {
	size := 0
	for _, k := range slices.SortedFunc(maps.Keys(s.ignored), compareKeys) {
		if r := s.ignored[k]; r.exposed && s.get(k) == nil {
			again := versionRecord(r.Version)
			if size += len(again.Value); len(records) > 0 && size > maxExposedBytes {
				break
			}
			records = append(append(records, s.tombstones(keyOfVersion(k))...), again)
		}
	}
	return records
}

// maxExposedBytes keeps a batch of such records below the default of max.message.bytes.
const maxExposedBytes = 256 << 10

// shadowed returns the versions whose key has a later, ignored record.
func (s *State) shadowed() (keys []versionKey) {
	for k := range s.ignored {
		if s.get(k) != nil {
			keys = append(keys, k)
		}
	}
	return keys
}

// supersedeIgnored returns the records that must precede a write, so that no ignored record takes
// effect after compaction. They change nothing that clients see, except the time of a version.
func (s *State) supersedeIgnored(write []Record) (records []Record) {
	if len(s.ignored) == 0 || len(write) == 0 {
		return nil
	}
	keys := s.shadowed()
	for _, r := range write {
		if k, _, err := decodeKey(r.Key); err == nil && k.Type == schemaKey {
			keys = append(keys, versionKey{k.Subject, k.Version})
		}
	}
	type contextID struct {
		context string
		id      int32
	}
	written, moved := map[versionKey]bool{}, map[contextID]bool{}
	for _, k := range keys {
		written[k] = true
		if v := s.get(k); v != nil {
			moved[contextID{contextOf(k.subject), v.ID}] = true
		}
	}
	for _, k := range slices.SortedFunc(maps.Keys(s.ignored), compareKeys) {
		if !written[k] && !moved[contextID{contextOf(k.subject), s.ignored[k].ID}] {
			continue
		}
		records = append(records, s.tombstones(keyOfVersion(k))...)
		if v := s.get(k); v != nil {
			records = append(records, versionRecord(v))
		}
	}
	return records
}
