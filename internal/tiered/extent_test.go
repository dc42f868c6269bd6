package tiered

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"ottla/internal/base/ratelimit"
	"ottla/internal/record"
)

// storedExtent returns a reader, and the contents of a segment in its store. That has one extent,
// of batches with values of the given sizes.
func storedExtent(tb testing.TB, sizes ...int) (r *Reader, c *contents, object []byte) {
	tb.Helper()
	for offset, size := range sizes {
		builder := record.NewBuilder(nil, record.BatchOptions{})
		builder.Append(record.Record{Value: make([]byte, size)})
		batch := builder.Bytes()
		record.SetBaseOffset(batch, int64(offset))
		object = append(object, batch...)
	}
	c = &contents{Segment: &Segment{LastOffset: int64(len(sizes) - 1), Size: int64(len(object))}, extents: []extent{{}}, sums: []uint32{crc32.Checksum(object, castagnoli)}}
	r = &Reader{o: ReaderOptions{Store: emptyStore()}, limiter: ratelimit.New(nil)}
	if err := r.o.Store.Put(tb.Context(), c.String()+LogSuffix, bytes.NewReader(object), c.Size); err != nil {
		tb.Fatal(err)
	}
	return r, c, object
}

// TestReadExtent: batches arrive whole wherever a chunk ends, and corruption is noticed with the
// checksums of extents and without them.
func TestReadExtent(t *testing.T) {
	_, _, first := storedExtent(t, minChunk/2)
	overhead := len(first) - minChunk/2
	for _, short := range []int{-1, 0, 1, record.HeaderSize, record.HeaderSize + 1} { // the first batch is, of a chunk
		r, c, object := storedExtent(t, minChunk-overhead-short, 100, 2*minChunk, 100)
		read := func() (got []byte, batches int, err error) {
			err = r.readExtent(t.Context(), c, 0, func(ch *chunk) error {
				b, headers := ch.bytes, ch.headers
				got, batches = append(got, b...), batches+len(headers)
				return nil
			})
			return got, batches, err
		}
		if got, batches, err := read(); err != nil || batches != 4 || !bytes.Equal(got, object) {
			t.Fatalf("%d bytes short: read %d batches, %d of %d bytes: %v", short, batches, len(got), len(object), err)
		}
		object[len(object)-2] ^= 1
		if err := r.o.Store.Put(t.Context(), c.String()+LogSuffix, bytes.NewReader(object), c.Size); err != nil {
			t.Fatal(err)
		}
		for _, c.sums = range [][]uint32{c.sums, nil} {
			if _, _, err := read(); err == nil {
				t.Errorf("with the checksums %v, a flipped bit is not noticed", c.sums)
			}
		}
		c.Size--
		if _, _, err := read(); err == nil || !strings.Contains(err.Error(), "incomplete") {
			t.Errorf("an extent ends within a batch: %v", err)
		}
	}
}

func TestBatchWasCorruptWhenUploaded(t *testing.T) {
	r, c, object := storedExtent(t, 100, 100)
	object[len(object)-2] ^= 1
	c.sums[0] = crc32.Checksum(object, castagnoli)
	if err := r.o.Store.Put(t.Context(), c.String()+LogSuffix, bytes.NewReader(object), c.Size); err != nil {
		t.Fatal(err)
	}
	batches := 0
	err := r.eachIntact(t.Context(), c, func(*record.Header, []byte) error { batches++; return nil })
	if batches != 1 || !errors.As(err, new(*record.CorruptError)) {
		t.Errorf("got %d batches and %v, want the intact one and a CorruptError", batches, err)
	}
}

func BenchmarkReadExtent(b *testing.B) {
	for _, size := range []int{1 << 10, 16 << 10, 1_000_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			r, c, _ := storedExtent(b, slices.Repeat([]int{size}, extentSize/size)...)
			b.SetBytes(c.Size)
			b.ReportAllocs()
			for b.Loop() {
				if err := r.readExtent(b.Context(), c, 0, func(*chunk) error { return nil }); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
