package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"slices"
	"sort"

	"ottla/internal/record"
)

// An anchor records the base offset of a batch beside a gap in the offsets, where its neighbours
// cannot confirm it. A segment's anchors are in its file with AnchorSuffix, by position. A segment
// without gaps has no such file. See docs/reference/format/checksums.md.
//
// An anchor names its batch by position and CRC. So it applies to no other batch if another broker
// has rewritten the segment, and a missing anchor proves nothing.
type anchor struct {
	pos  int64  // bytes from the start of the .log file
	crc  uint32 // of the batch
	base int64
}

const (
	anchorSize = 20
	// anchorChunk is how many bytes of anchors are read at once, and may wait in memory for
	// [Active.SpillAnchors].
	anchorChunk = 4096 * anchorSize
)

func (x anchor) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(x.pos))
	dst = binary.BigEndian.AppendUint32(dst, x.crc)
	dst = binary.BigEndian.AppendUint64(dst, uint64(x.base))
	return binary.BigEndian.AppendUint32(dst, crc32.Checksum(dst[len(dst)-16:], castagnoli))
}

// decodeAnchor reads the anchor at the front of b. ok is false if it is corrupt or torn.
func decodeAnchor(b []byte) (x anchor, ok bool) {
	if len(b) < anchorSize || binary.BigEndian.Uint32(b[16:]) != crc32.Checksum(b[:16], castagnoli) {
		return x, false
	}
	return anchor{int64(binary.BigEndian.Uint32(b)), binary.BigEndian.Uint32(b[4:]), int64(binary.BigEndian.Uint64(b[8:]))}, true
}

// searchAnchors returns a byte of an anchor file before which all intact anchors are of batches
// before pos, and the position of the last of those; -1 if there is none.
func searchAnchors(f io.ReaderAt, size, pos int64) (at, last int64) {
	b, last := make([]byte, anchorSize), int64(-1)
	n := sort.Search(int(size/anchorSize), func(i int) bool {
		read, _ := f.ReadAt(b, int64(i)*anchorSize) // an unreadable anchor counts as corrupt
		x, ok := decodeAnchor(b[:read])
		if ok && x.pos < pos {
			last = x.pos
		}
		return !ok || x.pos >= pos
	})
	return int64(n) * anchorSize, last
}

// An anchorReader looks up the anchors of batches, in file order. Anchors that cannot be read count
// as missing: they must not make an intact segment unreadable.
type anchorReader struct {
	files Files
	buf   []byte // anchors not yet passed
	next  int64  // byte of the file after buf; 0 before the first read
	done  bool   // the file has no more
}

// baseOf returns the base offset of the batch at pos that has the given CRC, if it has an anchor.
func (r *anchorReader) baseOf(pos int64, crc uint32) (base int64, ok bool) {
	for len(r.buf) > 0 || r.fill(pos) {
		if x, ok := decodeAnchor(r.buf); ok && x.pos >= pos {
			return x.base, x.pos == pos && x.crc == crc
		}
		r.buf = r.buf[anchorSize:]
	}
	return 0, false
}

// fill reads the next anchors, at first those from pos on, and reports whether there are any.
func (r *anchorReader) fill(pos int64) bool {
	if r.done || r.files.FS == nil {
		return false
	}
	r.done = true
	f, err := r.files.FS.Open(r.files.Path(AnchorSuffix))
	if err != nil {
		return false
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return false
	}
	if r.next == 0 {
		r.next, _ = searchAnchors(f, size, pos)
	}
	buf := make([]byte, max(0, min(anchorChunk, size-r.next)))
	n, _ := f.ReadAt(buf, r.next)
	r.buf, r.done = buf[:n-n%anchorSize], n < anchorChunk
	r.next += int64(len(r.buf))
	return len(r.buf) > 0
}

// An anchorWriter makes the anchors of an active segment. Active.mu guards it.
type anchorWriter struct {
	last     anchor // of the last batch; its pos is -1 if there is none
	due      int64  // the first offset after the last batch
	anchored int64  // position of the last batch that has an anchor; -1 if there is none
	pending  []byte // anchors that are not in the file yet
	inFile   int64  // bytes that are
}

func newAnchorWriter(base int64) anchorWriter {
	return anchorWriter{last: anchor{pos: -1}, due: base, anchored: -1}
}

// add takes in the batch at pos. Unless there is a gap before it, that allocates nothing.
func (w *anchorWriter) add(h *record.Header, pos int64) {
	gap := h.BaseOffset > w.due
	if gap {
		w.anchorLast()
	}
	w.last, w.due = anchor{pos, h.CRC, h.BaseOffset}, h.NextOffset()
	if gap {
		w.anchorLast()
	}
}

func (w *anchorWriter) anchorLast() {
	if w.last.pos > w.anchored {
		w.pending, w.anchored = w.last.append(w.pending), w.last.pos
	}
}

// EndAt tells a segment that is about to be sealed where the next one begins.
func (a *Active) EndAt(next int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.endsAt = next; next > a.mu.anchors.due {
		a.mu.anchors.anchorLast()
	}
}

// HasUnsyncedAnchors reports whether a batch depends on an anchor that only a sync of the segment
// makes durable. Recovery truncates a last batch that follows a gap and has no anchor.
func (a *Active) HasUnsyncedAnchors() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.mu.anchors.pending) > 0
}

// SpillAnchors writes the anchors that wait in memory, if they are many. It is for a writer that
// fills a whole segment without a sync. Nobody may sync the segment meanwhile.
func (a *Active) SpillAnchors() error { return a.syncAnchors(64 * anchorChunk) }

// syncAnchors makes the waiting anchors durable, if they are more than so many bytes. A segment
// that belongs to no log keeps none.
func (a *Active) syncAnchors(moreThan int) error {
	a.mu.Lock()
	w := &a.mu.anchors
	pending, at := w.pending, w.inFile
	a.mu.Unlock()
	if len(pending) <= moreThan {
		return nil
	}
	if a.Epochs != nil {
		err := a.writeTail(AnchorSuffix, at, pending, true)
		if err == nil && at == 0 {
			err = a.FS.SyncDir(a.Dir)
		}
		if err != nil {
			return err
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	w.pending, w.inFile = slices.Clone(w.pending[len(pending):]), at+int64(len(pending))
	return nil
}

// trimAnchors durably removes the anchors of batches from byte pos on from the file, and has new
// ones written after the rest. It is for a segment that is being opened.
func (a *Active) trimAnchors(pos int64) error {
	f, err := a.FS.Open(a.Path(AnchorSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("open offset anchors: %w", err)
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return fmt.Errorf("size offset anchors: %w", err)
	}
	w, last := &a.mu.anchors, int64(0)
	if w.inFile, last = searchAnchors(f, size, pos); len(w.pending) == 0 {
		w.anchored = last
	}
	if w.inFile == size {
		return nil
	}
	return a.truncateFile(AnchorSuffix, w.inFile)
}
