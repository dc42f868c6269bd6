package storage

import (
	"errors"

	"ottla/internal/record"
)

// ErrCompactedApart says that another replica's records cannot fill a corrupt range, because
// compaction has not removed the same from both logs. Only a new copy of the log repairs it.
var ErrCompactedApart = errors.New("compaction has removed different tombstones or transactions on the two replicas")

// AdmitRepair decides whether batches, which a replica with the marks source has from offset from
// on, may replace corrupt records. It is for the fetch of [Log.Mend], during which no compaction
// runs.
//
// It returns ErrCompactedApart in three cases. The source may have removed a tombstone or a marker
// that this log still needs. This log may have removed the tombstone of a value that would return.
// Or it may have forgotten that a transaction was aborted whose records would return.
func (l *Log) AdmitRepair(from int64, source CompactionMarks, batches []byte) error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	own, segments := l.CompactionMarks(), *l.segments.Load()
	rewritten := own.Compacted > segments[max(0, segmentAt(segments, from))].Base
	switch {
	case source.Purged > from || own.Purged > from || rewritten && hasTransactional(batches):
		return ErrCompactedApart
	case source.Compacted <= from:
		return nil
	case source.Compacted > l.End().Offset: // the records that replaced the missing ones are yet to come
		return errNotYet
	}
	return l.saveCompactionMarks(own.union(CompactionMarks{Compacted: source.Compacted}))
}

// hasTransactional reports whether whole batches include records of a transaction.
func hasTransactional(batches []byte) bool {
	for len(batches) > 0 {
		h, err := record.ParseHeader(batches)
		if err != nil || h.Attributes.Transactional() && !h.Attributes.Control() && h.Count > 0 {
			return true
		}
		batches = batches[min(h.Size(), len(batches)):]
	}
	return false
}
