package segment

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/iosched"
)

// spillBytes is how much of the offset index may wait in memory for the file, the entries of 2 MiB
// of log.
const spillBytes = 4 << 10

// An Active is the segment at a log's end, which takes the appends. One goroutine at a time may
// append, and one sync; readers use the embedded Segment beside them.
type Active struct {
	*Segment
	firstTimestamp int64          // of the appender
	appended       time.Time      // of the appender: when it last wrote
	id             uint64         // unique in its Cache
	writtenOut     atomic.Int64   // bytes; see Unwritten
	writesAs       *iosched.Class // see WriteAs
	// Of who syncs: how many entries of the transaction index are in its file, and how many of
	// their checksums, -1 if it is corrupt; and whether the other two say all that they have,
	// durably.
	abortedInFile, checksumsInFile int
	indexed                        bool
	endsAt                         int64 // see EndAt
	syncFailed                     error // see Sync.Done

	mu struct {
		sync.Mutex
		index   index
		anchors anchorWriter
	}
}

// Create makes the .log file of an empty segment. interval is how many bytes of log lie between two
// index entries. The file's name is not synced.
func Create(f Files, c *Cache, interval int64) (*Active, error) {
	file, err := f.FS.Create(f.Path(LogSuffix))
	if err != nil {
		return nil, fmt.Errorf("create segment: %w", err)
	}
	_ = file.Close() // nothing was written; the first append opens it, once there is room in the cache
	return newActive(f, c, interval, 0), nil
}

func newActive(f Files, c *Cache, interval, size int64) *Active {
	a := &Active{Segment: newSegment(f, c, size, nil), firstTimestamp: record.NoTimestamp}
	a.writer, a.id = a, c.lastID.Add(1)
	a.writtenOut.Store(size)
	a.mu.index, a.mu.anchors = newIndex(f.Base, interval), newAnchorWriter(f.Base)
	return a
}

// FirstTimestamp returns the largest timestamp of the first batch, ms; -1 if there is none. Only
// the appender may call it.
func (a *Active) FirstTimestamp() int64 { return a.firstTimestamp }

// Appended returns when the last batch was appended; zero if none was since the segment was opened.
// Only the appender may call it.
func (a *Active) Appended() time.Time { return a.appended }

// IndexBytes returns the size that the larger of the two indexes will have if the segment is sealed
// now.
func (a *Active) IndexBytes() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	x := &a.mu.index
	return max(x.inOffsets+int64(len(x.offsets)), x.inTimes+int64(len(x.times)+timeLayout.size))
}

func (a *Active) largestTimestamp() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.index.maxTimestamp
}

func (a *Active) floor(c column, key int64) mark {
	m, _ := a.around(c, key)
	return m
}

func (a *Active) around(c column, key int64) (floor, next mark) {
	a.mu.Lock()
	defer a.mu.Unlock()
	marks := a.mu.index.marks
	return around(len(marks), func(i int) mark { return marks[i] }, c, key)
}

// Append writes b, which is whole batches with the given headers, and makes them visible to
// readers. It returns where they begin. If it fails for want of space the segment is as it was, and
// may be appended to again; see [Exhausted].
func (a *Active) Append(b []byte, headers ...record.Header) (pos int64, err error) {
	return a.AppendAt(time.Now(), b, headers...)
}

// AppendAt is Append for a caller that has read the clock.
func (a *Active) AppendAt(now time.Time, b []byte, headers ...record.Header) (pos int64, err error) {
	p, err := a.pinToWrite()
	if err != nil {
		return 0, err
	}
	defer p.Release()
	pos = a.size.Load()
	a.noteEvictedTail(p, now)
	if err := a.write(p, b, pos); err != nil {
		if !Exhausted(err) {
			return 0, fmt.Errorf("append to segment: %w", err)
		}
		// A batch that is whole in the file would come back after a crash, behind a shorter one
		// written in its place.
		if undone := p.log.Truncate(pos); undone != nil {
			//nolint:errorlint // The failed rollback decides what the caller does, not the write.
			return 0, fmt.Errorf("append to segment: %v; roll back: %w", err, undone)
		}
		return 0, fmt.Errorf("append to segment: %w", err)
	}
	if pos == 0 {
		a.firstTimestamp = headers[0].MaxTimestamp
	}
	a.remember(b, pos, now)
	end := pos
	a.mu.Lock()
	for i := range headers {
		a.mu.index.add(&headers[i], end)
		a.mu.anchors.add(&headers[i], end)
		end += int64(headers[i].Size())
	}
	a.size.Store(end)
	a.mu.Unlock()
	return pos, a.keepUp()
}

// end returns the size of the segment, and the first offset after the batches in it.
func (a *Active) end() (size, next int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.Size(), a.mu.anchors.due
}

// evictedAfter is the time without an append after which a segment's last page may be evicted.
const evictedAfter = time.Second

// noteEvictedTail is called before an append. If the last page is not cached, the kernel reads it
// from the disk to complete it, and no reader would notice that.
func (a *Active) noteEvictedTail(p *Pin, now time.Time) {
	if size := a.Size(); size > 0 && now.Sub(a.appended) >= evictedAfter && !p.isCached(size-1, size) {
		a.MarkUnverified(0, size)
	}
	a.appended = now
}

// pinToWrite is Pin for the appender.
func (a *Active) pinToWrite() (*Pin, error) {
	old := a.open.Load()
	if old != nil && old.writable && old.acquire() {
		return old, nil
	}
	p, err := a.cache.open(a.Segment, true)
	if err != nil {
		return nil, err
	}
	if old = a.open.Swap(p); old != nil {
		old.Release()
	}
	a.cache.add(p)
	return p, nil
}

// A Sync makes what was appended before it began durable. Its owner syncs File, and then calls
// Done.
type Sync struct {
	File vfs.File
	a    *Active
	pin  *Pin
	size int64
}

// BeginSync begins a Sync, which keeps the file open until Done.
func (a *Active) BeginSync() (Sync, error) {
	if a.syncFailed != nil {
		return Sync{}, a.syncFailed
	}
	size := a.Size()
	p, err := a.Pin()
	if err != nil {
		return Sync{}, err
	}
	a.writtenOut.Store(size)
	return Sync{File: p.log.File, a: a, pin: p, size: size}, nil
}

// Done ends a Sync whose fsync has ended with err. It makes the transaction index and the anchors
// durable too, and writes out entries of the other indexes if many are waiting. After a failed
// fsync no Sync begins any more: it would succeed without writing what the kernel has dropped.
func (s Sync) Done(err error) error {
	defer s.pin.Release()
	if err != nil {
		err = &SyncError{err}
	} else {
		err = errors.Join(s.a.syncAborted(), s.a.syncAnchors(0))
	}
	if err != nil {
		if !Exhausted(err) {
			s.a.syncFailed = err
		}
		return err
	}
	s.a.synced.Store(s.size)
	return s.a.writeIndex(false)
}

// SyncRecords syncs the .log file and the anchors, from which recovery can derive all other files.
// Its errors are those of [Sync.Done].
func (a *Active) SyncRecords() error {
	s, err := a.BeginSync()
	if err != nil {
		return err
	}
	if err := s.File.Sync(); err != nil {
		return s.Done(err)
	}
	defer s.pin.Release()
	return a.syncAnchors(0)
}

// Complete makes everything durable that the segment's files should hold: what a seal does, and the
// end of a log that is closed. Nobody may append meanwhile.
func (a *Active) Complete() error {
	if a.synced.Load() < a.Size() || len(a.Aborted()) > min(a.abortedInFile, a.checksumsInFile) {
		s, err := a.BeginSync()
		if err != nil {
			return err
		}
		if err := s.Done(s.File.Sync()); err != nil {
			return err
		}
	}
	if err := a.syncAnchors(0); err != nil {
		return err
	}
	a.mu.Lock()
	a.mu.index.addTime()
	a.mu.Unlock()
	return a.writeIndex(true)
}

// Seal completes the segment's files, makes their names durable, and returns the segment as one
// that never changes again. Nobody may append any more. Readers of the old one go on. A seal that
// failed for want of space can be tried again.
func (a *Active) Seal() (*Segment, error) {
	if err := a.Complete(); err != nil {
		return nil, err
	}
	if err := a.FS.SyncDir(a.Dir); err != nil {
		return nil, fmt.Errorf("sync %s: %w", a.Dir, err)
	}
	s := newSegment(a.Files, a.cache, a.Size(), a.Aborted())
	s.displaced, s.next = a.displaced, a.endsAt
	s.synced.Store(a.Size())
	s.largest.Store(a.largestTimestamp())
	a.unverified.passTo(&s.unverified) // first: a check adds corruption before it counts bytes as verified
	s.corrupt.Store(a.corrupt.Load())
	a.Drop()
	return s, nil
}

// writeIndex writes the index entries that wait in memory to the files: all of them, synced, or
// else only if they are many.
func (a *Active) writeIndex(complete bool) error {
	a.mu.Lock()
	x := &a.mu.index
	offsets, times, inOffsets, inTimes := x.offsets, x.times, x.inOffsets, x.inTimes
	a.mu.Unlock()
	if !complete && len(offsets) < spillBytes || complete && a.indexed && len(offsets)+len(times) == 0 {
		return nil
	}
	a.indexed = false
	if err := errors.Join(a.writeTail(IndexSuffix, inOffsets, offsets, complete), a.writeTail(TimeIndexSuffix, inTimes, times, complete)); err != nil {
		return err
	}
	a.indexed = complete
	a.mu.Lock()
	x.written(len(offsets), len(times))
	a.mu.Unlock()
	return nil
}

// maxOffsets is how many offsets the entries of an index can count from its base.
const maxOffsets = math.MaxInt32
