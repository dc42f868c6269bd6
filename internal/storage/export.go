package storage

import (
	"fmt"
	"io/fs"
	"math"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/segment"
)

// An Export is a segment that changes no more, with all that a log elsewhere would need to go on
// behind it. It stays readable when the segment is deleted. It must be released.
type Export struct {
	pin          *segment.Pin
	compiled     *segment.Segment // is no part of the log, and removed in the end; nil: it is one
	records      *stableReader    // the segment's file as it was checked
	Base, Next   int64            // offsets [Base, Next)
	MaxTimestamp int64            // ms; -1 if no record has one
	Arrived      int64            // by when all records had arrived in the cluster, ms
	Epochs       []EpochStart     // leader epochs of the records, the first from Base on
	Indexes      Indexes
}

// Indexes are what belongs to a segment beside its records, as the files of a log have it.
type Indexes struct {
	Offsets, Times []byte
	Aborted        []byte // transactions that markers in the segment aborted; empty if there are none
	Producers      []byte // snapshot of the producers as of the segment's end
	Epochs         []byte // checkpoint of all leader epochs up to there
}

// recordsOf returns the reader for an Export of the first size bytes of a pinned segment.
func recordsOf(p *segment.Pin, size int64) *stableReader {
	return newStableReader(p.FileFor(iosched.Upload), size)
}

// Size returns the bytes of the segment's records.
func (e *Export) Size() int64 { return e.records.size }

// ReadAt reads the segment's records. It fails if they differ from those that were checked, and
// once the segment is truncated.
func (e *Export) ReadAt(b []byte, off int64) (int, error) {
	n, err := e.records.ReadAt(b, off)
	if e.pin.Segment().Size() < e.Size() { // read second: a truncation lowers it before the file changes
		return 0, fmt.Errorf("the segment at offset %d was truncated", e.Base)
	}
	return n, err
}

// Checksum returns the CRC-32C of bytes [from, to) of the records that were checked.
func (e *Export) Checksum(from, to int64) (uint32, error) { return e.records.checksum(from, to) }

// Release lets go of the segment.
func (e *Export) Release() {
	e.pin.Release()
	if e.compiled != nil {
		e.compiled.Drop()
		_ = e.compiled.Remove() // else the next start does it
	}
}

// Compile returns an Export of batches that the log does not have itself: write appends them to a
// segment that begins at offset base, of at most so many bytes. The caller adds which offset is
// Next, and what was known at that: Arrived, Epochs, Indexes.Producers and Indexes.Epochs.
func (l *Log) Compile(base, size int64, write func(*segment.Active) error) (e *Export, err error) {
	if err := l.space.claimForCopy(l, size); err != nil {
		return nil, err
	}
	files := l.segments.files(base)
	files.Mark = ".compiled.tmp" // a start removes what is called so
	files.Epochs = nil           // the log may have forgotten those of these batches
	a, err := segment.Create(files, l.cache, l.Config().IndexInterval)
	if err != nil {
		return nil, l.dir.classifyRewrite(err)
	}
	defer func() {
		if err != nil {
			a.Drop()
			_ = files.Remove()
		}
	}()
	a.WriteAs(iosched.Compaction)
	if err := write(a); err != nil {
		return nil, err
	}
	s, err := a.Seal()
	if err != nil {
		return nil, l.dir.classifyRewrite(err)
	}
	p, err := s.Pin()
	if err != nil {
		return nil, err
	}
	e = &Export{pin: p, compiled: s, records: recordsOf(p, s.Size()), Base: base}
	if _, err = s.Check(p, e.records, 0, e.Size(), math.MaxInt64); err == nil {
		err = e.describe(s)
	}
	if err != nil {
		p.Release()
		return nil, err
	}
	return e, nil
}

// describe adds what a checked segment itself knows. It fails if that is corrupt.
func (e *Export) describe(s *segment.Segment) (err error) {
	if err := s.AnyCorruption(); err != nil {
		return err
	}
	if e.MaxTimestamp, err = s.LargestTimestamp(); err != nil {
		return err
	}
	x := &e.Indexes
	if x.Offsets, err = vfs.ReadFile(s.FS, s.Path(segment.IndexSuffix)); err != nil {
		return fmt.Errorf("read index: %w", err)
	}
	if x.Times, err = vfs.ReadFile(s.FS, s.Path(segment.TimeIndexSuffix)); err != nil {
		return fmt.Errorf("read index: %w", err)
	}
	x.Aborted = segment.EncodeAborted(s.Aborted())
	return nil
}

// SegmentEnd returns the offset after the segment that [Log.Export] would choose, and its largest
// timestamp in ms. It does not check the segment's batches.
func (l *Log) SegmentEnd(from int64) (next, maxTimestamp int64, err error) {
	err = retry(func() error {
		segments := *l.segments.Load()
		i := max(0, segmentAt(segments, from))
		next = l.segments.nextOffset(segments, i)
		maxTimestamp, err = segments[i].LargestTimestamp()
		return err
	})
	return next, maxTimestamp, err
}

// Export returns the segment that holds offset from, if that is sealed and ends at or below upTo;
// else nil. All its batches are checked first, since every replica will delete its own for the
// copy. A *CorruptError says that a part of the segment is corrupt.
func (l *Log) Export(from, upTo int64) (e *Export, err error) {
	err = retry(func() error {
		e, err = l.export(from, upTo)
		return err
	})
	return e, err
}

// IsExportable reports whether the segment that holds offset from is sealed, and ends at or below
// upTo. [Log.Export] may still have to wait for its repair.
func (l *Log) IsExportable(from, upTo int64) bool {
	segments := *l.segments.Load()
	return isFinal(segments, max(0, segmentAt(segments, from)), upTo)
}

// isFinal reports whether segment i is sealed, and ends at or below upTo. The last one does not
// count, although it is sealed during a truncation.
func isFinal(segments []*segment.Segment, i int, upTo int64) bool {
	return i < len(segments)-1 && segments[i].Active() == nil && segments[i+1].Base <= upTo
}

func (l *Log) export(from, upTo int64) (*Export, error) {
	segments := *l.segments.Load()
	i := max(0, segmentAt(segments, from))
	s, next := segments[i], l.segments.nextOffset(segments, i)
	if !isFinal(segments, i, upTo) {
		return nil, nil
	}
	if gap, ok := l.Integrity().NextMissing(max(s.Base, l.LocalStart()), false); ok && gap.From < next { // other replicas would delete their records for the copy
		return nil, nil
	}
	if l.Integrity().AwaitsProducersIn(l.StartOffset(), next) { // other replicas would restore theirs from the copy's snapshot
		return nil, nil
	}
	p, err := s.Pin()
	if err != nil {
		return nil, err
	}
	e := &Export{pin: p, records: recordsOf(p, s.Size()), Base: s.Base, Next: next, Epochs: l.epochs.Between(s.Base, next)}
	e.Arrived = l.segments.arrivals.by(next)
	if err := l.fill(e, segments, i); err != nil {
		p.Release()
		return nil, err
	}
	return e, nil
}

// fill checks all batches of the Export of segment i, and completes it.
func (l *Log) fill(e *Export, segments []*segment.Segment, i int) (err error) {
	s := segments[i]
	// The logs of a directory take turns, so that one segment is uploaded while the next is read.
	// Checks that shared the disk would end together, and their uploads would then take all CPUs
	// while the disk is idle.
	l.exporting <- struct{}{}
	err = l.check(e.pin, e.records, segments, i, 0, e.Size(), integrity.Verification)
	<-l.exporting
	if err != nil {
		return err
	}
	if err := e.describe(s); err != nil {
		return err
	}
	x := &e.Indexes
	x.Epochs = encodeEpochs(l.epochs.Between(0, e.Next))
	if x.Producers, err = l.producers.snapshotAfter(segments, i); err == nil && s.IsDisplaced() {
		err = fmt.Errorf("the segment was replaced: %w", fs.ErrNotExist) // and what was read may be another's
	}
	return err
}
