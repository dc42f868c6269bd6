package tiered

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync"

	"ottla/internal/record"
	"ottla/internal/storage"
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
func appendSums(indexes []byte, c *contents, records *storage.Export) ([]byte, error) {
	indexes = append(indexes, sumsMark...)
	for i, e := range c.extents {
		sum, err := records.Checksum(e.pos, c.end(i))
		if err != nil {
			return nil, err
		}
		indexes = binary.BigEndian.AppendUint32(indexes, sum)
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
// call, and after one that fails. What f has got counts only if there is no error in the end.
func (r *Reader) readExtent(ctx context.Context, c *contents, i int, f func(*chunk) error) error {
	pos, end := c.extents[i].pos, c.end(i)
	in := openObject(ctx, r.o.Store, c.String()+LogSuffix, pos, end-pos)
	defer in.Close()
	ch := chunkPool.Get().(*chunk)
	ch.sum = 0
	next := c.BaseOffset
	for left := end - pos; left > 0; {
		err := ch.read(in, left, c.sums == nil)
		left -= int64(len(ch.bytes))
		ch.sum = crc32.Update(ch.sum, castagnoli, ch.bytes)
		switch {
		case err != nil:
		case left == 0 && c.sums != nil && ch.sum != c.sums[i]:
			err = errors.New("checksum mismatch")
		case ch.headers[0].BaseOffset < next || ch.headers[len(ch.headers)-1].LastOffset() > c.LastOffset:
			err = errors.New("the offsets are outside of the segment's range")
		default:
			err = r.limiter.Wait(ctx, len(ch.bytes))
		}
		if err != nil {
			return fmt.Errorf("%s%s, bytes %d to %d: %w", c, LogSuffix, pos, end, err)
		}
		if err := f(ch); err != nil {
			return err
		}
		next = ch.headers[len(ch.headers)-1].NextOffset()
	}
	chunkPool.Put(ch) // not after an error: a write that has timed out may still read it
	return nil
}

// eachIntact calls f with each batch of a segment, and stops at one whose own CRC is wrong. It is
// for a caller that gives the records a new CRC. The checksum of an extent says only that it is as
// it was uploaded, and an older release may have uploaded a corrupt batch.
func (r *Reader) eachIntact(ctx context.Context, c *contents, f func(*record.Header, []byte) error) error {
	for i := range c.extents {
		err := r.readExtent(ctx, c, i, func(ch *chunk) error {
			b := ch.bytes
			for i := range ch.headers {
				h := &ch.headers[i]
				if err := record.CheckCRC(b); err != nil {
					return fmt.Errorf("%s%s, offset %d: %w", c, LogSuffix, h.BaseOffset, err)
				}
				if err := f(h, b[:h.Size()]); err != nil {
					return err
				}
				b = b[h.Size():]
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// A chunk is a run of whole batches in memory.
type chunk struct {
	bytes   []byte
	headers []record.Header
	sum     uint32 // CRC-32C of the extent up to the chunk's end
}

// minChunk is how many bytes a chunk has at least, unless it is the last of its extent.
const minChunk = 1 << 20

// chunkPool spares each extent the allocation and the zeroing of a buffer.
var chunkPool = sync.Pool{New: func() any { return new(chunk) }}

// read replaces the chunk with the next batches of a stream that has left bytes, which is more than
// 0. It reads to the end of a batch, so that no byte is moved again. With checkCRC each batch is
// checked against its own CRC.
func (c *chunk) read(in io.Reader, left int64, checkCRC bool) error {
	c.bytes, c.headers = c.bytes[:0], c.headers[:0]
	if err := c.fill(in, int(min(left, minChunk)), left); err != nil {
		return err
	}
	for at := 0; at < len(c.bytes); {
		if err := c.fill(in, at+record.HeaderSize, left); err != nil {
			return err
		}
		h, err := record.ParseHeader(c.bytes[at:])
		if err == nil {
			err = c.fill(in, at+h.Size(), left)
		}
		if err == nil && checkCRC {
			err = record.CheckCRC(c.bytes[at:])
		}
		if err != nil {
			return err
		}
		c.headers, at = append(c.headers, h), at+h.Size()
	}
	return nil
}

// fill reads until the chunk has size bytes. It fails if that is above limit.
func (c *chunk) fill(in io.Reader, size int, limit int64) error {
	has := len(c.bytes)
	if size <= has {
		return nil
	}
	if int64(size) > limit {
		return errors.New("the last batch is incomplete")
	}
	c.bytes = slices.Grow(c.bytes, size-has)[:size]
	_, err := io.ReadFull(in, c.bytes[has:])
	return err
}
