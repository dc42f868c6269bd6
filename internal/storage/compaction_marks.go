package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/invariant"
	"ottla/internal/record"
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

// CompactionState is how far a log is compacted, and its compactionMarksFile. It keeps compaction
// from removing what a follower needs without the follower finding out. The append lock orders the
// changes of the marks, which are on the disk before the segments change.
type CompactionState struct {
	compactedTo atomic.Int64 // see CompactedTo

	mu     sync.Mutex // guards the next three
	marks  CompactionMarks
	leases map[int32]followerLease // by broker id
	// purging is the offset below which the segment swap in progress removes tombstones or markers;
	// 0 if there is none.
	purging int64

	dir         *partitionDir
	extent      extent
	truncations *atomic.Int64 // see segmentSet
}

// unlock releases the append lock.
func (c *CompactionState) unlock() {
	if invariant.Enabled() {
		c.checkInvariants()
	}
	c.dir.unlock()
}

// CompactedTo returns the offset below which each key has only its last record left.
func (c *CompactionState) CompactedTo() int64 { return c.compactedTo.Load() }

// redoFrom makes the next compaction look at the keys from offset on again.
func (c *CompactionState) redoFrom(offset int64) {
	c.compactedTo.Store(min(c.compactedTo.Load(), offset))
}

type followerLease struct {
	id       CopyLease
	offset   int64     // of the follower's last fetch
	advanced time.Time // when that last changed
}

// Marks returns how far compaction has changed the log. Truncation does not lower them.
func (c *CompactionState) Marks() CompactionMarks {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.marks
}

// RenewCopyLease notes that a follower fetches from offset, and returns its lease. The lease covers
// a read if calls before and after it return the same one. It is 0 for the moment in which
// compaction removes tombstones or markers at or after offset.
func (c *CompactionState) RenewCopyLease(follower int32, offset int64) CopyLease {
	c.mu.Lock()
	defer c.mu.Unlock()
	if offset < c.purging {
		delete(c.leases, follower)
		return 0
	}
	lease, ok := c.leases[follower]
	switch {
	case !ok || offset < lease.offset:
		lease.id = CopyLease(rand.Uint64() | 1) // no other leader or process gives out the same
	case offset == lease.offset:
		return lease.id
	}
	if c.leases == nil {
		c.leases = map[int32]followerLease{}
	}
	c.leases[follower] = followerLease{id: lease.id, offset: offset, advanced: time.Now()}
	return lease.id
}

// heldFrom returns the first offset whose tombstone or marker a follower that makes progress has
// yet to fetch, math.MaxInt64 if there is no such follower.
func (c *CompactionState) heldFrom() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.heldFromLocked()
}

func (c *CompactionState) heldFromLocked() int64 {
	offset := int64(math.MaxInt64)
	for _, lease := range c.leases {
		if time.Since(lease.advanced) < copyLeaseTimeout {
			offset = min(offset, lease.offset)
		}
	}
	return offset
}

// beginPurge ends the leases that the removal of tombstones and markers below offset breaks. It
// returns false if one of them has not timed out.
func (c *CompactionState) beginPurge(offset int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.heldFromLocked() < offset {
		return false
	}
	maps.DeleteFunc(c.leases, func(_ int32, lease followerLease) bool { return lease.offset < offset })
	c.purging = offset
	return true
}

func (c *CompactionState) endPurge() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.purging = 0
}

// announceSwap raises the marks to m before compaction replaces segment first and those after it.
// It returns errChanged if the log was truncated since it had so many truncations, or if a
// follower has begun to copy what would be removed. The caller calls endPurge after the swap, also
// after an error.
func (c *CompactionState) announceSwap(first *segment.Segment, truncations int64, m CompactionMarks) error {
	if err := c.dir.lock(); err != nil {
		return err
	}
	defer c.unlock()
	if c.truncations.Load() != truncations || !slices.Contains(c.extent.list(), first) || !c.beginPurge(m.Purged) {
		return errChanged
	}
	return c.save(c.Marks().union(m))
}

// InheritMarks takes over a leader's marks, before a follower appends what that leader
// has compacted. A log without local records drops its own. Errors are those of the disk.
func (c *CompactionState) InheritMarks(leader CompactionMarks) error {
	if err := c.dir.lock(); err != nil {
		return err
	}
	defer c.unlock()
	m, end := c.Marks(), c.extent.endOffset()
	if m.Compacted > end && max(c.extent.startOffset(), c.extent.firstSegment()) == end {
		m = CompactionMarks{}
	}
	if leader.Compacted > end {
		m = m.union(leader)
	}
	c.mu.Lock()
	c.leases = nil // of an earlier leadership
	c.mu.Unlock()
	return c.save(m)
}

// NoteForeign raises both marks to the log end. A follower calls it after it has appended
// batches with gaps from a leader that reports no marks. Errors are those of the disk.
func (c *CompactionState) NoteForeign() error {
	if err := c.dir.lock(); err != nil {
		return err
	}
	defer c.unlock()
	return c.save(c.Marks().union(CompactionMarks{Purged: c.extent.endOffset()}))
}

// NoteSource raises the mark Compacted before a mirror appends batches with gaps, unless
// it covers them. The source's records below its high watermark sourceEnd may have replaced the
// missing ones. Errors are those of the disk.
func (c *CompactionState) NoteSource(sourceEnd, batchesEnd int64) error {
	if err := c.dir.lock(); err != nil {
		return err
	}
	defer c.unlock()
	m := c.Marks()
	if m.Compacted >= batchesEnd {
		return nil
	}
	return c.save(m.union(CompactionMarks{Compacted: max(sourceEnd, batchesEnd)}))
}

// LimitMarks lowers the marks to the log end. A new leader calls it: the records that it
// lacks are lost, and others get their offsets. So does a follower that has all committed records.
// Errors are those of a failed disk.
func (c *CompactionState) LimitMarks() error { return c.LimitMarksTo(math.MaxInt64) }

// LimitMarksTo is LimitMarks for a log that is about to be truncated to offset, if it is longer.
func (c *CompactionState) LimitMarksTo(offset int64) error {
	if err := c.dir.lock(); err != nil {
		return err
	}
	defer c.unlock()
	m, end := c.Marks(), min(c.extent.endOffset(), offset)
	if m.Compacted <= end {
		return nil
	}
	m = CompactionMarks{Compacted: end, Purged: min(m.Purged, end)}
	// A full disk must not keep a leader from serving. Marks that are too high cost at most a copy.
	if err := c.save(m); err != nil && !segment.Exhausted(err) {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.marks, c.leases = m, nil
	return nil
}

// save replaces the marks, first on the disk. The append lock is held.
func (c *CompactionState) save(m CompactionMarks) error {
	if m == c.Marks() {
		return nil
	}
	b := binary.BigEndian.AppendUint64(nil, uint64(m.Compacted))
	b = binary.BigEndian.AppendUint64(b, uint64(m.Purged))
	if err := writeChecksummed(c.dir.fs, filepath.Join(c.dir.path, compactionMarksFile), b); err != nil {
		return c.dir.health.judge(fmt.Errorf("write compaction marks of %s: %w", c.dir.tp, err))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.marks = m
	return nil
}

// load reads the marks of a log that has just been recovered. cleanedTo is the log's
// entry in the cleaner's checkpoint. Where the file cannot tell, the marks are the highest
// possible: that may cost a follower a new copy, but never a tombstone.
func (c *CompactionState) load(cleanedTo int64) {
	end := c.extent.endOffset()
	m, err := c.read()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.dir.logger.Warn("the compaction marks cannot be read; followers that are out of sync will copy the whole log again", "file", compactionMarksFile, "error", err.Error())
		m = CompactionMarks{Compacted: end, Purged: end}
	}
	if cleanedTo > end { // the records that get those offsets again are not compacted
		c.redoFrom(0)
	}
	cleanedTo = min(cleanedTo, end)
	if cleanedTo > m.Compacted { // by Apache Kafka or an older ottla, or the file is lost
		m = CompactionMarks{Compacted: cleanedTo, Purged: cleanedTo}
	}
	c.marks = m
}

// read returns what the compactionMarksFile says; zero marks with an error.
func (c *CompactionState) read() (CompactionMarks, error) {
	b, err := readChecksummed(c.dir.fs, filepath.Join(c.dir.path, compactionMarksFile))
	if err != nil {
		return CompactionMarks{}, err
	}
	if len(b) != compactionMarksSize {
		return CompactionMarks{}, fmt.Errorf("it has %d bytes of content, not %d", len(b), compactionMarksSize)
	}
	return CompactionMarks{Compacted: int64(binary.BigEndian.Uint64(b)), Purged: int64(binary.BigEndian.Uint64(b[8:]))}, nil
}

// AdmitRepair decides whether batches, which a replica with the marks source has from offset from
// on, may replace corrupt records. It is for the source of [Log.RepairSegment], during which no
// compaction runs.
//
// It returns ErrCompactedApart in three cases. The source may have removed a tombstone or a marker
// that this log still needs. This log may have removed the tombstone of a value that would return.
// Or it may have forgotten that a transaction was aborted whose records would return.
func (c *CompactionState) AdmitRepair(from int64, source CompactionMarks, batches []byte) error {
	if err := c.dir.lock(); err != nil {
		return err
	}
	defer c.unlock()
	own, segments := c.Marks(), c.extent.list()
	rewritten := own.Compacted > segments[max(0, segmentAt(segments, from))].Base
	switch {
	case source.Purged > from || own.Purged > from || rewritten && hasTransactional(batches):
		return ErrCompactedApart
	case source.Compacted <= from:
		return nil
	case source.Compacted > c.extent.endOffset(): // the records that replaced the missing ones are yet to come
		return errNotYet
	}
	return c.save(own.union(CompactionMarks{Compacted: source.Compacted}))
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
	marks, _ := r.l.compaction.read() // without them the gap counts as a loss, and is repaired
	return offset < marks.Compacted
}
