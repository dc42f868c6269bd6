package segment

import (
	"encoding/binary"
	"fmt"
	"slices"

	"ottla/internal/record"
)

// A batch's CRC covers neither its base offset nor its leader epoch. Both are recorded elsewhere
// too, so a corrupt one is found, and its value is restored in place:
//
//   - A base offset is fixed by the batch's neighbours where they leave no room for a gap, and by
//     an [anchor] where they do. The neighbour of a segment's last batch is the next segment's
//     name, the recovery point, or the end of the last append.
//   - A leader epoch is fixed by the log's checksummed leader epochs, or by two neighbours of the
//     same epoch. No other value is written: see leader_epochs.go.
//
// Every scan checks this, and so does a lookup in bytes that are unverified.

// headerEvidence is what a scanner holds batch headers against.
type headerEvidence struct {
	anchors anchorReader
	epochs  EpochSource // may be nil
	endsAt  int64       // an offset at which the file's batches may end; 0 if none is known
	// missing, if set, reports whether the offsets [from, to) are known to be lost.
	missing func(from, to int64) bool
	// unsynced, if set, reports whether a crash may have torn the batch at an offset.
	unsynced func(offset int64) bool
	// after is the batch that follows the file's last one; nil if it is not known.
	after *record.Header
	// segment is the one whose file is scanned. If it is nil, corrupt headers are only reported.
	segment  *Segment
	restored bool // a header was

	// falling is set if the last checkHeader has found that leader epochs fall.
	falling *corruption

	// Of the batch before: its leader epoch, -1 if there is none, and whether epochs contradicts
	// it.
	lastEpoch    int32
	lastDisputed bool
}

// examine has the scanner use what the segment knows, and restore the headers in its file.
func (r *scanner) examine(s *Segment) *scanner {
	if !s.IsDisplaced() { // else the anchors are another segment's
		r.anchors.files = s.Files
	}
	r.epochs, r.endsAt, r.segment = s.Epochs, s.next, s
	return r
}

// scanner returns a scanner of the whole pinned segment, which reads through a window.
func (p *Pin) scanner(w window) *scanner {
	w.path, w.end = p.log.Name(), p.s.Size()
	r := scannerOf(w, p.s.Base).examine(p.s)
	if a := p.s.writer; a != nil {
		r.end, r.endsAt = a.end()
	}
	return r
}

// checkHeader restores the base offset and the leader epoch of the batch at pos, if they are
// corrupt. due is the first offset after the batch before. bad says what is corrupt and could not
// be restored. Other corruption is left to [scanner.batch].
func (r *scanner) checkHeader(pos, due int64) (bad string, err error) {
	r.falling = nil
	h, ok, err := r.header(pos)
	if !ok || int64(h.Size()) > r.end-pos {
		return "", err
	}
	base, err := r.trueBase(&h, pos, due)
	if err != nil || base < due { // nothing says which leader epoch a batch at an unknown offset has
		return "", err
	}
	epoch, falling, err := r.checkEpoch(&h, pos, base)
	if err != nil || base == h.BaseOffset && epoch == h.LeaderEpoch && falling == nil {
		return "", err
	}
	if crc, err := r.crc(pos+crcStart, pos+int64(h.Size())); crc != h.CRC || err != nil {
		return "", err
	}
	if falling != nil {
		r.falling = falling
		return falling.Reason, nil
	}
	if r.segment != nil {
		// A write that lost its first sector leaves zeros in a base offset that ends that sector.
		torn := r.unsynced != nil && r.unsynced(base) && h.BaseOffset < base && sectorSize-pos%sectorSize < lengthEnd
		if done, err := r.segment.restoreHeader(&h, pos, base, epoch, torn); done || err != nil {
			r.discard()
			r.restored = done
			return "", err
		}
	}
	return fmt.Sprintf("batch has offset %d and leader epoch %d, but was written with %d and %d", h.BaseOffset, h.LeaderEpoch, base, epoch), nil
}

// header returns the header at pos. ok is false if there is none.
func (r *scanner) header(pos int64) (h record.Header, ok bool, err error) {
	if r.end-pos < record.HeaderSize {
		return h, false, nil
	}
	b, err := r.bytes(pos, record.HeaderSize)
	if err != nil {
		return h, false, err
	}
	h, invalid := record.ParseHeader(b)
	return h, invalid == nil, nil
}

// trueBase returns the base offset with which the batch at pos was written, as far as is known.
func (r *scanner) trueBase(h *record.Header, pos, due int64) (int64, error) {
	if base, ok := r.anchors.baseOf(pos, h.CRC); ok && base >= due {
		return base, nil
	}
	if h.BaseOffset == due {
		return due, nil
	}
	next, ok, err := r.header(pos + int64(h.Size()))
	if !ok {
		if r.missing != nil && r.missing(due, h.BaseOffset) { // an old recovery point may be where the lost records ended
			return h.BaseOffset, err
		}
		next.BaseOffset = r.endsAt
	}
	if h.LastOffsetDelta >= 0 && next.BaseOffset > 0 && next.BaseOffset == due+int64(h.LastOffsetDelta)+1 {
		return due, err
	}
	return h.BaseOffset, err
}

// restoreHeader writes a base offset and a leader epoch into the batch at pos, whose header is h,
// and reports whether it did. It warns of corruption unless a crash has torn the header.
func (s *Segment) restoreHeader(h *record.Header, pos, base int64, epoch int32, torn bool) (bool, error) {
	corrupt := make([]byte, magicPos)
	record.SetBaseOffset(corrupt, h.BaseOffset)
	binary.BigEndian.PutUint32(corrupt[lengthEnd-4:], uint32(h.Size()-lengthEnd))
	record.SetLeaderEpoch(corrupt, h.LeaderEpoch)
	restored := slices.Clone(corrupt)
	record.SetBaseOffset(restored, base)
	record.SetLeaderEpoch(restored, epoch)
	done, err := s.overwrite(pos, corrupt, restored)
	if done && !torn {
		s.cache.logger.Warn("restored the corrupt header of a batch (check the disk)", "segment", s.Path(LogSuffix), "position", pos,
			"offset", base, "leaderEpoch", epoch, "corruptOffset", h.BaseOffset, "corruptLeaderEpoch", h.LeaderEpoch)
	}
	return done, err
}

// RestoreEpoch gives the batch at offset the leader epoch that it was written with, and reports
// whether the file could be changed.
func (p *Pin) RestoreEpoch(offset int64, epoch int32) (bool, error) {
	h, pos, err := p.Find(offset, p.s.Size())
	if err != nil || h.LeaderEpoch == epoch {
		return err == nil, err
	}
	return p.s.restoreHeader(&h, pos, h.BaseOffset, epoch, false)
}

// RestoreHeaders restores the corrupt base offsets and leader epochs of the batches that begin in
// bytes [from, to), unless those are verified, and reports whether there were any. It reads only
// headers, and stops at other corruption or an error: the caller's own read meets that too.
func (p *Pin) RestoreHeaders(from, to int64) bool {
	s := p.s
	if s.unverified.first(from, to) == to {
		return false
	}
	memory := headerWindows.Get().(*[headerWindow]byte)
	defer headerWindows.Put(memory)
	r := p.scanner(window{f: p.File(), buf: memory[:], sparse: true})
	for pos, due := p.scanStart(from); pos < min(to, r.end); {
		if known := s.corruptionAt(pos); known != nil {
			pos, due = known.to, known.To
			continue
		}
		if _, err := r.checkHeader(pos, due); err != nil {
			break
		}
		h, ok, _ := r.header(pos)
		if !ok {
			break
		}
		pos, due = pos+int64(h.Size()), h.NextOffset()
	}
	return r.restored
}

// scanStart returns the position and the offset of a batch from which a scan can check each header
// with bytes from pos on. That is an indexed batch before those, or the segment's start, so that
// the scan sees their predecessors. Those may long have left the page cache. So a batch at pos does
// without them if other evidence confirms the two fields that its CRC does not cover.
func (p *Pin) scanStart(pos int64) (start, due int64) {
	m, next, err := p.around(byPos, pos-record.HeaderSize)
	if int64(next.pos) == pos {
		if h, ok := p.indexed(next); ok && p.s.confirmsEpoch(&h) {
			return pos, h.BaseOffset
		}
	}
	if err != nil || m.pos <= 0 {
		return 0, p.s.Base
	}
	w := p.Walk(int64(m.pos), p.s.Size())
	defer w.Close()
	h, at, err := w.Next()
	if err != nil || h.BaseOffset < p.s.Base || h.BaseOffset > p.s.Base+int64(m.offset) {
		return 0, p.s.Base
	}
	return at, h.BaseOffset
}

// indexed returns the header of an indexed batch, if the index confirms its offsets. ok is false
// for the zero mark.
func (p *Pin) indexed(m mark) (h record.Header, ok bool) {
	if m.pos <= 0 {
		return h, false
	}
	w := p.Walk(int64(m.pos), p.s.Size())
	defer w.Close()
	h, at, err := w.Next()
	return h, err == nil && at == int64(m.pos) && h.BaseOffset >= p.s.Base && h.LastOffsetDelta >= 0 && h.LastOffset() == p.s.Base+int64(m.offset)
}

// confirmsEpoch reports whether the log's leader epochs confirm that of a batch.
func (s *Segment) confirmsEpoch(h *record.Header) bool {
	if s.Epochs == nil || s.IsDisplaced() {
		return false
	}
	epoch, _ := s.Epochs.VerifiedEpoch(h.BaseOffset)
	return epoch >= 0 && epoch == h.LeaderEpoch
}

// confirmsOffset reports whether the file has evidence for the base offset of the batch at pos,
// which follows a gap: an anchor, or a next header that leaves room for the batch. A crash may have
// torn that header, or taken it with the rest of the segment.
func (r *scanner) confirmsOffset(h *record.Header, pos int64) (bool, error) {
	if _, anchored := r.anchors.baseOf(pos, h.CRC); anchored {
		return true, nil
	}
	next, ok, err := r.header(pos + int64(h.Size()))
	return ok && next.BaseOffset >= h.NextOffset(), err
}
