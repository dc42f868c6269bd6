package record

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy"
)

// Kafka's Java clients wrap snappy blocks in the framing of snappy-java, which is called xerial's.
// It has a header of 8 magic bytes and two int32, the version and the lowest compatible version.
// Then come chunks of an int32 length and a snappy block. Most other clients send one bare snappy
// block. We read both and write xerial's.
var xerialMagic = []byte{0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0}

const (
	xerialHeaderSize = 16
	xerialChunkSize  = 32 << 10 // before compression; snappy-java's default
	xerialVersion    = 1
	// maxSnappyRatio limits the size that a block can declare: a copy of up to 64 bytes
	// takes at least 2 bytes.
	maxSnappyRatio = 33
)

// A snappyReader decodes one snappy block at a time. It needs as much memory as the largest block
// takes, which is at most maxSnappyRatio times the input.
type snappyReader struct {
	src    []byte // the input that is left
	xerial bool
	block  []byte // decoded and not read yet
	buf    []byte // the memory of block
	// lenient also accepts the extensions of S2, whose decoder is faster. It is for batches that a
	// broker has accepted.
	lenient bool
}

// maxIdleSnappyBuffer is how many bytes of memory an idle reader keeps.
const maxIdleSnappyBuffer = 1 << 20

func (r *snappyReader) reset(src []byte) error {
	*r = snappyReader{src: src, buf: r.buf}
	r.xerial = bytes.HasPrefix(src, xerialMagic)
	return nil
}

func (r *snappyReader) release() {
	r.src, r.block = nil, nil
	if cap(r.buf) > maxIdleSnappyBuffer {
		r.buf = nil
	}
}

func (r *snappyReader) Read(p []byte) (int, error) {
	for len(r.block) == 0 {
		if err := r.next(); err != nil {
			return 0, err
		}
	}
	n := copy(p, r.block)
	r.block = r.block[n:]
	return n, nil
}

// next decodes the next block.
func (r *snappyReader) next() error {
	if len(r.src) == 0 {
		return io.EOF
	}
	block := r.src
	if r.xerial {
		// Several streams may follow each other, each with a header (snappy-java's
		// SnappyInputStream).
		for bytes.HasPrefix(r.src, xerialMagic) {
			if len(r.src) < xerialHeaderSize {
				return io.ErrUnexpectedEOF
			}
			r.src = r.src[xerialHeaderSize:]
		}
		if len(r.src) == 0 {
			return io.EOF
		}
		if len(r.src) < 4 {
			return io.ErrUnexpectedEOF
		}
		n := binary.BigEndian.Uint32(r.src)
		if int64(n) > int64(len(r.src)-4) {
			return fmt.Errorf("chunk of %d bytes, but %d are left", n, len(r.src)-4)
		}
		block = r.src[4 : 4+n]
		r.src = r.src[4+n:]
	} else {
		r.src = nil
	}
	return r.decode(block)
}

func (r *snappyReader) decode(block []byte) error {
	n, err := s2.DecodedLen(block)
	if err != nil {
		return err
	}
	if n > maxSnappyRatio*len(block) {
		return fmt.Errorf("block of %d bytes claims to hold %d", len(block), n)
	}
	if n > cap(r.buf) {
		r.buf = make([]byte, n)
	}
	if r.lenient {
		r.block, err = s2.Decode(r.buf[:n], block)
	} else {
		r.block, err = snappy.DecodeStrict(r.buf[:n], block) // s2 also reads what clients cannot
	}
	return err
}

// A snappyWriter writes xerial's framing.
type snappyWriter struct {
	w       io.Writer
	started bool
	chunk   []byte // not written yet; at most xerialChunkSize
	out     []byte // scratch
}

func (w *snappyWriter) Reset(to io.Writer) {
	w.w, w.started, w.chunk = to, false, w.chunk[:0]
}

func (w *snappyWriter) Write(p []byte) (int, error) {
	n := len(p)
	for len(p) > 0 {
		k := min(len(p), xerialChunkSize-len(w.chunk))
		w.chunk = append(w.chunk, p[:k]...)
		p = p[k:]
		if len(w.chunk) == xerialChunkSize {
			if err := w.flush(); err != nil {
				return 0, err
			}
		}
	}
	return n, nil
}

func (w *snappyWriter) Close() error { return w.flush() }

func (w *snappyWriter) flush() error {
	w.out = w.out[:0]
	if !w.started {
		w.started = true
		w.out = append(w.out, xerialMagic...)
		w.out = binary.BigEndian.AppendUint32(w.out, xerialVersion)
		w.out = binary.BigEndian.AppendUint32(w.out, xerialVersion)
	}
	if len(w.chunk) > 0 {
		head := len(w.out)
		w.out = append(w.out, make([]byte, 4+s2.MaxEncodedLen(len(w.chunk)))...)
		block := s2.EncodeSnappy(w.out[head+4:], w.chunk)
		binary.BigEndian.PutUint32(w.out[head:], uint32(len(block)))
		w.out = w.out[:head+4+len(block)]
		w.chunk = w.chunk[:0]
	}
	_, err := w.w.Write(w.out)
	return err
}
