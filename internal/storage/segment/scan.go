package segment

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"math/bits"
	"sync"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// A window shows a file, a piece at a time.
type window struct {
	f    io.ReaderAt
	path string
	end  int64 // bytes of the file that count
	buf  []byte
	at   int64 // position of buf[0] in the file
	n    int   // bytes in buf
	// loaded, if positive, is the byte up to which the file was loaded for this window. It reads
	// beyond that only what it is asked for.
	loaded int64
	// sparse is for a reader of headers. The window then reads one page, and more only while the
	// headers are close together.
	sparse bool
}

// bytes returns n bytes at pos. It may return fewer at the end of the file, and if n is more than a
// batch header. They last until the next call.
func (w *window) bytes(pos int64, n int) ([]byte, error) {
	n = int(min(int64(min(n, len(w.buf))), w.end-pos))
	if !w.has(pos, n) {
		w.at, w.n = pos, int(min(w.readEnd(pos, int64(n)), pos+int64(len(w.buf)), w.end)-pos)
		if got, err := w.f.ReadAt(w.buf[:w.n], pos); got < w.n {
			w.n = 0
			return nil, fmt.Errorf("read %s at %d: %w", w.path, pos, err)
		}
	}
	return w.buf[pos-w.at:][:n], nil
}

func (w *window) has(pos int64, n int) bool { return w.at <= pos && pos+int64(n) <= w.at+int64(w.n) }

// readEnd returns up to which byte to read for n bytes at pos, if the buffer allows.
func (w *window) readEnd(pos, n int64) int64 {
	switch {
	case w.sparse:
		if w.at < pos && pos < w.at+int64(w.n)+page {
			n = max(n, 2*int64(w.n))
		}
		return (pos + n + page - 1) / page * page
	case w.loaded > 0:
		return max(pos+n, w.loaded)
	}
	return w.end
}

// discard forgets the bytes that were read. It is called after the file has changed.
func (w *window) discard() { w.n = 0 }

// headerWindow is the most that a Walker reads at once.
const headerWindow = 16 << 10

var headerWindows = sync.Pool{New: func() any { return new([headerWindow]byte) }}

// A Walker goes over the batch headers of a log file, in file order, without checking the batches.
type Walker struct {
	window
	memory *[headerWindow]byte // of the window
	pos    int64               // of the header that Next reads
	skip   []corruption        // stretches to pass over
}

// Walk begins at pos and ends at end; bytes. The Walker must be closed.
func Walk(f vfs.File, pos, end int64) Walker {
	memory := headerWindows.Get().(*[headerWindow]byte)
	return Walker{window: window{f: f, path: f.Name(), end: end, buf: memory[:], sparse: true}, memory: memory, pos: pos}
}

// Close lets go of the Walker's memory, not of the file.
func (w *Walker) Close() { headerWindows.Put(w.memory) }

// Next returns the next header and its position. It is io.EOF at the end, and a *CorruptError if
// what stands there is no header or the batch does not fit before the end.
func (w *Walker) Next() (h record.Header, pos int64, err error) {
	for _, r := range w.skip {
		if w.pos >= r.from && w.pos < r.to {
			w.pos = r.to
		}
	}
	pos = w.pos
	if pos >= w.end {
		return h, pos, io.EOF
	}
	if w.end-pos < record.HeaderSize {
		return h, pos, w.corrupt(pos, fmt.Sprintf("%d bytes are too few for a batch", w.end-pos))
	}
	b, err := w.bytes(pos, record.HeaderSize)
	if err != nil {
		return h, pos, err
	}
	if h, err = record.ParseHeader(b); err != nil {
		return h, pos, w.corrupt(pos, err.Error())
	}
	if int64(h.Size()) > w.end-pos {
		return h, pos, w.corrupt(pos, fmt.Sprintf("batch of %d bytes is truncated after %d", h.Size(), w.end-pos))
	}
	w.pos += int64(h.Size())
	return h, pos, nil
}

func (w *Walker) corrupt(pos int64, reason string) error {
	return &CorruptError{Path: w.path, Pos: pos, Reason: reason}
}

const (
	// scanChunk is how much a scanner reads at once.
	scanChunk = 1 << 20
	// A batch begins with its base offset and the length of what follows the two. Its CRC covers
	// what stands behind the CRC.
	lengthEnd, magicPos, crcPos, crcStart = 12, 16, 17, 21
	// sectorSize is what a device writes whole. A write that never reached it reads as zeros: whole
	// sectors of them, or, where the log was synced up to the middle of a sector, from there to its
	// end.
	sectorSize = 512
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A scanner reads a log file front to back and checks every batch. It uses one buffer, however long
// a batch claims to be.
type scanner struct {
	window
	headerEvidence
	last int64 // the largest offset that may stand in the file
}

// newScanner returns a scanner of a segment's file. A base below 0 says that the file is none whose
// offsets count from a base.
func newScanner(f io.ReaderAt, path string, base, size int64) *scanner {
	return scannerOf(window{f: f, path: path, end: size, buf: make([]byte, min(scanChunk, max(size, record.HeaderSize)))}, base)
}

func scannerOf(w window, base int64) *scanner {
	last := int64(math.MaxInt64 - 1) // so that the next offset is one too
	if base >= 0 && base < last-math.MaxInt32 {
		last = base + math.MaxInt32 // what an index entry can hold
	}
	return &scanner{window: w, headerEvidence: headerEvidence{lastEpoch: -1}, last: last}
}

// next reads what begins at pos: an intact batch, which does not begin before offset due, or
// damage. The damage reaches up to the next intact batch, at offset damage.To. If there is none it
// reaches to the end of the file, and damage.To is -1.
func (r *scanner) next(pos, due int64) (h record.Header, damage *corruption, err error) {
	reason, err := r.checkHeader(pos, due)
	if err == nil && reason == "" {
		h, reason, err = r.batch(pos, due)
	}
	if err != nil || reason == "" {
		return h, nil, err
	}
	if c := r.falling; c != nil { // the batches are whole, so their end is known
		c.From, r.lastEpoch = due, -1
		return h, c, nil
	}
	to, intact, err := r.resync(pos+1, due)
	return h, &corruption{pos, to, Damage{From: due, To: intact.BaseOffset, Reason: reason}}, err
}

// batch reads the header at pos and checks the whole batch, which must not begin before offset
// due. bad says why it is none; err is an error of reading.
func (r *scanner) batch(pos, due int64) (h record.Header, bad string, err error) {
	b, err := r.bytes(pos, record.HeaderSize)
	if err != nil {
		return h, "", err
	}
	if h, err = record.ParseHeader(b); err != nil {
		return h, err.Error(), nil
	}
	switch {
	case int64(h.Size()) > r.end-pos:
		return h, fmt.Sprintf("batch of %d bytes is truncated after %d", h.Size(), r.end-pos), nil
	case h.BaseOffset < due:
		return h, fmt.Sprintf("batch at offset %d, expected %d or more", h.BaseOffset, due), nil
	case h.LastOffsetDelta < 0:
		return h, fmt.Sprintf("batch has last offset delta %d", h.LastOffsetDelta), nil
	case h.BaseOffset > r.last-int64(h.LastOffsetDelta):
		return h, fmt.Sprintf("batch at offset %d is too far from the segment's base", h.BaseOffset), nil
	}
	crc, err := r.crc(pos+crcStart, pos+int64(h.Size()))
	if err != nil {
		return h, "", err
	}
	if crc != h.CRC {
		return h, fmt.Sprintf("batch CRC mismatch: stored %08x, computed %08x", h.CRC, crc), nil
	}
	return h, "", nil
}

// crc returns the CRC-32C of bytes [from, to).
func (r *scanner) crc(from, to int64) (crc uint32, err error) {
	for from < to {
		n := min(to-from, scanChunk)
		if rest := r.at + int64(r.n) - from; from >= r.at && rest > 0 { // so that no byte is read twice
			n = min(n, rest)
		}
		b, err := r.bytes(from, int(n))
		if err != nil {
			return 0, err
		}
		crc = crc32.Update(crc, castagnoli, b)
		from += int64(len(b))
	}
	return crc, nil
}

// resync looks behind damage for the next position where an intact batch begins, at offset due or
// later, and returns it with that batch's header. If there is none it returns the end of the file,
// and offset -1.
func (r *scanner) resync(pos, due int64) (int64, record.Header, error) {
	for pos+record.HeaderSize <= r.end {
		b, err := r.bytes(pos+magicPos, scanChunk)
		if err != nil {
			return pos, record.Header{}, err
		}
		i := bytes.IndexByte(b, byte(record.Magic))
		if i < 0 {
			pos += int64(len(b))
			continue
		}
		pos += int64(i)
		h, bad, err := r.batch(pos, due)
		if err != nil || bad == "" {
			return pos, h, err
		}
		pos++
	}
	return r.end, record.Header{BaseOffset: -1}, nil
}

// lostWrite reports whether damage looks like a write that never reached the disk rather than like
// corrupt bytes. Zeros show a lost write, unless one changed byte explains everything: then the
// zeros belong to the records.
func (r *scanner) lostWrite(damage *corruption) (bool, error) {
	zeros, err := r.lostSector(damage)
	if !zeros || err != nil {
		return false, err
	}
	corrupt, err := r.oneByteOff(damage)
	return !corrupt, err
}

// lostSector reports whether damage lies in a sector of zeros, or begins with more zeros up to the
// end of a sector than the batch that was due there.
func (r *scanner) lostSector(damage *corruption) (bool, error) {
	natural := int64(bits.LeadingZeros64(uint64(damage.From)) / 8)
	if damage.From == 0 {
		natural += 3 // a batch is never so short that all four bytes of its length are zeros
	}
	for pos := damage.from; pos < damage.to; {
		end := min(pos-pos%sectorSize+sectorSize, r.end)
		if end-pos > natural {
			if zeros, err := r.zeros(pos, end); zeros || err != nil {
				return zeros, err
			}
		}
		pos, natural = end, 0
	}
	return false, nil
}

// oneByteOff reports whether damage is one batch in which a single byte was changed.
//
// A CRC is linear: one changed byte, i bytes before the end, changes the CRC by that byte's table
// entry, moved on by i zero bytes. So the difference is moved back a byte at a time, until it is a
// table entry or the batch ends.
//
// A lost sector can give the same difference by chance, since each byte of the batch has 255 of the
// 2³². At 1 MB that is one torn write in 17. So a large batch may differ only by a single bit.
func (r *scanner) oneByteOff(damage *corruption) (bool, error) {
	const smallBatch = 8 << 10 // bytes; the chance is one in 2,000
	size := damage.to - damage.from
	if size < record.HeaderSize {
		return false, nil
	}
	header, err := r.bytes(damage.from, record.HeaderSize)
	if err != nil {
		return false, err
	}
	stored, wrong := binary.BigEndian.Uint32(header[crcPos:]), wrongBytes(header, damage.From, size)
	crc, err := r.crc(damage.from+crcStart, damage.to)
	if err != nil {
		return false, err
	}
	difference := crc ^ stored
	if difference == 0 || wrong > 0 {
		return difference == 0 && wrong <= 1, nil
	}
	if bits.Len32(difference)-bits.TrailingZeros32(difference)&^7 <= 8 {
		return true, nil // the changed byte is one of the CRC itself
	}
	var byTop [256]byte // the table entry with this upper byte; no two have the same
	for i, e := range castagnoli {
		byTop[e>>24] = byte(i)
	}
	for range size - crcStart {
		i := byTop[difference>>24]
		if difference == castagnoli[i] && (size <= smallBatch || bits.OnesCount8(i) == 1) {
			return true, nil
		}
		difference = (difference^castagnoli[i])<<8 | uint32(i)
	}
	return false, nil
}

// wrongBytes counts the bytes of a header that the CRC does not cover and that can not be right, in
// a batch of size bytes at offset due or behind it. Of the leader epoch nothing is known.
func wrongBytes(header []byte, due, size int64) (wrong int) {
	offset := max(due, int64(binary.BigEndian.Uint64(header)))
	right := binary.BigEndian.AppendUint64(nil, uint64(offset))
	right = binary.BigEndian.AppendUint32(right, uint32(size-lengthEnd))
	for i, b := range right {
		if header[i] != b {
			wrong++
		}
	}
	if header[magicPos] != byte(record.Magic) {
		wrong++
	}
	return wrong
}

// zeros reports whether [from, to) holds nothing but zeros.
func (r *scanner) zeros(from, to int64) (bool, error) {
	for from < to {
		b, err := r.bytes(from, int(min(to-from, scanChunk)))
		if err != nil {
			return false, err
		}
		if len(bytes.TrimLeft(b, "\x00")) > 0 {
			return false, nil
		}
		from += int64(len(b))
	}
	return true, nil
}

// A DumpedBatch is a batch as it stands in a segment's file, or a stretch of bytes that is none.
type DumpedBatch struct {
	Pos    int64 // bytes from the start of the file
	Header record.Header
	Bytes  []byte        // the whole batch; nil if Err is set. It lasts until the function that was given it returns.
	Err    *CorruptError // no intact batch is here; Size says how far the damage goes
	Size   int64         // bytes
}

// Dump calls f with each batch of the first size bytes of a file, in order, and with each stretch
// of damage between them. It changes nothing. of names the segment's files; its Base is -1 for a
// file that is no segment. It stops at f's first error, which it returns.
func Dump(file vfs.File, of Files, size int64, f func(DumpedBatch) error) error {
	sc, due := newScanner(file, file.Name(), of.Base, size), int64(math.MinInt64)
	if of.Base >= 0 {
		due, sc.anchors.files = of.Base, of
	}
	return sc.dump(due, f)
}

// Dump is [Dump] for the segment's own file, which it may read by any means. It restores corrupt
// base offsets and leader epochs on the way.
func (s *Segment) Dump(file vfs.File, f func(DumpedBatch) error) error {
	w := window{f: file, path: file.Name(), end: s.Size(), buf: make([]byte, 2*verifyWindow)}
	return scannerOf(w, s.Base).examine(s).dump(s.Base, f)
}

func (r *scanner) dump(due int64, f func(DumpedBatch) error) error {
	for pos := int64(0); pos < r.end; {
		if h, ok, _ := r.header(pos); ok { // so that the batch is read once; next meets any error again
			_, _ = r.bytes(pos, h.Size())
		}
		h, damage, err := r.next(pos, due)
		if err != nil {
			return err
		}
		b := DumpedBatch{Pos: pos, Header: h, Size: int64(h.Size())}
		if damage != nil {
			b.Size, b.Err = damage.to-pos, &CorruptError{Path: r.path, Pos: pos, Reason: damage.Reason}
		} else {
			due = h.NextOffset()
			if b.Bytes, err = r.checked(pos, h.Size()); err != nil {
				return err
			}
		}
		if err := f(b); err != nil {
			return err
		}
		pos += b.Size
	}
	return nil
}

// checked returns the batch that next has just found intact. If the window does not have it whole,
// it is read again, and so has to be checked again.
func (r *scanner) checked(pos int64, size int) ([]byte, error) {
	if r.has(pos, size) {
		return r.bytes(pos, size)
	}
	if size > len(r.buf) { // only now is its length known to be right
		r.buf = make([]byte, size+size/8)
	}
	b, err := r.bytes(pos, size)
	if err != nil {
		return nil, err
	}
	if err := record.CheckCRC(b); err != nil {
		return nil, fmt.Errorf("the batch at byte %d of %s changed while it was read: %w", pos, r.path, err)
	}
	return b, nil
}
