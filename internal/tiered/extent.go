package tiered

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"ottla/internal/record"
)

// What a store gives back is checked. Kafka's checksum of a batch is not enough for that: it leaves
// out the offsets. So the object with a segment's indexes has more behind them, which the plugin
// does not read:
//
//	sumsMark   8 bytes
//	for each extent, the CRC-32C of its bytes, 4 bytes, big-endian
//	the CRC-32C of the whole object before this, 4 bytes
//
// Where that is missing, as the plugin stored the segment, each batch is checked by itself.

const (
	sumsMark = "ottla-1\n"
	// maxSums is more than the checksums of the largest segment take.
	maxSums = 16 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// appendSums appends the checksums of a segment's extents to its indexes.
func appendSums(indexes []byte, c *contents, records io.ReaderAt) ([]byte, error) {
	indexes = append(indexes, sumsMark...)
	for i, e := range c.extents {
		sum := crc32.New(castagnoli)
		if _, err := io.Copy(sum, io.NewSectionReader(records, e.pos, c.end(i)-e.pos)); err != nil {
			return nil, err
		}
		indexes = binary.BigEndian.AppendUint32(indexes, sum.Sum32())
	}
	return binary.BigEndian.AppendUint32(indexes, crc32.Checksum(indexes, castagnoli)), nil
}

// readSums returns the checksums from an object whose first bytes are indexes; nil if it has none.
func readSums(object []byte, indexes int64) (sums []uint32, err error) {
	rest := object[indexes:]
	if len(rest) == 0 {
		return nil, nil
	}
	end := len(object) - 4
	if len(rest) < len(sumsMark)+4 || string(rest[:len(sumsMark)]) != sumsMark || crc32.Checksum(object[:end], castagnoli) != binary.BigEndian.Uint32(object[end:]) {
		return nil, fmt.Errorf("the indexes are %w", errDamaged)
	}
	sums = []uint32{}
	for rest = rest[len(sumsMark) : len(rest)-4]; len(rest) >= 4; rest = rest[4:] {
		sums = append(sums, binary.BigEndian.Uint32(rest))
	}
	return sums, nil
}

// readExtent calls f with the batches of an extent, some at a time, which are valid during the
// call. What f has got counts only if there is no error in the end.
func (r *Reader) readExtent(ctx context.Context, c *contents, i int, f func(b []byte, headers []record.Header) error) error {
	pos, end := c.extents[i].pos, c.end(i)
	in := openObject(ctx, r.o.Store, c.String()+LogSuffix, pos, end-pos)
	defer in.Close()
	sum, next := crc32.New(castagnoli), c.BaseOffset
	for batches := newBatchReader(io.TeeReader(pacedReader{in, ctx, r.limiter}, sum), end-pos, c.sums == nil); ; {
		b, headers, err := batches.read()
		if err == io.EOF && (c.sums == nil || sum.Sum32() == c.sums[i]) {
			return nil
		}
		if err == io.EOF {
			err = errors.New("checksum mismatch")
		}
		if err == nil && (headers[0].BaseOffset < next || headers[len(headers)-1].LastOffset() > c.LastOffset) {
			err = errors.New("the offsets are outside of the segment's range")
		}
		if err != nil {
			return fmt.Errorf("%s%s, bytes %d to %d: %w", c, LogSuffix, pos, end, err)
		}
		if err := f(b, headers); err != nil {
			return err
		}
		next = headers[len(headers)-1].NextOffset()
	}
}

// A batchReader reads whole batches from a stream.
type batchReader struct {
	in   io.Reader
	left int64  // bytes of the stream
	buf  []byte // what was read and not returned
	used int    // bytes of buf that were returned last
	// unchecked says that nothing else checks the bytes. Then each batch is, against its own CRC.
	unchecked bool
}

func newBatchReader(in io.Reader, size int64, unchecked bool) *batchReader {
	return &batchReader{in: in, left: size, buf: make([]byte, 0, min(size, 1<<20)), unchecked: unchecked}
}

// read returns the next batches, which are valid until the next call; io.EOF behind the last.
func (r *batchReader) read() (b []byte, headers []record.Header, err error) {
	r.buf, r.used = r.buf[:copy(r.buf, r.buf[r.used:])], 0
	for {
		room := r.buf[len(r.buf):min(int64(cap(r.buf)), int64(len(r.buf))+r.left)]
		if _, err := io.ReadFull(r.in, room); err != nil {
			return nil, nil, err
		}
		r.left -= int64(len(room))
		r.buf = r.buf[:len(r.buf)+len(room)]
		if len(r.buf) == 0 {
			return nil, nil, io.EOF
		}
		headers, missing, err := r.parse()
		if err != nil || len(headers) > 0 {
			return r.buf[:r.used], headers, err
		}
		if missing > r.left {
			return nil, nil, errors.New("the last batch is incomplete")
		}
		r.buf = slices.Grow(r.buf, int(missing))
	}
}

// parse returns the headers of the whole batches in buf, and how many bytes the next one lacks.
func (r *batchReader) parse() (headers []record.Header, missing int64, err error) {
	for {
		rest := r.buf[r.used:]
		if len(rest) < record.HeaderSize {
			return headers, int64(record.HeaderSize - len(rest)), nil
		}
		h, err := record.ParseHeader(rest)
		if err != nil {
			return nil, 0, err
		}
		if h.Size() > len(rest) {
			return headers, int64(h.Size() - len(rest)), nil
		}
		if r.unchecked {
			if err := record.CheckCRC(rest); err != nil {
				return nil, 0, err
			}
		}
		headers = append(headers, h)
		r.used += h.Size()
	}
}
