package segment

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// A transaction marker decides about all records of its transaction, so its corruption costs more
// than that of any other batch. It is also so small that its CRC can correct one byte.

// restoreMarker corrects the batch at pos in the file, if it is a transaction marker with one
// corrupt byte, and reports whether it did. The write changes one byte, and gives the file the
// content that it was written with. So it is safe beside readers, and in a sealed segment too.
func (s *Segment) restoreMarker(log io.ReaderAt, pos int64) (restored bool, err error) {
	if s.Size()-pos < record.EndTxnBatchSize {
		return false, nil
	}
	b := make([]byte, record.EndTxnBatchSize)
	if _, err := log.ReadAt(b, pos); err != nil {
		return false, fmt.Errorf("read %s at %d: %w", s.Path(LogSuffix), pos, err)
	}
	corrupt := slices.Clone(b)
	at, ok := record.RestoreEndTxnBatch(b)
	if !ok {
		return false, nil
	}
	if restored, err = s.overwrite(pos, corrupt, b); restored {
		s.cache.logger.Warn("corrected a corrupt byte of a transaction marker by its CRC", "segment", s.Path(LogSuffix), "position", pos+int64(at))
	}
	return restored, err
}

// overwrite durably replaces the corrupt bytes at pos of the .log file by those that it was written
// with, and reports whether the file has these now. It does not if the disk is full, or if the file
// is no longer the segment's.
func (s *Segment) overwrite(pos int64, corrupt, intact []byte) (done bool, err error) {
	if _, err := s.FS.Stat(s.Path(LogSuffix)); err != nil || s.IsDisplaced() || pos >= s.Size() { // a deleted file must not be made again
		return false, nil
	}
	f, err := s.FS.OpenReadWrite(s.Path(LogSuffix))
	if err != nil {
		return false, fmt.Errorf("restore corrupt bytes: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	now := make([]byte, len(corrupt))
	if _, err := f.ReadAt(now, pos); err != nil || !slices.Equal(now, corrupt) {
		return err == nil && slices.Equal(now, intact), nil // another reader was quicker, or the name is another file's
	}
	if _, err = f.WriteAt(intact, pos); vfs.Full(err) {
		return false, nil
	}
	if err == nil {
		err = f.Sync()
	}
	if err != nil {
		return false, fmt.Errorf("restore corrupt bytes: %w", err)
	}
	return true, nil
}

// nextRestored is scanner.next for a scanner of the segment's own file. It corrects a transaction
// marker that can be corrected, instead of returning it as damage.
func (s *Segment) nextRestored(sc *scanner, pos, due int64) (h record.Header, damage *corruption, err error) {
	if h, damage, err = sc.next(pos, due); err != nil || damage == nil {
		return h, damage, err
	}
	// A marker's length has one byte that is not zero. If the offset is gone too, a crash has torn
	// the write, and may have taken the leader epoch with it.
	if sc.unsynced != nil && sc.unsynced(due) {
		if torn, err := sc.zeros(pos, min(pos+lengthEnd, sc.end)); torn || err != nil {
			return h, damage, err
		}
	}
	if restored, err := s.restoreMarker(sc.f, pos); err != nil || !restored {
		return h, damage, err
	}
	sc.discard()
	return sc.next(pos, due)
}

// A ProducerBatch is what a ProducerWalker finds: a batch, or corruption.
type ProducerBatch struct {
	Header record.Header
	Pos    int64                // bytes from the start of the file
	Marker *record.EndTxnMarker // set if the batch is one
	// Gap, if set, has the offsets of a corrupt stretch. Then the fields above are zero.
	Gap           *Damage
	MayHideMarker bool // the gap may have held transaction markers
}

// A ProducerWalker goes over the batches of a segment to rebuild the state of their producers. It
// reads only headers where their neighbours confirm them. It checks the CRC of markers, of the
// batches that open a transaction or do not continue their producer's last one, and of those whose
// length and last offset the next batch does not confirm.
type ProducerWalker struct {
	p      *Pin
	w      Walker
	due    int64 // the first offset behind the last batch
	isOpen func(producerID int64) bool
	next   map[int64]sequel // by producer id
}

// A sequel is what a header has if it continues its producer's last batch.
type sequel struct {
	epoch         int16
	sequence      int32
	transactional bool
}

// WalkProducers begins at or before the batch that holds offset from. isOpen reports whether a
// producer has an open transaction, by the batches so far. The walker must be closed.
func (p *Pin) WalkProducers(from int64, isOpen func(producerID int64) bool) (*ProducerWalker, error) {
	h, pos, err := p.Find(from, p.s.Size())
	due := max(from, p.s.Base)
	switch {
	case err == nil:
		due = max(min(due, h.BaseOffset), p.s.Base)
	case err != io.EOF && !errors.As(err, new(*CorruptError)):
		return nil, err
	}
	if r := p.s.corruptionHolding(max(from, p.s.Base)); r != nil { // Find passes over known corruption
		pos, due = r.from, r.From
	}
	p.RestoreHeaders(pos, p.s.Size())
	return &ProducerWalker{p: p, w: Walk(p.File(), pos, p.s.Size()), due: due, isOpen: isOpen, next: map[int64]sequel{}}, nil
}

// Close releases the walker's memory.
func (w *ProducerWalker) Close() { w.w.Close() }

// Next returns the next batch or gap, and io.EOF at the end of the segment.
func (w *ProducerWalker) Next() (ProducerBatch, error) {
	for {
		b, err := w.read()
		if !errors.As(err, new(*CorruptError)) {
			return b, err
		}
		if b, err := w.passOver(b.Pos); b.Gap != nil || err != nil {
			return b, err
		}
	}
}

// read reads the batch at the walker's position. After a *CorruptError only Pos is valid.
func (w *ProducerWalker) read() (b ProducerBatch, err error) {
	if b.Header, b.Pos, err = w.w.Next(); err != nil {
		return b, err
	}
	h := &b.Header
	mayBeMarker := h.Attributes.Control() || h.HasProducer() && h.Size() == record.EndTxnBatchSize
	if mayBeMarker || !w.continuesProducer(h) || !w.continuesAt(h.NextOffset()) {
		raw, err := w.p.readBatch(h, b.Pos)
		if err != nil {
			return b, err
		}
		if h.Attributes.Control() && h.HasProducer() {
			if marker, ok, err := record.ParseEndTxnMarker(raw); ok && err == nil {
				b.Marker = &marker
			}
		}
	}
	if h.HasProducer() && !h.Attributes.Control() {
		w.next[h.ProducerID] = sequel{h.ProducerEpoch, (h.LastSequence() + 1) & math.MaxInt32, h.Attributes.Transactional()}
	}
	w.due = max(w.due, h.NextOffset())
	return b, nil
}

// continuesProducer reports whether a batch has no producer, or follows its producer's last batch
// in the same epoch and transaction.
func (w *ProducerWalker) continuesProducer(h *record.Header) bool {
	transactional := h.Attributes.Transactional()
	if h.ProducerID == record.NoProducerID {
		return !transactional
	}
	next, known := w.next[h.ProducerID]
	return known && next == sequel{h.ProducerEpoch, h.BaseSequence, transactional} && (!transactional || w.isOpen(h.ProducerID))
}

// continuesAt reports whether the batch at the walker's position begins at offset.
func (w *ProducerWalker) continuesAt(offset int64) bool {
	b, err := w.w.bytes(w.w.pos, 8) // an error comes again when that batch is read
	return err == nil && len(b) == 8 && int64(binary.BigEndian.Uint64(b)) == offset
}

// passOver moves the walker from corruption at pos to the next intact batch, which is the one at
// pos if it can be restored. It returns the gap in between, if offsets are missing there.
func (w *ProducerWalker) passOver(pos int64) (b ProducerBatch, err error) {
	s := w.p.s
	w.w.n = 0 // a restored marker is read again
	if restored, err := s.restoreMarker(w.p.File(), pos); restored || err != nil {
		w.w.pos = pos
		return b, err
	}
	next, h, err := newScanner(w.p.File(), w.p.log.Name(), s.Base, w.w.end).resync(pos+1, w.due)
	if err != nil {
		return b, err
	}
	head, err := w.w.bytes(pos, record.HeaderSize)
	if err != nil {
		return b, err
	}
	if w.w.pos = next; h.BaseOffset == w.due {
		return b, nil
	}
	gap := &Damage{From: w.due, To: max(h.BaseOffset, w.due+1), Reason: "corrupt batches"}
	return ProducerBatch{Gap: gap, MayHideMarker: record.MayHideEndTxn(head, next-pos)}, nil
}

// TornMayHideMarker reports whether the corrupt bytes in the file at path may have included a
// transaction marker. An empty file, or one that cannot be read, rules nothing out.
func TornMayHideMarker(fsys vfs.FS, path string) bool {
	f, err := fsys.Open(path)
	if err != nil {
		return true
	}
	defer f.Close()
	size, err := f.Size()
	head := make([]byte, record.Overhead)
	if err == nil {
		_, err = f.ReadAt(head, 0)
	}
	return err != nil || record.MayHideEndTxn(head, size)
}

// CorrectAborted adds transactions to the segment's transaction index, durably. Where it has an
// entry for the same marker, the earlier offsets hold: an entry that was made while records were
// missing may name only the end of its transaction. Nobody may append to the segment or sync it
// meanwhile. After a crash the index is the old one or the new one.
func (s *Segment) CorrectAborted(found []AbortedTxn) error {
	list := slices.Clone(s.Aborted())
	for _, t := range found {
		i, there := slices.BinarySearchFunc(list, t, func(x, y AbortedTxn) int { return cmp.Compare(x.LastOffset, y.LastOffset) })
		if !there {
			list = slices.Insert(list, i, t)
		}
		list[i].FirstOffset, list[i].LastStableOffset = min(list[i].FirstOffset, t.FirstOffset), min(list[i].LastStableOffset, t.LastStableOffset)
	}
	if slices.Equal(list, s.Aborted()) {
		return nil
	}
	var sums []byte
	for _, t := range list {
		sums = binary.BigEndian.AppendUint32(sums, t.checksum())
	}
	err := s.FS.Remove(s.Path(TxnChecksumSuffix))
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = s.FS.SyncDir(s.Dir)
	}
	if a := s.writer; a != nil {
		a.abortedInFile, a.checksumsInFile = -1, -1 // its next sync writes both files, whatever happens here
	}
	if err == nil {
		err = vfs.WriteFileAtomic(s.FS, s.Path(TxnIndexSuffix), EncodeAborted(list))
	}
	if err == nil {
		err = vfs.WriteFileAtomic(s.FS, s.Path(TxnChecksumSuffix), sums)
	}
	if err != nil {
		return fmt.Errorf("correct transaction index: %w", err)
	}
	s.aborted.Store(&list)
	return nil
}
