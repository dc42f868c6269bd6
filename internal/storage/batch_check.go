package storage

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/segment"
)

// A read sends bytes from the page cache to the socket, and does not look at them. So these verify
// a log's batches, and report the corruption that they find to its integrity:
//
//   - A read of bytes that come from the disk, or that a consumer keeps fetching, see [Slice].
//   - The scrub, for all sealed segments.
//   - Each upload to the object store, and each compaction.
//   - A read for the broker's own use, see [Log.ReadIntact].
//   - A read for the repair of another replica, or after a follower has met a wrong CRC, see
//     [Log.Verify].

// check checks the batches of segment i around bytes [from, to), and reports those that are
// corrupt. No reader is led to them from then on. f reads the segment's file.
func (l *Log) check(p *segment.Pin, f io.ReaderAt, segments []*segment.Segment, i int, from, to int64, by integrity.Finder) error {
	found, err := segments[i].Check(p, f, from, to, l.segments.nextOffset(segments, i))
	l.integrity.reportDamage(segments[i], by, found)
	return err
}

// verifySegment checks every batch of segment i. through may wrap the file, or be nil. An error of
// the disk is reported too, and a success ends an earlier one.
func (l *Log) verifySegment(segments []*segment.Segment, i int, by integrity.Finder, through func(vfs.File) io.ReaderAt) error {
	s := segments[i]
	p, err := s.Pin()
	if errors.Is(err, fs.ErrNotExist) {
		return nil // deleted meanwhile
	}
	if err == nil {
		defer p.Release()
		file := p.FileFor(iosched.Scrub)
		f := io.ReaderAt(file)
		if through != nil {
			f = through(file)
		}
		err = l.check(p, f, segments, i, 0, s.Size(), by)
	}
	isOver := func(r integrity.Range) bool { return r.Kind == integrity.Unreadable && r.From == s.Base }
	l.integrity.reportUnreadable(s, by, err)
	if err == nil && slices.ContainsFunc(l.Integrity().Ranges, isOver) {
		l.integrity.update(func(s *integrity.State) { s.MarkReadable(isOver) })
	}
	return err
}

// checkAround checks the batches where a reader of whole segments has met corruption. So the log
// reports it, and its repair does not wait for the next scrub.
func (l *Log) checkAround(corrupt *CorruptError) error {
	segments := *l.segments.Load()
	base, _, ok := segment.ParseName(filepath.Base(corrupt.Path))
	i := segmentAt(segments, base)
	if !ok || i < 0 || segments[i].Base != base {
		return nil // deleted meanwhile
	}
	p, err := segments[i].Pin()
	if err != nil {
		return err
	}
	defer p.Release()
	return l.check(p, p.File(), segments, i, corrupt.Pos, corrupt.Pos+1, integrity.Read)
}

// Verify checks the batches that a read of maxBytes at offset from would get, up to the log's end,
// even if they were checked before. The next read meets what it has found.
func (l *Log) Verify(from int64, maxBytes int) {
	if s, err := l.Read(from, maxBytes, l.End(), true); err == nil {
		l.verify(&s)
		s.Release()
	}
}

// verify checks the batches of a slice, unless its segment is not in the log.
func (l *Log) verify(s *Slice) {
	if s.size > 0 && s.log == l {
		_ = s.check(s.pos, s.pos+int64(s.size), integrity.Verification) // the next read meets the error
	}
}

// ReadIntact is [Slice.ReadInto] for a slice of this log, and checks the CRC of each whole batch. A
// wrong one is reported to the log's integrity, and the error is a *CorruptError.
func (l *Log) ReadIntact(s *Slice, dst []byte) (int, error) {
	n, err := s.ReadInto(dst)
	for pos := 0; err == nil && n-pos >= record.HeaderSize; {
		h, corrupt := record.ParseHeader(dst[pos:n])
		if corrupt == nil && h.Size() > n-pos {
			break
		}
		if corrupt == nil {
			corrupt = record.CheckCRC(dst[pos:n])
		}
		if corrupt != nil {
			l.verify(s)
			return 0, &CorruptError{Path: s.pin.File().Name(), Pos: s.pos + int64(pos), Reason: corrupt.Error()}
		}
		pos += h.Size()
	}
	return n, err
}

// probe reads the batch that holds offset, or the first after it, and returns its base offset. That
// is math.MaxInt64 if there is none, or if it cannot be read. Corruption that was on the disk when
// the log was opened is reported by this.
func (l *Log) probe(offset int64) int64 {
	s, err := l.Read(offset, 1, l.End(), true)
	defer s.Release()
	if err != nil || s.pin == nil {
		return math.MaxInt64
	}
	return s.FirstOffset
}
