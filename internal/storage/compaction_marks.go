package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"ottla/internal/storage/segment"
)

// CompactionMarks say how far compaction has changed a log. It may have run on this replica, or on
// a leader from which this one copied the result. Always Purged ≤ Compacted.
type CompactionMarks struct {
	// Compacted is the offset below which records may have replaced earlier ones. A log that ends
	// below it lacks the last values of some keys.
	Compacted int64
	// Purged is the offset below which tombstones, transaction markers and leader epochs may have
	// been removed. A follower whose log ends below it cannot learn what was deleted, committed or
	// aborted, or where its log diverges.
	Purged int64
}

func (m CompactionMarks) union(o CompactionMarks) CompactionMarks {
	return CompactionMarks{Compacted: max(m.Compacted, o.Compacted, o.Purged), Purged: max(m.Purged, o.Purged)}
}

// compactionMarksFile is a checksummed file in a partition's directory that has its
// CompactionMarks. See docs/reference/format/compaction.md.
const (
	compactionMarksFile = "ottla-compaction"
	compactionMarksSize = 16
)

// A CopyLease is a leader's promise to one follower. For as long as the follower is given the same
// lease, no tombstone or marker has been removed that it had yet to fetch. 0 is no lease.
type CopyLease uint64

// copyLeaseTimeout is how long tombstones and markers are kept for a follower that makes no
// progress.
const copyLeaseTimeout = 5 * time.Minute

// A compactionGuard keeps compaction from removing what a follower needs without the follower
// finding out. The log's append lock serialises changes of the marks, which are on the disk before
// the segments change.
type compactionGuard struct {
	mu     sync.Mutex
	marks  CompactionMarks
	leases map[int32]followerLease // by broker id
	// purging is the offset below which the segment swap in progress removes tombstones or markers;
	// 0 if there is none.
	purging int64
}

type followerLease struct {
	id       CopyLease
	offset   int64     // of the follower's last fetch
	advanced time.Time // when that last changed
}

// CompactionMarks returns how far compaction has changed the log. Truncation does not lower them.
func (l *Log) CompactionMarks() CompactionMarks {
	l.guard.mu.Lock()
	defer l.guard.mu.Unlock()
	return l.guard.marks
}

// RenewCopyLease notes that a follower fetches from offset, and returns its lease. The lease covers
// a read if calls before and after it return the same one. It is 0 for the moment in which
// compaction removes tombstones or markers at or after offset.
func (l *Log) RenewCopyLease(follower int32, offset int64) CopyLease {
	g := &l.guard
	g.mu.Lock()
	defer g.mu.Unlock()
	if offset < g.purging {
		delete(g.leases, follower)
		return 0
	}
	lease, ok := g.leases[follower]
	switch {
	case !ok || offset < lease.offset:
		lease.id = CopyLease(rand.Uint64() | 1) // no other leader or process gives out the same
	case offset == lease.offset:
		return lease.id
	}
	if g.leases == nil {
		g.leases = map[int32]followerLease{}
	}
	g.leases[follower] = followerLease{id: lease.id, offset: offset, advanced: time.Now()}
	return lease.id
}

// heldFrom returns the first offset whose tombstone or marker a follower that makes progress has
// yet to fetch, math.MaxInt64 if there is no such follower.
func (g *compactionGuard) heldFrom() int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.heldFromLocked()
}

func (g *compactionGuard) heldFromLocked() int64 {
	offset := int64(math.MaxInt64)
	for _, lease := range g.leases {
		if time.Since(lease.advanced) < copyLeaseTimeout {
			offset = min(offset, lease.offset)
		}
	}
	return offset
}

// beginPurge ends the leases that the removal of tombstones and markers below offset breaks. It
// returns false if one of them has not timed out.
func (g *compactionGuard) beginPurge(offset int64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.heldFromLocked() < offset {
		return false
	}
	for follower, lease := range g.leases {
		if lease.offset < offset {
			delete(g.leases, follower)
		}
	}
	g.purging = offset
	return true
}

func (g *compactionGuard) endPurge() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.purging = 0
}

// announceSwap raises the marks to m before compaction replaces segment first and those after it.
// It returns errChanged if the log was truncated since l.cuts was cuts, or if a follower has begun
// to copy what would be removed. The caller calls endPurge after the swap, also after an error.
func (l *Log) announceSwap(first *segment.Segment, cuts int64, m CompactionMarks) error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	if l.cuts.Load() != cuts || !slices.Contains(*l.segments.Load(), first) || !l.guard.beginPurge(m.Purged) {
		return errChanged
	}
	return l.saveCompactionMarks(l.CompactionMarks().union(m))
}

// InheritCompactionMarks takes over a leader's marks, before a follower appends what that leader
// has compacted. A log without local records drops its own. Errors are those of the disk.
func (l *Log) InheritCompactionMarks(leader CompactionMarks) error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	m, end := l.CompactionMarks(), l.End().Offset
	if m.Compacted > end && l.LocalStart() == end {
		m = CompactionMarks{}
	}
	if leader.Compacted > end {
		m = m.union(leader)
	}
	l.guard.mu.Lock()
	l.guard.leases = nil // of an earlier leadership
	l.guard.mu.Unlock()
	return l.saveCompactionMarks(m)
}

// NoteForeignCompaction raises both marks to the log end. A follower calls it after it has appended
// batches with gaps from a leader that reports no marks. Errors are those of the disk.
func (l *Log) NoteForeignCompaction() error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	return l.saveCompactionMarks(l.CompactionMarks().union(CompactionMarks{Purged: l.End().Offset}))
}

// NoteSourceCompaction raises the mark Compacted before a mirror appends batches with gaps, unless
// it covers them. The source's records below its high watermark sourceEnd may have replaced the
// missing ones. Errors are those of the disk.
func (l *Log) NoteSourceCompaction(sourceEnd, batchesEnd int64) error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	m := l.CompactionMarks()
	if m.Compacted >= batchesEnd {
		return nil
	}
	return l.saveCompactionMarks(m.union(CompactionMarks{Compacted: max(sourceEnd, batchesEnd)}))
}

// LimitCompactionMarks lowers the marks to the log end. A new leader calls it: the records that it
// lacks are lost, and others get their offsets. So does a follower that has all committed records.
// Errors are those of a failed disk.
func (l *Log) LimitCompactionMarks() error { return l.LimitCompactionMarksTo(math.MaxInt64) }

// LimitCompactionMarksTo is LimitCompactionMarks for a log that is about to be truncated to offset,
// if it is longer.
func (l *Log) LimitCompactionMarksTo(offset int64) error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	m, end := l.CompactionMarks(), min(l.End().Offset, offset)
	if m.Compacted <= end {
		return nil
	}
	m = CompactionMarks{Compacted: end, Purged: min(m.Purged, end)}
	// A full disk must not keep a leader from serving. Marks that are too high cost at most a copy.
	if err := l.saveCompactionMarks(m); err != nil && !segment.Exhausted(err) {
		return err
	}
	l.guard.mu.Lock()
	defer l.guard.mu.Unlock()
	l.guard.marks, l.guard.leases = m, nil
	return nil
}

// saveCompactionMarks replaces the marks, first on the disk. The append lock is held.
func (l *Log) saveCompactionMarks(m CompactionMarks) error {
	if m == l.CompactionMarks() {
		return nil
	}
	b := binary.BigEndian.AppendUint64(nil, uint64(m.Compacted))
	b = binary.BigEndian.AppendUint64(b, uint64(m.Purged))
	if err := writeChecksummed(l.fs, filepath.Join(l.path, compactionMarksFile), b); err != nil {
		return l.health.judge(fmt.Errorf("write compaction marks of %s: %w", l.tp, err))
	}
	l.guard.mu.Lock()
	defer l.guard.mu.Unlock()
	l.guard.marks = m
	return nil
}

// loadCompactionMarks reads the marks of a log that has just been recovered. cleanedTo is the log's
// entry in the cleaner's checkpoint. Where the file cannot tell, the marks are the highest
// possible: that may cost a follower a new copy, but never a tombstone.
func (l *Log) loadCompactionMarks(cleanedTo int64) {
	end := l.End().Offset
	m, err := l.readCompactionMarks()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.logger.Warn("the compaction marks cannot be read; followers that are out of sync will copy the whole log again", "file", compactionMarksFile, "error", err.Error())
		m = CompactionMarks{Compacted: end, Purged: end}
	}
	if cleanedTo = min(cleanedTo, end); cleanedTo > m.Compacted { // by Apache Kafka or an older ottla, or the file is lost
		m = CompactionMarks{Compacted: cleanedTo, Purged: cleanedTo}
	}
	l.guard.marks = m
}

// readCompactionMarks returns what the compactionMarksFile says; zero marks with an error.
func (l *Log) readCompactionMarks() (CompactionMarks, error) {
	b, err := readChecksummed(l.fs, filepath.Join(l.path, compactionMarksFile))
	if err != nil {
		return CompactionMarks{}, err
	}
	if len(b) != compactionMarksSize {
		return CompactionMarks{}, fmt.Errorf("it has %d bytes of content, not %d", len(b), compactionMarksSize)
	}
	return CompactionMarks{Compacted: int64(binary.BigEndian.Uint64(b)), Purged: int64(binary.BigEndian.Uint64(b[8:]))}, nil
}

// mayBeCompacted reports whether compaction may have left the gap from offset to the segment at
// next. The marks are on the disk before compaction removes anything. The settings do not tell:
// after a power loss a log is opened before the node knows them again, and cleanup.policy may have
// changed. They count only where another broker may have compacted, which keeps no marks. It has
// not if ottla wrote the log last and had yet to seal the segment before the gap. Such a segment
// is in no segment list and may have no index, so nothing else would show its loss.
func (r *recovery) mayBeCompacted(offset, next int64) bool {
	if r.l.Config().CleanupCompact && (next < r.point || r.epochsTrust <= unverified) {
		return true
	}
	marks, _ := r.l.readCompactionMarks() // without them the gap counts as a loss, and is repaired
	return offset < marks.Compacted
}
