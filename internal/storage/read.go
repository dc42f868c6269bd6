package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"runtime"
	"time"

	"ottla/internal/record"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/segment"
)

// readRetries bounds how often a read looks again that met a segment just being deleted or cut;
// each time the list of segments has changed.
const readRetries = 16

// Read pins the bytes that begin with the batch that holds offset from, or the first behind it, and
// end before upTo. They are at most maxBytes, and nothing if the first batch is larger; if minOne
// is set that batch is there whole. The range lies in one segment. It is empty if from is at upTo
// or behind. An offset below the log start or above the log end is an *OffsetOutOfRangeError. An
// offset below LocalStart is ErrRemote. A *CorruptError means that the batch is corrupt: its Next
// says where to go on.
//
// What comes from the disk is verified. Otherwise Read allocates nothing. It holds no lock while it
// reads.
func (l *Log) Read(from int64, maxBytes int, upTo Position, minOne bool) (Slice, error) {
	return l.read(reading{class: iosched.Read, from: from, maxBytes: maxBytes, upTo: upTo, minOne: minOne})
}

// Plan is Read for a response that a [Stream] sends. Of a large range it reads only headers, so the
// corruption that is not known yet shows when the range is sent. class is the reader's at the
// disk's scheduler.
func (l *Log) Plan(class iosched.Class, from int64, maxBytes int, upTo Position, minOne bool) (Slice, error) {
	return l.read(reading{class: class, from: from, maxBytes: maxBytes, upTo: upTo, minOne: minOne, plans: true})
}

// CopyRecent appends to dst the batches from a position up to the log end, and returns that end.
// from must have been the log end, with no truncation since. It reads only memory. ok is false if
// the batches are more than maxBytes, or were not appended a moment before now.
func (l *Log) CopyRecent(dst []byte, from Position, maxBytes int, now time.Time) (_ []byte, end Position, ok bool) {
	if end = l.End(); end == from {
		return dst, end, true
	}
	a := l.segments.active()
	if a == nil || a.Base != from.SegmentBase || end.SegmentBase != from.SegmentBase || end.Pos <= from.Pos || int(end.Pos-from.Pos) > maxBytes {
		return dst, end, false
	}
	dst, ok = a.Recall(dst, int64(from.Pos), int64(end.Pos), now)
	return dst, end, ok
}

func (l *Log) read(r reading) (Slice, error) {
	for range readRetries {
		s, err := l.readOnce(r)
		if err == nil || !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, io.EOF) {
			return s, err
		}
	}
	return Slice{}, fmt.Errorf("read %s at %d: %w", l.tp, r.from, ErrClosed)
}

func (l *Log) readOnce(r reading) (Slice, error) {
	from := r.from
	end := l.segments.end.Load()
	if start := l.start.Load(); from < start || from > end.Offset {
		return Slice{}, &OffsetOutOfRangeError{Offset: from, Start: start, End: end.Offset}
	}
	if l.dir.closed.Load() {
		return Slice{}, ErrClosed
	}
	if r.upTo.Offset > end.Offset {
		r.upTo = end.Position
	}
	if from >= r.upTo.Offset || r.maxBytes == 0 && !r.minOne {
		return Slice{}, nil
	}
	segments := *l.segments.Load()
	if from < segments[0].Base {
		if start := l.start.Load(); from < start { // it was raised just now
			return Slice{}, &OffsetOutOfRangeError{Offset: from, Start: start, End: end.Offset}
		}
		return Slice{}, ErrRemote
	}
	r.l, r.segments, r.end = l, segments, end
	for i := max(0, segmentAt(r.segments, from)); i < len(r.segments); i++ {
		s, err := r.segment(i)
		if err != nil || s.pin != nil {
			return s, err
		}
	}
	return Slice{}, nil
}

// A reading is one call of Read.
type reading struct {
	l        *Log
	class    iosched.Class
	segments []*segment.Segment
	from     int64
	maxBytes int
	minOne   bool
	plans    bool // see Log.Plan
	upTo     Position
	end      logEnd
}

// segment returns the slice of segment i, or one without a pin if there is nothing at from or
// behind it.
func (r *reading) segment(i int) (Slice, error) {
	s := r.segments[i]
	p, err := s.Pin()
	if err != nil {
		return Slice{}, err
	}
	out, due, err := r.slice(p)
	for range checkRetries {
		if headerDamaged(err) { // it hides the batches after it
			err = out.check(0, s.Size(), integrity.Read)
		} else if err != nil && err != io.EOF || p.FirstUnverified(due.from, due.to) == due.to {
			break
		} else if upTo, failed := out.verify(context.Background(), due.from, due.to, integrity.Read); upTo < due.head {
			err = failed
		} else {
			err = nil // one after the head is left to whoever copies the slice
		}
		if err == nil {
			out, due, err = r.slice(p)
		}
	}
	if err == io.EOF {
		p.Release()
		return Slice{}, nil
	}
	if err != nil {
		p.Release()
		r.l.integrity.reportUnreadable(s, integrity.Read, err)
		return Slice{}, err
	}
	return out, nil
}

// dueBytes are the bytes [from, to) of a segment that a reading verifies. Those before head show
// that the slice begins with the right batch, and that this is intact. If the segment has no such
// batch, they show that.
type dueBytes struct{ from, head, to int64 }

// headerDamaged reports whether err says that a search met a damaged header, of which nothing was
// known.
func headerDamaged(err error) bool {
	if err == nil {
		return false
	}
	damaged := new(CorruptError)
	return errors.As(err, &damaged) && damaged.Next == 0
}

// checkRetries is how often damage may show up in what is read: in the headers, in the slice, and
// in what is left of it.
const checkRetries = 4

// SmallRange is the most bytes of a range that is always read at once. For so few, a [Stream] and
// sendfile cost more than they save.
const SmallRange = 32 << 10

// slice finds what there is to read in the pinned segment, as far as is known to be intact. The
// error is io.EOF if there is no batch. After an error the Slice is empty, and can still verify.
func (r *reading) slice(p *segment.Pin) (Slice, dueBytes, error) {
	s, out := p.Segment(), Slice{pin: p, log: r.l, segments: r.segments, class: r.class}
	limit, err := r.limit(p)
	if err != nil || limit == 0 {
		return out, dueBytes{}, cmp.Or(err, io.EOF)
	}
	if err := s.CorruptAt(max(r.from, s.Base)); err != nil { // from may lie in a gap before the segment
		return out, dueBytes{}, err
	}
	first, pos, size, err := r.locate(p, limit)
	if err != nil { // a corrupt length may have led the search to the end
		return out, dueBytes{min(p.SearchStart(r.from), limit), limit, limit}, err
	}
	out.pos, out.FirstOffset = pos, first
	n, err := p.Readable(pos, out.fit(s.IntactUpTo(pos, limit), size, r.maxBytes, r.minOne), size)
	if err != nil {
		return out, dueBytes{}, err
	}
	out.size = int(max(0, n))
	due := dueBytes{pos, pos + size, pos + max(size, n)}
	if r.plans && (n == 0 || n > SmallRange) {
		due, out.cold = dueBytes{pos, pos, pos}, n > 0 && p.FirstUnverified(pos, pos+n) < pos+n
	}
	if first > r.from { // a corrupt length may have led the search past the batch
		due.from = min(pos, p.SearchStart(r.from))
	}
	return out, due, nil
}

// fit returns how many bytes to take of those before byte end. The slice's first batch has first
// bytes.
func (s *Slice) fit(end, first int64, maxBytes int, minOne bool) int64 {
	n := min(int64(maxBytes), end-s.pos)
	switch {
	case n < first && minOne:
		return first
	case n < first: // part of a batch is of no use
		return 0
	case n == end-s.pos || n <= SmallRange:
		return n
	}
	// A truncated last batch would be loaded and verified whole, and again for the next read.
	if before, _ := s.pin.BatchesAround(s.pos + n); before >= s.pos+first {
		s.Spared = int(s.pos + n - before)
	}
	return n - int64(s.Spared)
}

// limit returns the size of what may be read of the segment: up to upTo, and never beyond end.
func (r *reading) limit(p *segment.Pin) (int64, error) {
	base, size, upTo, end := p.Segment().Base, p.Segment().Size(), r.upTo, r.end
	if r.endsIn(p) {
		size = min(size, int64(end.Pos))
	}
	if p.Segment().Compacted && upTo.SegmentBase == base {
		upTo.Pos = -1 // it may be a position in the segment that this one has replaced
	}
	switch {
	case upTo.Pos >= 0 && upTo.SegmentBase == base:
		return min(size, int64(upTo.Pos)), nil
	case upTo.Pos >= 0 && upTo.SegmentBase > base || upTo.Offset == end.Offset:
		return size, nil
	case upTo.Pos >= 0 || upTo.Offset <= base:
		return 0, nil
	}
	_, pos, err := p.Find(upTo.Offset, size)
	if err == io.EOF {
		return size, nil
	}
	return pos, err
}

// endsIn reports whether the log's end is a position in the pinned segment. While nothing was
// appended since the last roll, it is one in the segment before. Another may have taken that one's
// place, with positions of its own.
func (r *reading) endsIn(p *segment.Pin) bool {
	return p.Segment().Base == r.end.SegmentBase && !p.Segment().Compacted
}

// locate returns the base offset, position and size of the batch at from. Of the log's last batch
// they are known.
func (r *reading) locate(p *segment.Pin, limit int64) (base, pos, size int64, err error) {
	last := r.end.last
	if r.endsIn(p) && limit == int64(r.end.Pos) && last.base >= 0 && r.from >= last.base {
		return last.base, int64(last.pos), limit - int64(last.pos), nil
	}
	header, pos, ok := p.FindRecent(r.from, limit)
	if !ok {
		header, pos, err = p.Find(r.from, limit)
	}
	return header.BaseOffset, pos, int64(header.Size()), err
}

// SliceOf is [Log.Read] for a segment that is no log's, and that nobody appends to. It reads no
// batch that begins at offset upTo or behind it; math.MaxInt64: all may be read. A file with
// checksums of its own has verified the range, unless that is large and has left the page cache.
func SliceOf(s *segment.Segment, from, upTo int64, maxBytes int, minOne bool) (Slice, error) {
	p, err := s.Pin()
	if err != nil {
		return Slice{}, err
	}
	h, pos, err := p.Find(from, s.Size())
	end := s.Size()
	if err == nil && upTo < math.MaxInt64 {
		if _, end, err = p.Find(upTo, s.Size()); err == io.EOF {
			end, err = s.Size(), nil
		}
	}
	if err != nil {
		p.Release()
		return Slice{}, err
	}
	out := Slice{pin: p, segments: []*segment.Segment{s}, pos: pos, FirstOffset: h.BaseOffset}
	n := out.fit(end, int64(h.Size()), maxBytes, minOne)
	if out.size, out.cold = int(n), n > SmallRange && !p.File().Cached(pos, n); out.cold {
		return out, nil
	}
	if err := p.SelfVerify(pos, n); err != nil {
		p.Release()
		return Slice{}, err
	}
	return out, nil
}

// Position returns where the batch that holds offset, or the first behind it, starts. The log end
// is a valid offset. Errors are as of Read.
func (l *Log) Position(offset int64) (Position, error) {
	end := l.End()
	if offset == end.Offset {
		return end, nil
	}
	s, err := l.Read(offset, 1, end, false)
	if err != nil {
		return Position{}, err
	}
	defer s.Release()
	if s.pin == nil {
		return Position{Offset: offset, SegmentBase: end.SegmentBase, Pos: end.Pos}, nil
	}
	return Position{Offset: offset, SegmentBase: s.pin.Segment().Base, Pos: int32(s.pos)}, nil
}

// Batch returns the bytes of the whole batch that holds offset, or of the first behind it, checked
// against its CRC, in dst if it is large enough. io.EOF means that there is none.
func (l *Log) Batch(offset int64, dst []byte) ([]byte, error) {
	s, err := l.Read(offset, 0, l.End(), true)
	if err != nil {
		return nil, err
	}
	defer s.Release()
	if s.size == 0 {
		return nil, io.EOF
	}
	if cap(dst) < s.size {
		dst = make([]byte, s.size)
	}
	dst = dst[:s.size]
	if _, err := l.ReadIntact(&s, dst); err != nil {
		return nil, err
	}
	return dst, nil
}

// OffsetForTimestamp finds the first record at or behind the log start whose timestamp is at least
// ts (ms), and the leader epoch it was written in. Source: Kafka's
// UnifiedLog.fetchOffsetByTimestamp.
func (l *Log) OffsetForTimestamp(ts int64) (offset, timestamp int64, epoch int32, found bool, err error) {
	defer l.beginScan()()
	var r record.Summary
	err = retry(func() (err error) {
		r, epoch, found, err = l.segments.findTimestamp(ts, l.ReadableStart())
		return err
	})
	return r.Offset, r.Timestamp, epoch, found, err
}

// newScans returns slots for as many scans as the processors can do, and some that wait for the
// disk.
func newScans() chan struct{} { return make(chan struct{}, 4+runtime.GOMAXPROCS(0)) }

// scanHeldFor is how long a scan keeps its slot. A scan whose read hangs must not hold up others.
const scanHeldFor = time.Second

// beginScan waits for a slot of h.scans. The caller calls end after its scan.
func (h *home) beginScan() (end func()) {
	h.scans <- struct{}{}
	timer := time.AfterFunc(scanHeldFor, func() { <-h.scans })
	return func() {
		if timer.Stop() {
			<-h.scans
		}
	}
}

// retry calls f again if it fails because a segment was deleted, compacted or corrected
// meanwhile.
func retry(f func() error) (err error) {
	for range readRetries {
		if err = f(); !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errBytesChanged) {
			break
		}
	}
	return err
}

// A TimedOffset is a record that a search by timestamp has found. All fields are -1 if there is
// none.
type TimedOffset = segment.TimedOffset

// MaxTimestamp finds the first record with the highest timestamp among those on this disk from the
// log start offset up to, but not including, offset to.
func (l *Log) MaxTimestamp(to int64) (found TimedOffset, err error) {
	defer l.beginScan()()
	err = retry(func() (err error) {
		found, err = l.segments.maxTimestamp(l.ReadableStart(), to)
		return err
	})
	return found, err
}

func (ss *segmentSet) findTimestamp(ts, start int64) (r record.Summary, epoch int32, found bool, err error) {
	segments := *ss.Load()
	for _, s := range segments[max(0, segmentAt(segments, start)):] {
		if r, epoch, found, err = s.FindTimestamp(ts, start); found || err != nil {
			return r, epoch, found, err
		}
	}
	return r, UnknownEpoch, false, nil
}

func (ss *segmentSet) maxTimestamp(start, to int64) (TimedOffset, error) {
	segments := *ss.Load()
	var ranges []segment.TimeRange
	for _, s := range segments[max(0, segmentAt(segments, start)):] {
		if s.Base >= to {
			break
		}
		ceiling, err := s.LargestTimestamp()
		if err != nil {
			return segment.NoTimedOffset, err
		}
		ranges = append(ranges, segment.TimeRange{Base: s.Base, Ceiling: ceiling, Search: func() (TimedOffset, error) { return s.MaxTimestamp(start, to) }})
	}
	return segment.MaxTimestampOf(segment.NoTimedOffset, ranges)
}
