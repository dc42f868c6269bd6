package record

import (
	"context"
	"encoding/binary"
	"io"
	"sync"
)

const (
	// windowSize is how many bytes of a compressed batch are held decompressed.
	windowSize = 64 << 10
	// maxVarint and maxVarlong are how many bytes varints of an int32 and an int64 may take.
	maxVarint, maxVarlong = binary.MaxVarintLen32, binary.MaxVarintLen64
	// maxRecordSize is how many bytes Iterate reads for one record of a compressed batch. Java
	// clients cannot send a record of half that size.
	maxRecordSize = 256 << 20
)

// A reader reads the records of a batch. It reads an uncompressed batch in place, and a compressed
// one through buf, one window after the other.
type reader struct {
	buf   []byte       // the records, or the present window of them
	pos   int          // in buf
	base  int64        // offset of buf[0] in the decompressed records
	src   decompressor // nil at its end, or if the batch is not compressed
	codec Codec
	left  int64  // how many bytes may still come out of src; negative after too many
	limit int64  // how many bytes may come out of src in all
	own   []byte // the window's memory

	producing bool            // Validate reads; see mayGoOn
	large     bool            // with a token of decompressingLarge
	done      <-chan struct{} // Produce.Done
}

// readers pools idle readers with their windows.
var readers = sync.Pool{New: func() any { return &reader{own: make([]byte, windowSize)} }}

// openReader returns a reader of the records in body, which has no header. The caller ends it with
// close. The records may decompress to at most limit bytes.
func openReader(body []byte, codec Codec, limit int64) (*reader, error) {
	r := readers.Get().(*reader)
	own := r.own
	*r = reader{own: own, codec: codec, limit: limit, left: limit}
	if codec == None {
		r.buf = body
		return r, nil
	}
	var err error
	if r.src, err = openDecompressor(codec, body); err != nil {
		r.close()
		return nil, err
	}
	r.buf = own[:0]
	return r, nil
}

// close returns the reader to the pool. A window that grew for a large record is left to the
// garbage collector.
func (r *reader) close() {
	if r.src != nil {
		closeDecompressor(r.codec, r.src)
	}
	own := r.own
	*r = reader{}
	if len(own) == windowSize {
		r.own = own
		readers.Put(r)
	}
}

// at returns the reader's position in the decompressed records.
func (r *reader) at() int64 { return r.base + int64(r.pos) }

// fill makes at least n bytes available at pos, or all that are left.
func (r *reader) fill(n int) error {
	if len(r.buf)-r.pos >= n || r.src == nil {
		return nil
	}
	r.base += int64(r.pos)
	kept := copy(r.own, r.buf[r.pos:])
	r.buf, r.pos = r.own[:kept], 0
	for len(r.buf) < n && r.src != nil {
		if len(r.buf) == len(r.own) {
			r.grow()
		}
		if err := r.read(); err != nil {
			return err
		}
	}
	return nil
}

// grow doubles the window for a record that does not fit. It is called only
// when the window is full.
func (r *reader) grow() {
	own := make([]byte, 2*len(r.own))
	copy(own, r.buf)
	r.own, r.buf = own, own[:len(r.buf)]
}

// read appends one read from src to buf, in the memory of own. It closes src at its end.
func (r *reader) read() error {
	n, err := r.src.Read(r.own[len(r.buf):])
	r.buf = r.own[:len(r.buf)+n]
	if r.left -= int64(n); r.left < 0 {
		return &TooLargeError{Size: r.limit - r.left, Max: r.limit, Decompressed: true}
	}
	if r.producing {
		if err := r.mayGoOn(); err != nil {
			return err
		}
	}
	if err == nil {
		return nil
	}
	closeDecompressor(r.codec, r.src)
	r.src = nil
	if err != io.EOF {
		return corrupt("%s: %v", r.codec, err)
	}
	return nil
}

// mayGoOn returns an error if the batch of a producer is not to be read on now: its sender is gone,
// or it is large and has to wait.
func (r *reader) mayGoOn() error {
	select {
	case <-r.done:
		return context.Canceled
	default:
	}
	if r.large || r.limit-r.left <= smallBatch {
		return nil
	}
	r.large = tryLarge()
	if !r.large {
		return errLargeBatch
	}
	return nil
}

// tryLarge takes a token of decompressingLarge, if there is one.
func tryLarge() bool {
	select {
	case decompressingLarge <- struct{}{}:
		return true
	default:
		return false
	}
}

// varint reads a zigzag varint of an int32. ok is false if the bytes end within it, or if it takes
// more of them than clients read.
func (r *reader) varint() (v int64, ok bool, err error) {
	start := r.at()
	v, ok, err = r.varlong()
	return v, ok && r.at()-start <= maxVarint, err
}

// varlong reads a zigzag varint of an int64.
func (r *reader) varlong() (v int64, ok bool, err error) {
	if len(r.buf)-r.pos < maxVarlong {
		if err := r.fill(maxVarlong); err != nil {
			return 0, false, err
		}
	}
	if r.pos < len(r.buf) && r.buf[r.pos] < 0x80 { // as most are
		u := r.buf[r.pos]
		r.pos++
		return int64(u>>1) ^ -int64(u&1), true, nil
	}
	v, n := binary.Varint(r.buf[r.pos:])
	if n <= 0 {
		return 0, false, nil
	}
	r.pos += n
	return v, true, nil
}

// skip skips n ≥ 0 bytes. ok is false if fewer are left.
func (r *reader) skip(n int64) (ok bool, err error) {
	for {
		here := int64(len(r.buf) - r.pos)
		if n <= here {
			r.pos += int(n)
			return true, nil
		}
		if r.src == nil {
			return false, nil
		}
		n -= here
		r.pos = len(r.buf)
		if err := r.fill(1); err != nil {
			return false, err
		}
	}
}

// copyN writes the next n ≥ 0 bytes to w. ok is false if fewer are left.
func (r *reader) copyN(w io.Writer, n int64) (ok bool, err error) {
	for n > 0 {
		if err := r.fill(1); err != nil {
			return false, err
		}
		b := r.buf[r.pos:]
		if len(b) == 0 {
			return false, nil
		}
		b = b[:min(int64(len(b)), n)]
		if _, err := w.Write(b); err != nil {
			return false, err
		}
		r.pos += len(b)
		n -= int64(len(b))
	}
	return true, nil
}

// end reports whether the reader is at the end.
func (r *reader) end() (bool, error) {
	err := r.fill(1)
	return r.pos == len(r.buf), err
}

// bytes returns the next n ≥ 0 bytes, which are valid until the next call of any method. ok is
// false if fewer are left.
func (r *reader) bytes(n int64) (b []byte, ok bool, err error) {
	if n > maxRecordSize {
		return nil, false, corrupt("record of %d bytes is above %d", n, maxRecordSize)
	}
	if err := r.fill(int(n)); err != nil {
		return nil, false, err
	}
	if int64(len(r.buf)-r.pos) < n {
		return nil, false, nil
	}
	b = r.buf[r.pos : r.pos+int(n)]
	r.pos += int(n)
	return b, true, nil
}
