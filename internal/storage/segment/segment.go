package segment

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"sync/atomic"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// A Segment is one stretch of a log, to be read. While an [Active] writes it, it grows; once it is
// sealed it never changes. It may be read by many goroutines, and a reader takes no lock that is
// held over a file call.
type Segment struct {
	Files
	cache  *Cache
	writer *Active // nil once the segment is sealed
	next   int64   // base offset of the segment after a sealed one; 0 if that is not known

	// Compacted says that the segment has taken the place of others, so that positions in these
	// mean nothing here. It is set before the segment is read.
	Compacted bool
	displaced *atomic.Bool // see Displaced; shared with what was active or cut before
	// LacksAborted says that the transaction index was damaged when the segment was opened, so that
	// some may be missing in Aborted.
	LacksAborted bool

	size   atomic.Int64 // bytes that can be read
	synced atomic.Int64 // bytes that are on the disk
	open   atomic.Pointer[Pin]

	largest    atomic.Int64 // timestamp, ms; unknownTimestamp until the time index of a sealed segment was read
	aborted    atomic.Pointer[[]AbortedTxn]
	reindexing chan struct{} // one slot: who builds the indexes anew

	// What is known of the file's integrity, see check.go.
	unverified unverifiedBytes
	corrupt    atomic.Pointer[[]corruption]
	// doubted: the disk could not read some of the file.
	doubted atomic.Bool
}

const unknownTimestamp = math.MinInt64

func newSegment(f Files, c *Cache, size int64, aborted []AbortedTxn) *Segment {
	s := &Segment{Files: f, cache: c, displaced: new(atomic.Bool), reindexing: make(chan struct{}, 1)}
	s.size.Store(size)
	s.largest.Store(unknownTimestamp)
	s.aborted.Store(&aborted)
	s.corrupt.Store(new([]corruption))
	return s
}

// Open returns the sealed segment of the given files, whose .log file has size bytes. Only its
// transaction index is read, if it has one; indexes that turn out to be missing or wrong are
// rebuilt. next is the base offset of the segment after it.
func Open(f Files, c *Cache, size, next int64, hasTxnIndex bool) (*Segment, error) {
	var aborted []AbortedTxn
	corrupt := false
	if hasTxnIndex {
		var err error
		if aborted, _, corrupt, err = readAborted(f); err != nil {
			return nil, err
		}
	}
	s := newSegment(f, c, size, aborted)
	s.LacksAborted, s.next = corrupt, next
	s.synced.Store(size)
	s.MarkUnverified(0, size)
	return s, nil
}

// Size returns the bytes of the .log file that can be read.
func (s *Segment) Size() int64 { return s.size.Load() }

// Active returns who writes the segment, nil if it is sealed.
func (s *Segment) Active() *Active { return s.writer }

// Displaced says whether the segment's files are missing under their names: others have these, or
// have them still. Then it can be pinned only while it is open, and no index is built anew.
func (s *Segment) Displaced(are bool) { s.displaced.Store(are) }

// IsDisplaced returns what [Segment.Displaced] was told last.
func (s *Segment) IsDisplaced() bool { return s.displaced.Load() }

// Drop closes the segment's files once nobody has them pinned.
func (s *Segment) Drop() {
	if p := s.open.Swap(nil); p != nil {
		p.Release()
	}
}

// A Pin keeps a segment's files open, and so readable after the segment was deleted. It must be
// released.
type Pin struct {
	s        *Segment
	log      scheduledFile
	offsets  vfs.Mapping // the offset index of a sealed segment
	writable bool
	refs     atomic.Int64 // one is the segment's own
	used     atomic.Bool  // since the cache last looked
}

// Pin opens the segment's files, or shares them with others who have. It fails with fs.ErrNotExist
// if the segment was deleted or replaced.
func (s *Segment) Pin() (*Pin, error) {
	for {
		p := s.open.Load()
		if p != nil && p.acquire() {
			return p, nil
		}
		next, err := s.cache.open(s, false)
		if s.displaced.Load() { // what was opened may be another segment's
			if err == nil {
				next.close()
			}
			return nil, fmt.Errorf("open segment %s, which was replaced: %w", s.Path(LogSuffix), fs.ErrNotExist)
		}
		if err != nil {
			return nil, err
		}
		if !s.open.CompareAndSwap(p, next) {
			next.close()
			continue
		}
		s.cache.add(next)
		if next.offsets == nil && s.writer == nil && next.reindex() == nil {
			next.Release()
			continue
		}
		return next, nil
	}
}

func (p *Pin) acquire() bool {
	for {
		n := p.refs.Load()
		if n == 0 {
			return false
		}
		if p.refs.CompareAndSwap(n, n+1) {
			if !p.used.Load() {
				p.used.Store(true)
			}
			return true
		}
	}
}

// Release gives the files back.
func (p *Pin) Release() {
	if p.refs.Add(-1) == 0 {
		p.close()
	}
}

// close closes files that were only read or have been synced, so that an error has nothing to tell.
func (p *Pin) close() {
	if p.offsets != nil {
		_ = p.offsets.Close()
	}
	_ = p.log.Close()
}

// Segment returns the pinned segment.
func (p *Pin) Segment() *Segment { return p.s }

// File returns the .log file. It is the Pin's to close.
func (p *Pin) File() vfs.File { return &p.log }

// Walk is [Walk] over the pinned segment, without what is known to be corrupt.
func (p *Pin) Walk(pos, end int64) Walker {
	w := Walk(p.File(), pos, end)
	w.skip = p.s.corruptions()
	return w
}

// errMisled says that an index entry led to a place where no fitting batch begins.
var errMisled = errors.New("index entry does not point to a matching batch")

// Find returns the header and position of the batch that holds offset, or of the first behind it;
// io.EOF if there is none before byte end. A *CorruptError says that a batch on the way has no
// intact header.
func (p *Pin) Find(offset, end int64) (record.Header, int64, error) {
	if header, pos, ok := p.findIndexed(offset, end); ok {
		return header, pos, nil
	}
	header, start, pos, err := p.find(offset, end)
	if p.RestoreHeaders(min(start, pos), pos+1) {
		header, _, pos, err = p.find(offset, end)
	}
	return header, pos, err
}

// findIndexed is Find for an offset in an indexed batch, and reads only that batch's header. A
// reader that continues a full response is at one, see [Pin.BatchesAround].
func (p *Pin) findIndexed(offset, end int64) (h record.Header, pos int64, ok bool) {
	if offset <= p.s.Base { // the first batch has no entry
		return h, 0, false
	}
	_, m, _ := p.around(byOffset, offset-p.s.Base-1) // after an error it is zero
	h, ok = p.indexed(m)
	pos = int64(m.pos)
	if !ok || h.BaseOffset > offset || h.LastOffset() < offset || pos+int64(h.Size()) > end {
		return h, pos, false
	}
	to := pos + record.HeaderSize
	return h, pos, p.s.unverified.first(pos, to) == to || p.s.confirmsEpoch(&h)
}

// find is Find by the headers as they are. It has read those from byte start to pos.
func (p *Pin) find(offset, end int64) (header record.Header, start, pos int64, err error) {
	m, err := p.floor(byOffset, offset-p.s.Base)
	start = int64(m.pos)
	misled := err != nil || m != mark{} && (start <= 0 || start >= p.s.Size())
	if !misled && start > 0 && start < end {
		header, pos, err = p.scan(start, end, offset, p.s.Base+int64(m.offset))
		if misled = errors.Is(err, errMisled); !misled {
			return header, start, pos, err
		}
	}
	if misled {
		_ = p.reindex() // if that fails, the scan says why, or the next reader tries again
	}
	header, pos, err = p.scan(0, end, offset, -1)
	return header, 0, pos, err
}

// OffsetBehind returns the first offset behind the batches that begin in bytes [pos, end). A batch
// begins at pos. ok is false if damage hides the offset.
func (p *Pin) OffsetBehind(pos, end int64) (offset int64, ok bool) {
	m, err := p.floor(byPos, end-1)
	if err != nil {
		return 0, false
	}
	offset, ok = p.offsetAfter(m, pos, end)
	if p.RestoreHeaders(max(pos, int64(m.pos)), end) {
		return p.offsetAfter(m, pos, end)
	}
	return offset, ok
}

// offsetAfter is OffsetBehind by the headers as they are. m is the last indexed batch before end.
func (p *Pin) offsetAfter(m mark, pos, end int64) (offset int64, ok bool) {
	w := p.Walk(max(pos, int64(m.pos)), p.s.Size())
	defer w.Close()
	for {
		h, at, err := w.Next()
		misled := at > pos && at == int64(m.pos) && (h.BaseOffset < p.s.Base || h.BaseOffset > p.s.Base+int64(m.offset))
		if err != nil || misled || h.LastOffsetDelta < 0 || h.NextOffset() <= offset {
			return 0, false
		}
		if offset = h.NextOffset(); at+int64(h.Size()) >= end {
			return offset, true
		}
	}
}

// SearchStart returns the byte from which [Pin.Find] reads headers to find an offset.
func (p *Pin) SearchStart(offset int64) int64 {
	m, _ := p.floor(byOffset, offset-p.s.Base) // after an error it begins at 0
	return max(0, int64(m.pos))
}

// BatchesAround returns the positions of the last indexed batch at or before byte pos, and of the
// first after it, or else those of the segment's start and end. It reads only the index, which may
// be corrupt.
func (p *Pin) BatchesAround(pos int64) (before, after int64) {
	m, next, _ := p.around(byPos, pos) // after an error both are zero
	if after = int64(next.pos); after <= pos {
		after = p.s.Size()
	}
	return min(int64(m.pos), pos), after
}

// floor returns the last indexed batch whose column is at most key. It is zero if there is none:
// the first batch has no entry.
func (p *Pin) floor(c column, key int64) (mark, error) {
	m, _, err := p.around(c, key)
	return m, err
}

// around returns the floor of a key, and the indexed batch after that one, or zero.
func (p *Pin) around(c column, key int64) (floor, next mark, err error) {
	if a := p.s.writer; a != nil {
		floor, next = a.around(c, key)
		return floor, next, nil
	}
	return p.aroundSealed(c, key)
}

func (p *Pin) aroundSealed(c column, key int64) (floor, next mark, err error) {
	if p.offsets != nil { // else it is missing, and could not be built anew
		err = p.offsets.View(func(b []byte) { floor, next = aroundInFile(b, c, key) })
	}
	return floor, next, err
}

// scan walks from start to the batch that holds offset. If landing is not -1, the first batch must
// begin at or before it, else the walk is errMisled.
func (p *Pin) scan(start, end, offset, landing int64) (record.Header, int64, error) {
	w := p.Walk(start, end)
	defer w.Close()
	for {
		header, pos, err := w.Next()
		if landing >= 0 && pos == start && (err != nil || header.BaseOffset > landing || header.BaseOffset < p.s.Base) {
			return header, pos, errMisled
		}
		if err != nil {
			return header, pos, err
		}
		if header.LastOffset() >= offset {
			return header, pos, nil
		}
		// A batch with fewer offsets than records may hold the offset all the same. The reader
		// would not see its CRC.
		if header.LastOffsetDelta < header.Count-1 {
			if _, err := p.readBatch(&header, pos); err != nil {
				return header, pos, err
			}
		}
	}
}

// End returns the first offset behind the segment's last batch, read from the last indexed batch
// on. ok is false if damage hides it.
func (p *Pin) End() (offset int64, ok bool) {
	last, err := p.floor(byOffset, maxOffsets)
	if err != nil || int64(last.pos) >= p.s.Size() && last.pos > 0 {
		return 0, false
	}
	if offset, ok = p.endFrom(int64(last.pos)); offset != p.s.next && p.RestoreHeaders(int64(last.pos), p.s.Size()) {
		return p.endFrom(int64(last.pos))
	}
	return offset, ok
}

func (p *Pin) endFrom(pos int64) (offset int64, ok bool) {
	w := p.Walk(pos, p.s.Size())
	defer w.Close()
	offset = p.s.Base
	for {
		h, at, err := w.Next()
		if err != nil {
			// Recovery quarantines a segment that this one overlaps, and reports a gap as missing.
			// So a CRC must confirm any other end than the next segment's base.
			return offset, err == io.EOF && (offset == p.s.next || p.isIntact(pos))
		}
		offset, pos = h.NextOffset(), at
	}
}

// isIntact reports whether the batch at pos can be read, and has the right CRC.
func (p *Pin) isIntact(pos int64) bool {
	_, bad, err := newScanner(p.File(), p.log.Name(), p.s.Base, p.s.Size()).batch(pos, p.s.Base)
	return err == nil && bad == ""
}

// LargestTimestamp returns the largest timestamp of the segment's records, ms; -1 if none has one,
// math.MaxInt64 if it can not be told.
func (s *Segment) LargestTimestamp() (int64, error) {
	if s.writer != nil {
		return s.writer.largestTimestamp(), nil
	}
	if t := s.largest.Load(); t != unknownTimestamp {
		return t, nil
	}
	if s.Size() == 0 { // compaction has emptied it, and so its time index
		return record.NoTimestamp, nil
	}
	p, err := s.Pin()
	if err != nil {
		return 0, err
	}
	defer p.Release()
	if _, err := p.timeEntry(math.MaxInt64); err != nil {
		return 0, err
	}
	if t := s.largest.Load(); t != unknownTimestamp {
		return t, nil
	}
	return math.MaxInt64, nil
}

// timeEntry returns an offset below which all records have timestamps up to ts, ms. It goes by the
// time index, if the batch that the entry names has the timestamp that it says; else the indexes
// are built anew.
func (p *Pin) timeEntry(ts int64) (offset int64, err error) {
	s := p.s
	m, ok, err := floorTime(s.Files, ts)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errMisled) {
		err = nil
	} else if err == nil && !ok && ts < math.MaxInt64 {
		return s.Base, nil
	}
	if err != nil {
		return s.Base, err
	}
	if ok {
		h, pos, err := p.Find(s.Base+int64(m.offset), s.Size())
		if err == nil && h.MaxTimestamp == m.timestamp && (ts < math.MaxInt64 || !p.exceeds(pos, s.Size(), m.timestamp)) {
			if ts == math.MaxInt64 {
				s.largest.Store(m.timestamp)
			}
			return h.BaseOffset, nil
		}
	}
	return s.Base, p.reindex()
}

// FindTimestamp finds the first record from offset start on whose timestamp is at least ts, ms, and
// the leader epoch it was written in.
func (s *Segment) FindTimestamp(ts, start int64) (r record.Summary, epoch int32, found bool, err error) {
	if largest, err := s.LargestTimestamp(); err != nil || largest < ts {
		return r, 0, false, err
	}
	p, err := s.Pin()
	if err != nil {
		return r, 0, false, err
	}
	defer p.Release()
	from := s.Base
	if a := s.writer; a != nil {
		// One entry further back: the last one may be corrupt and still be in order.
		from += int64(a.floor(byTimestamp, a.floor(byTimestamp, ts-1).timestamp-1).offset)
	} else if from, err = p.timeEntry(ts - 1); err != nil {
		return r, 0, false, err
	}
	header, pos, err := p.Find(max(from, start), s.Size())
	for ; err == nil; header, pos, err = p.scan(pos+int64(header.Size()), s.Size(), start, -1) {
		if header.MaxTimestamp < ts {
			continue
		}
		if p.RestoreHeaders(pos, pos+1) {
			return s.FindTimestamp(ts, start)
		}
		if r, found, err = p.recordAt(&header, pos, ts, start); found || err != nil {
			return r, header.LeaderEpoch, found, err
		}
	}
	if err == io.EOF {
		err = nil
	}
	return r, 0, false, err
}

// recordAt looks in one batch for the first record from offset start on that is not older than ts.
func (p *Pin) recordAt(header *record.Header, pos, ts, start int64) (found record.Summary, ok bool, err error) {
	b, err := p.readBatch(header, pos)
	if err != nil {
		return found, false, err
	}
	err = record.Scan(b, nil, func(r record.Summary) error {
		if r.Timestamp >= ts && r.Offset >= start {
			found, ok = r, true
			return errStop
		}
		return nil
	})
	if errors.Is(err, errStop) {
		err = nil
	}
	return found, ok, err
}

var errStop = errors.New("found")

// reindex builds the indexes of a sealed segment anew: they are missing, or do not match it. They
// cover all intact batches, also those behind damage. The next Pin uses them; if there is another
// one already, somebody else was quicker.
func (p *Pin) reindex() error {
	s := p.s
	if s.writer != nil || s.displaced.Load() {
		return nil // its index was made from its batches, or is elsewhere
	}
	s.reindexing <- struct{}{}
	defer func() { <-s.reindexing }()
	if s.open.Load() != p {
		return nil
	}
	s.cache.logger.Warn("index does not match its segment, rebuilding it", "segment", s.Path(LogSuffix))
	x := newIndex(s.Base, rebuiltInterval)
	sc := newScanner(p.File(), p.log.Name(), s.Base, s.Size()).examine(s)
	for pos, due := int64(0), s.Base; pos < s.Size(); {
		h, damage, err := sc.next(pos, due)
		if err != nil {
			return err
		}
		if damage != nil {
			pos = damage.to
			continue
		}
		x.add(&h, pos)
		pos, due = pos+int64(h.Size()), h.NextOffset()
	}
	x.addTime()
	err := vfs.WriteFileAtomic(s.FS, s.Path(IndexSuffix), x.offsets)
	if err == nil {
		err = vfs.WriteFileAtomic(s.FS, s.Path(TimeIndexSuffix), x.times)
	}
	if err != nil {
		return fmt.Errorf("write index: %w", err)
	}
	s.largest.Store(x.maxTimestamp)
	s.Drop()
	return nil
}

// rebuiltInterval is index.interval.bytes of indexes that are built anew, Kafka's default.
const rebuiltInterval = 4096
