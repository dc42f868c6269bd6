package storage

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/seqlock"
	"ottla/internal/record"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/segment"
)

// A segmentSet is the segments of a log, and the position at which they end. Readers take no lock:
// each change publishes a new slice. A segment leaves the set before its files are renamed, and
// readers that have pinned it continue.
type segmentSet struct {
	// The segments by base offset, never empty. The sealed ones come first, and the last takes the
	// appends.
	atomic.Pointer[[]*segment.Segment]
	mu  sync.Mutex            // orders a roll with a seal, which hold different locks of the log
	end seqlock.Value[logEnd] // of what was written
	// truncations counts the truncations before the active segment. A rewrite that began before one
	// is void.
	truncations atomic.Int64
	// When the active segment was begun, and by how much it rolls earlier than segment.ms; ms. The
	// append lock guards both.
	begun, jitter int64
	arrivals      arrivalState

	dir    *partitionDir
	config *atomic.Pointer[LogConfig]
	cache  *segment.Cache
	disk   *iosched.Scheduler
	epochs segment.EpochSource
}

// A logEnd is where a log ends, Offset being the log end offset, and where its last batch lies. Who
// reads only that needs neither an index nor a header.
type logEnd struct {
	Position
	last lastBatch
}

// A lastBatch reaches from pos to the end of its segment, and from offset base to the log end. At
// -1 it is not known.
type lastBatch struct {
	base int64
	pos  int32
}

var noLastBatch = lastBatch{-1, -1}

// publish makes what was appended to the active segment visible to readers.
func (ss *segmentSet) publish(s *segment.Active, end int64, last lastBatch) Position {
	e := logEnd{Position{Offset: end, SegmentBase: s.Base, Pos: int32(s.Size())}, last}
	ss.end.Store(e)
	return e.Position
}

// active returns the segment that takes the appends.
func (ss *segmentSet) active() *segment.Active {
	segments := *ss.Load()
	return segments[len(segments)-1].Active()
}

// replace changes the list of segments. change gets a copy.
func (ss *segmentSet) replace(change func([]*segment.Segment) []*segment.Segment) {
	ss.mu.Lock()
	next := change(slices.Clone(*ss.Load()))
	ss.Store(&next)
	ss.mu.Unlock()
}

// segmentAt returns the index of the segment that would hold offset: the last whose base is not
// above it; -1 if all are.
func segmentAt(segments []*segment.Segment, offset int64) int {
	return sort.Search(len(segments), func(i int) bool { return segments[i].Base > offset }) - 1
}

// nextOffset returns the first offset after segment i.
func (ss *segmentSet) nextOffset(segments []*segment.Segment, i int) int64 {
	if i+1 < len(segments) {
		return segments[i+1].Base
	}
	return ss.end.Load().Offset
}

// offsetAfter returns the first offset after the segment that would hold an offset.
func (ss *segmentSet) offsetAfter(offset int64) int64 {
	segments := *ss.Load()
	return ss.nextOffset(segments, segmentAt(segments, offset))
}

// files names the files of a segment of this log.
func (ss *segmentSet) files(base int64) segment.Files {
	return segment.Files{FS: ss.dir.fs, Dir: ss.dir.path, Base: base, Epochs: ss.epochs, Disk: ss.disk}
}

// create makes an empty segment, which is to take the appends. Its file is not created ahead of
// the roll. The name is the base offset, so the roll would have to rename it, and a rename waits
// for the file system as a creation does. A later rename in the background would hide records from
// an Apache broker that starts after a kill.
func (ss *segmentSet) create(base, now int64) (*segment.Active, error) {
	a, err := segment.Create(ss.files(base), ss.cache, ss.config.Load().IndexInterval)
	if err != nil {
		return nil, err
	}
	ss.beginActive(now)
	ss.dir.unsynced.Or(unsyncedNames)
	return a, nil
}

// beginActive sets what rolling by time goes by.
func (ss *segmentSet) beginActive(now int64) {
	ss.begun, ss.jitter = now, 0
	if j := ss.config.Load().SegmentJitter.Milliseconds(); j > 0 {
		ss.jitter = rand.Int64N(j)
	}
}

// shouldRoll reports whether a batch of size bytes may not be written at byte pos of the active
// segment.
func (ss *segmentSet) shouldRoll(s *segment.Active, pos, size int64, h *record.Header, now int64) bool {
	if h.LastOffset()-s.Base > math.MaxInt32 {
		return true
	}
	if pos == 0 {
		return false
	}
	c, waited := ss.config.Load(), now-ss.begun
	if first := s.FirstTimestamp(); first >= 0 {
		waited = h.MaxTimestamp - first
	}
	return pos > min(c.SegmentBytes, math.MaxInt32)-size || waited > c.SegmentAge.Milliseconds()-ss.jitter || s.IndexBytes() >= c.SegmentIndexBytes
}

// firstUnsealed returns the index of the first segment that is not sealed.
func firstUnsealed(segments []*segment.Segment) int {
	first := len(segments)
	for first > 0 && segments[first-1].Active() != nil {
		first--
	}
	return first
}

// awaitsSeal reports whether a segment before the active one waits to be sealed.
func (ss *segmentSet) awaitsSeal() bool {
	segments := *ss.Load()
	return len(segments) > 1 && segments[len(segments)-2].Active() != nil
}

func (ss *segmentSet) unsealed() []*segment.Segment {
	segments := *ss.Load()
	return segments[firstUnsealed(segments):]
}

// sumUnsealed adds up bytes of the segments that are not sealed. The flush lock is held.
func (ss *segmentSet) sumUnsealed(bytes func(*segment.Active) int64) (sum int64) {
	for _, s := range ss.unsealed() {
		sum += bytes(s.Active())
	}
	return sum
}

// countBelow returns how many segments end at or below an offset.
func (ss *segmentSet) countBelow(offset int64) (n int) {
	segments := *ss.Load()
	for n < len(segments) && ss.nextOffset(segments, n) <= offset {
		n++
	}
	return n
}

// countRolledBelow is countBelow without the active segment.
func (ss *segmentSet) countRolledBelow(offset int64) int {
	return max(0, segmentAt(*ss.Load(), offset))
}

// expired reports whether a retention is over for a segment; a negative one never is.
func (ss *segmentSet) expired(s *segment.Segment, now time.Time, retention time.Duration) (bool, error) {
	if retention < 0 {
		return false, nil
	}
	t, err := ss.retentionTime(s)
	return err == nil && now.UnixMilli()-t > retention.Milliseconds(), err
}

// retentionTime returns the time from which retention counts for a segment, ms: the later of its
// largest timestamp and the arrival of its last record. Without [LogConfig.CountsArrival] the
// arrival counts only for a segment that has no timestamp.
func (ss *segmentSet) retentionTime(s *segment.Segment) (int64, error) {
	t, err := s.LargestTimestamp()
	if err != nil || t >= 0 && !ss.config.Load().CountsArrival {
		return t, err
	}
	return max(t, ss.arrivals.by(ss.offsetAfter(s.Base))), nil
}

// discard renames the files of segments that readers no longer find, to be removed later. Readers
// that pinned one continue. If the disk has no space for the new names, the files are removed at
// once: that frees space. The last goes first: if the process ends meanwhile, the others have no
// gap, and the log still begins where it did. Both locks are held.
func (ss *segmentSet) discard(gone ...*segment.Segment) error {
	defer dropAll(gone)
	for _, s := range slices.Backward(gone) {
		renamed, err := s.Rename(deletedSuffix)
		if segment.Exhausted(err) {
			err = s.Remove()
		}
		if err != nil {
			return ss.dir.health.judge(fmt.Errorf("delete segment of %s: %w", ss.dir.tp, err))
		}
		ss.dir.janitor.removeAfter(ss.config.Load().FileDeleteDelay, renamed...)
	}
	return nil
}

// dropAll closes the files of segments that have left the log, which its Close would not find.
func dropAll(gone []*segment.Segment) {
	for _, s := range gone {
		s.Drop()
	}
}

// removeAll removes the files of all segments at once. The log is closed.
func (ss *segmentSet) removeAll() error {
	for _, s := range *ss.Load() {
		if err := s.Remove(); err != nil {
			return err
		}
	}
	return nil
}

// copyTo adds e to a batch, with its bytes from the segment. After an error the segment has to be
// synced instead.
func (ss *segmentSet) copyTo(b *journal.Batch, e journal.Entry, now time.Time) error {
	segments := *ss.Load()
	i := segmentAt(segments, e.Segment) // the log may have rolled since
	if i < 0 || segments[i].Base != e.Segment {
		return fmt.Errorf("segment %d of %s is gone", e.Segment, ss.dir.tp)
	}
	p, err := segments[i].Pin()
	if err != nil {
		return err
	}
	defer p.Release()
	return b.Add(e, func(data []byte) error {
		_, err := p.ReadRecordsAt(now, data, int64(e.Pos))
		return err
	})
}

// syncJournaled syncs the segment whose last durable records are only in the journal, if there is
// one. The flush lock is held.
func (ss *segmentSet) syncJournaled(durable Position, recoveryPoint int64) error {
	segments := *ss.Load()
	i := segmentAt(segments, durable.SegmentBase)
	if durable.Offset == recoveryPoint || i < 0 || segments[i].Active() == nil {
		return nil
	}
	s, err := segments[i].Active().BeginSync()
	if err != nil {
		return err
	}
	return s.Done(s.File.Sync())
}
