package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"runtime"
	"slices"
	"sort"

	"ottla/internal/record"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/segment"
)

// readRetries bounds how often a read looks again that met a segment just being deleted or cut;
// each time the list of segments has changed.
const readRetries = 16

// A Slice is a range of bytes of one segment, pinned: it stays readable when the segment is
// deleted. It must be released. It serves one goroutine.
type Slice struct {
	pin        *segment.Pin
	segments   []*segment.Segment // of the log, when it was read
	pos        int64
	size       int
	replicates bool // see ForFollower
	// FirstOffset is the base offset of the first batch, at or below the offset asked for.
	FirstOffset int64
}

// Size returns the bytes of the range. The last batch may be cut off.
func (s *Slice) Size() int { return s.size }

// ForFollower says that the range is read for a follower, which the disk's scheduler tells from
// clients.
func (s *Slice) ForFollower() { s.replicates = true }

func (s *Slice) class() iosched.Class {
	if s.replicates {
		return iosched.Replication
	}
	return iosched.Read
}

// EndsSegment reports whether the range has the last byte of its segment.
func (s *Slice) EndsSegment() bool {
	return s.size > 0 && s.pos+int64(s.size) == s.pin.Segment().Size()
}

// SendRange writes n bytes from byte at of the range to w, by sendfile where file and connection
// allow. It returns how many bytes went out.
func (s *Slice) SendRange(w io.Writer, at, n int) (int64, error) {
	if n == 0 {
		return 0, nil
	}
	sent, err := s.pin.SendTo(s.class(), w, s.pos+int64(at), int64(n), int64(s.size-at-n))
	s.pin.Segment().NoteRead(err)
	if err == nil && sent != int64(n) {
		err = io.ErrUnexpectedEOF // the log was truncated below: the reader was given more than it may see
	}
	return sent, err
}

// ReadInto copies the range to dst, as much as fits, and returns how much that was.
func (s *Slice) ReadInto(dst []byte) (int, error) {
	n := min(len(dst), s.size)
	if n == 0 {
		return 0, nil
	}
	if n, err := s.pin.ReadRecords(s.class(), dst[:n], s.pos); err != nil {
		s.pin.Segment().NoteRead(err)
		return n, fmt.Errorf("read %s at %d: %w", s.pin.File().Name(), s.pos, err)
	}
	return n, nil
}

// EndsBefore reports whether the range is of a segment older than that of upTo, to which it was
// read: it grows no more, and what comes next is no part of it. It is false if the segment of upTo
// is not known.
func (s *Slice) EndsBefore(upTo Position) bool {
	return s.pin != nil && upTo.Pos >= 0 && s.pin.Segment().Base < upTo.SegmentBase
}

// Release lets go of the segment. Further calls do nothing.
func (s *Slice) Release() {
	if s.pin != nil {
		s.pin.Release()
		s.pin, s.size = nil, 0
	}
}

// Aborted returns the aborted transactions that touch offsets [from, upTo), in the order of their
// markers: what a read_committed fetch of that range must tell the client. from is where the Slice
// was read. It makes no difference if segments were deleted since. Source: Kafka's
// TransactionIndex.collectAbortedTxns.
func (s *Slice) Aborted(from, upTo int64) []AbortedTxn { return abortedIn(s.segments, from, upTo) }

// AbortedWithin is Aborted, without the transactions that begin behind the bytes of the Slice. A
// reader far from upTo would be told of all up to there, with each read. Source: Kafka's
// LocalLog.addAbortedTransactions.
func (s *Slice) AbortedWithin(from, upTo int64) []AbortedTxn {
	later := s.segments[max(0, segmentAt(s.segments, from)):]
	if s.size == 0 || !slices.ContainsFunc(later, func(in *segment.Segment) bool { return len(abortedFrom(in, from)) > 0 }) {
		return nil // and no header has to be read
	}
	if end, ok := s.pin.OffsetBehind(s.pos, s.pos+int64(s.size)); ok && end > from {
		upTo = min(upTo, end)
	}
	return s.Aborted(from, upTo)
}

// abortedFrom returns the transactions that a segment's markers at an offset or later have aborted.
func abortedFrom(in *segment.Segment, offset int64) []AbortedTxn {
	all := in.Aborted()
	return all[sort.Search(len(all), func(i int) bool { return all[i].LastOffset >= offset }):]
}

// Aborted is [Slice.Aborted] for any offsets. here is false if offset from is not on this disk:
// then markers may be in remote storage only.
func (l *Log) Aborted(from, upTo int64) (found []AbortedTxn, here bool) {
	segments := *l.segments.Load()
	if from < segments[0].Base {
		return nil, false
	}
	return abortedIn(segments, from, upTo), true
}

func abortedIn(segments []*segment.Segment, from, upTo int64) (found []AbortedTxn) {
	for _, in := range segments[max(0, segmentAt(segments, from)):] {
		for _, a := range abortedFrom(in, from) {
			if a.FirstOffset < upTo {
				found = append(found, a)
			}
			if a.LastStableOffset >= upTo {
				return found
			}
		}
	}
	return found
}

// Read pins the bytes that begin with the batch that holds offset from, or the first behind it, and
// end before upTo. They are at most maxBytes, and nothing if the first batch is larger; if minOne
// is set that batch is there whole. The range lies in one segment. It is empty if from is at upTo
// or behind. An offset below the log start or above the log end is an *OffsetOutOfRangeError. An
// offset below LocalStart is ErrRemote. A *CorruptError means that the batch is rotten: its Next
// says where to go on.
//
// What has not been read since the log was opened is checked first. Otherwise Read allocates
// nothing, and it takes no lock.
func (l *Log) Read(from int64, maxBytes int, upTo Position, minOne bool) (Slice, error) {
	for range readRetries {
		s, err := l.read(from, maxBytes, upTo, minOne)
		if err == nil || !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, io.EOF) {
			return s, err
		}
	}
	return Slice{}, fmt.Errorf("read %s at %d: %w", l.tp, from, ErrClosed)
}

func (l *Log) read(from int64, maxBytes int, upTo Position, minOne bool) (Slice, error) {
	end := l.end.Load()
	if start := l.start.Load(); from < start || from > end.Offset {
		return Slice{}, &OffsetOutOfRangeError{Offset: from, Start: start, End: end.Offset}
	}
	if l.closed.Load() {
		return Slice{}, ErrClosed
	}
	if upTo.Offset > end.Offset {
		upTo = end.Position
	}
	if from >= upTo.Offset || maxBytes == 0 && !minOne {
		return Slice{}, nil
	}
	segments := *l.segments.Load()
	if from < segments[0].Base {
		if start := l.start.Load(); from < start { // it was raised just now
			return Slice{}, &OffsetOutOfRangeError{Offset: from, Start: start, End: end.Offset}
		}
		return Slice{}, ErrRemote
	}
	r := reading{l: l, segments: segments, from: from, maxBytes: maxBytes, minOne: minOne, upTo: upTo, end: end}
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
	segments []*segment.Segment
	from     int64
	maxBytes int
	minOne   bool
	upTo     Position
	end      *logEnd
}

// segment returns the slice of segment i, or one without a pin if there is nothing at from or
// behind it.
func (r *reading) segment(i int) (Slice, error) {
	s := r.segments[i]
	p, err := s.Pin()
	if err != nil {
		return Slice{}, err
	}
	out, err := r.slice(p)
	if err == nil && out.pin != nil && s.Checked(out.pos, out.pos+int64(out.size)) {
		return out, nil
	}
	for range checkRetries {
		from, to := out.pos, out.pos+int64(out.size)
		if headerDamaged(err) { // it hides what is behind
			from, to = 0, s.Size()
		} else if err != nil || s.Checked(from, to) {
			break
		}
		if err = r.check(p, i, from, to, err != nil); err == nil {
			out, err = r.slice(p)
		}
	}
	if err == io.EOF || err == nil && out.pin == nil {
		p.Release()
		return Slice{}, nil
	}
	if err != nil {
		p.Release()
		r.l.reportUnreadable(s, integrity.Read, err)
		return Slice{}, err
	}
	return out, nil
}

// check checks bytes [from, to) of segment i. Many readers may want that after a start; unless a
// damaged header was met, only the first does it.
func (r *reading) check(p *segment.Pin, i int, from, to int64, damaged bool) error {
	r.l.scans <- struct{}{}
	defer func() { <-r.l.scans }()
	if !damaged && r.segments[i].Checked(from, to) {
		return nil
	}
	return r.l.check(p, p.File(), r.segments, i, from, to, integrity.Read)
}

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

// slice finds what there is to read in the pinned segment, as far as is known sound.
func (r *reading) slice(p *segment.Pin) (Slice, error) {
	s := p.Segment()
	limit, err := r.limit(p)
	if err != nil || limit == 0 {
		return Slice{}, err
	}
	if err := s.Rotten(max(r.from, s.Base)); err != nil { // from may lie in a gap before the segment
		return Slice{}, err
	}
	first, pos, size, err := r.locate(p, limit)
	if err != nil {
		return Slice{}, err
	}
	n := min(int64(r.maxBytes), s.SoundUpTo(pos, limit)-pos)
	if n < size { // part of a batch is of no use
		n = 0
		if r.minOne {
			n = size
		}
	}
	if n, err = p.Readable(pos, n, size); err != nil {
		return Slice{}, err
	}
	return Slice{pin: p, segments: r.segments, pos: pos, size: int(max(0, n)), FirstOffset: first}, nil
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
	header, pos, err := p.Find(r.from, limit)
	return header.BaseOffset, pos, int64(header.Size()), err
}

// SliceOf is [Log.Read] for a segment that is no log's, and that nobody appends to. It reads no
// batch that begins at offset upTo or behind it; math.MaxInt64: all may be read. A file with
// checksums of its own has verified the range.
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
	n := min(int64(maxBytes), end-pos)
	if n < int64(h.Size()) {
		if n = 0; minOne {
			n = int64(h.Size())
		}
	}
	if err := p.SelfVerify(pos, n); err != nil {
		p.Release()
		return Slice{}, err
	}
	return Slice{pin: p, segments: []*segment.Segment{s}, pos: pos, size: int(n), FirstOffset: h.BaseOffset}, nil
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

// TimestampAt returns the largest timestamp, ms, of the batch that holds offset, or of the first
// behind it; found is false if there is none, or none with a timestamp. Errors are as of Read.
func (l *Log) TimestampAt(offset int64) (ts int64, found bool, err error) {
	s, err := l.Read(offset, 0, l.End(), true)
	if err != nil || s.size == 0 {
		return 0, false, err
	}
	defer s.Release()
	b := make([]byte, record.HeaderSize)
	if _, err := s.ReadInto(b); err != nil {
		return 0, false, err
	}
	h, err := record.ParseHeader(b)
	if err != nil {
		return 0, false, &CorruptError{Path: s.pin.File().Name(), Pos: s.pos, Reason: err.Error()}
	}
	return h.MaxTimestamp, h.MaxTimestamp >= 0, nil
}

// OffsetForTimestamp finds the first record at or behind the log start whose timestamp is at least
// ts (ms), and the leader epoch it was written in. Source: Kafka's
// UnifiedLog.fetchOffsetByTimestamp.
func (l *Log) OffsetForTimestamp(ts int64) (offset, timestamp int64, epoch int32, found bool, err error) {
	l.scans <- struct{}{}
	defer func() { <-l.scans }()
	var r record.Summary
	err = retry(func() (err error) {
		r, epoch, found, err = l.findTimestamp(ts)
		return err
	})
	return r.Offset, r.Timestamp, epoch, found, err
}

// newScans returns slots for as many scans as the processors can do, and some that wait for the
// disk.
func newScans() chan struct{} { return make(chan struct{}, 4+runtime.GOMAXPROCS(0)) }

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

func (l *Log) findTimestamp(ts int64) (r record.Summary, epoch int32, found bool, err error) {
	start, segments := l.ReadableStart(), *l.segments.Load()
	for _, s := range segments[max(0, segmentAt(segments, start)):] {
		if r, epoch, found, err = s.FindTimestamp(ts, start); found || err != nil {
			return r, epoch, found, err
		}
	}
	return r, UnknownEpoch, false, nil
}

// A TimedOffset is a record that a search by timestamp has found. All fields are -1 if there is
// none.
type TimedOffset = segment.TimedOffset

// MaxTimestamp finds the first record with the highest timestamp among those on this disk from the
// log start offset up to, but not including, offset to.
func (l *Log) MaxTimestamp(to int64) (found TimedOffset, err error) {
	l.scans <- struct{}{}
	defer func() { <-l.scans }()
	err = retry(func() (err error) {
		found, err = l.maxTimestamp(to)
		return err
	})
	return found, err
}

func (l *Log) maxTimestamp(to int64) (TimedOffset, error) {
	start, segments := l.ReadableStart(), *l.segments.Load()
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
