package state

import (
	"maps"
	"slices"
)

// Confluent's registry removes softly deleted versions with a CLEAR_SUBJECT record, and leaves
// their own records in the topic. Once compaction has replaced that record or their DELETE_SUBJECT
// by a later one, they would come back, and take their ids from the schemas that were imported
// since. So the leader writes their tombstones.

// maxClearedPerWrite keeps a batch of such tombstones below the default of max.message.bytes.
const maxClearedPerWrite = 500

// clear applies a CLEAR_SUBJECT record.
func (s *State) clear(scope string) {
	for _, v := range s.versionsInScope(scope) {
		if v.Deleted {
			s.remove(v.key())
			s.cleared[v.key()] = true
		}
	}
	for k, r := range s.ignored {
		if r.Deleted && s.get(k) == nil && inScope(k.subject, scope) {
			delete(s.ignored, k)
			s.cleared[k] = true
		}
	}
}

// clearedTombstones returns the tombstones of some cleared versions, or of all if they are few.
func (s *State) clearedTombstones() (records []Record) {
	keys := slices.SortedFunc(maps.Keys(s.cleared), compareKeys)
	for _, k := range keys[:min(len(keys), maxClearedPerWrite)] {
		records = append(records, s.tombstones(keyOfVersion(k))...)
	}
	return records
}
