package storage

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sort"

	"ottla/internal/record"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/segment"
)

// A Slice is a range of bytes of one segment, pinned: it stays readable when the segment is
// deleted. It must be released. It serves one goroutine.
//
// Bytes are verified before SendRange or ReadInto passes them on, also if they have left the page
// cache since the read. By then the size is fixed. So if a batch turns out to be corrupt, the rest
// of the Slice is the beginning of a batch that does not fit, which readers ignore. Their next read
// meets the corruption. If it is the first batch, nothing can be sent.
type Slice struct {
	pin      *segment.Pin
	log      *Log               // nil if the segment is no log's; then nothing is verified
	segments []*segment.Segment // of the log, when it was read
	class    iosched.Class
	pos      int64
	size     int
	intact   int  // bytes before the first corrupt batch; 0 while none is known
	cold     bool // a [Stream] has to load it
	// Spared is how many bytes of a batch that does not fit were left out. Kafka would send them,
	// and count them towards the minimum of a Fetch.
	Spared int
	// FirstOffset is the base offset of the first batch, at or below the offset asked for.
	FirstOffset int64
}

// Size returns the bytes of the range. The last batch may be cut off.
func (s *Slice) Size() int { return s.size }

// EndsSegment reports whether the range has the last byte of its segment.
func (s *Slice) EndsSegment() bool {
	return s.size > 0 && s.pos+int64(s.size) == s.pin.Segment().Size()
}

// EndsAt reports whether the range has records, and ends at a position.
func (s *Slice) EndsAt(end Position) bool {
	return s.size > 0 && s.pin.Segment().Base == end.SegmentBase && !s.pin.Segment().Compacted && s.pos+int64(s.size) == int64(end.Pos)
}

// SendRange writes n bytes from byte at of the range to w, by sendfile where file and connection
// allow. It returns how many bytes went out. A *CorruptError says that bytes are corrupt which the
// reader cannot be told to ignore.
func (s *Slice) SendRange(w io.Writer, at, n int) (sent int64, err error) {
	intact, err := s.intactBytes(at, n)
	if err == nil && intact > 0 {
		sent, err = s.pin.File().SendTo(w, s.pos+int64(at), int64(intact))
		s.pin.Segment().NoteRead(err)
	}
	if err == nil && sent != int64(intact) {
		err = io.ErrUnexpectedEOF // the log was truncated below: the reader was given more than it may see
	}
	if err != nil || intact == n {
		return sent, err
	}
	padding := make([]byte, n-intact)
	record.Pad(padding, at+intact-s.intact, s.size-s.intact)
	padded, err := w.Write(padding)
	return sent + int64(padded), err
}

// ReadInto copies the range to dst, as much as fits, and returns how much that was. Errors are as
// of SendRange.
func (s *Slice) ReadInto(dst []byte) (int, error) {
	n := min(len(dst), s.size)
	intact, err := s.intactBytes(0, n)
	if err != nil || n == 0 {
		return 0, err
	}
	if n, err := s.pin.ReadRecords(dst[:intact], s.pos); err != nil {
		s.pin.Segment().NoteRead(err)
		return n, fmt.Errorf("read %s at %d: %w", s.pin.File().Name(), s.pos, err)
	}
	if intact < n {
		record.Pad(dst[intact:n], 0, s.size-intact)
	}
	return n, nil
}

// verifyTries is how often bytes are verified that keep leaving the page cache before they are
// sent.
const verifyTries = 3

// intactBytes verifies the n bytes from byte at of the range, unless they need no check. It returns
// how many of them lie before the first batch that is corrupt or unreadable.
func (s *Slice) intactBytes(at, n int) (int, error) {
	if s.log == nil || n == 0 {
		return n, nil
	}
	if s.intact > 0 {
		n = max(0, min(n, s.intact-at))
	}
	from, to := s.pos+int64(at), s.pos+int64(at+n)
	end, err := s.verifyUpTo(from, to)
	if end = s.pin.Segment().IntactUpTo(s.pos, end); n == 0 || end == to {
		return n, nil
	}
	if end < from || end == s.pos { // to clients, a response without a whole batch is an error
		if err == nil {
			err = &CorruptError{Path: s.pin.File().Name(), Pos: end, Reason: "the batch has become corrupt while it was read"}
		}
		return 0, err
	}
	s.intact = int(end - s.pos)
	return s.intact - at, nil
}

// verifyUpTo verifies those of bytes [from, to) of the segment that need it. After an error, end is
// the byte up to which it has come; else it is to.
func (s *Slice) verifyUpTo(from, to int64) (end int64, err error) {
	for range verifyTries {
		if s.pin.FirstUnverified(from, to) == to {
			break
		}
		if end, err = s.verify(context.Background(), from, to, integrity.Read); err != nil {
			return min(end, to), err
		}
	}
	return to, nil
}

// load loads and verifies the whole range. Sending it meets any error.
func (s *Slice) load(ctx context.Context) {
	if s.log == nil {
		_ = s.pin.SelfVerify(s.pos, int64(s.size))
		return
	}
	_, _ = s.verify(ctx, s.pos, s.pos+int64(s.size), integrity.Read)
}

// verify checks the batches that have unverified bytes in [from, to) of the segment, and reports to
// the log's integrity what it finds. It returns the byte that it has reached.
func (s *Slice) verify(ctx context.Context, from, to int64, by integrity.Finder) (int64, error) {
	found, upTo, err := s.pin.Verify(ctx, s.class, from, to, s.segmentEnd())
	return upTo, s.report(found, err, by)
}

// check is verify for any number of bytes, also verified ones.
func (s *Slice) check(from, to int64, by integrity.Finder) error {
	found, err := s.pin.Segment().Check(s.pin, s.pin.FileFor(s.class), from, to, s.segmentEnd())
	return s.report(found, err, by)
}

// segmentEnd returns the first offset after the slice's segment.
func (s *Slice) segmentEnd() int64 {
	in, segments := s.pin.Segment(), *s.log.segments.Load()
	i := segmentAt(segments, in.Base)
	if i < 0 || segments[i] != in { // it was replaced or deleted since the read
		segments, i = s.segments, segmentAt(s.segments, in.Base)
	}
	return s.log.segments.nextOffset(segments, i)
}

// report passes on the result of a check, and returns its error.
func (s *Slice) report(found []segment.Damage, err error, by integrity.Finder) error {
	in := s.pin.Segment()
	s.log.integrity.reportDamage(in, by, found)
	s.log.integrity.reportUnreadable(in, by, err)
	in.NoteRead(err)
	return err
}

// MarkUnverified has the next read of the range verify it, even if it is in the page cache. It is
// for bytes that a client seems to reject.
func (s *Slice) MarkUnverified() {
	if s.log != nil && s.pin != nil {
		s.pin.Segment().MarkUnverified(s.pos, s.pos+int64(s.size))
	}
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
