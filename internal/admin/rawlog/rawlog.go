// Package rawlog reads a partition's batches as the broker stores them, with transaction markers
// and the records of aborted and open transactions. A Kafka consumer hides those, and the batches.
//
// A [Fetcher] sends single requests. A [Cursor] walks over batches and retries. It reads through a
// [ReadFunc], which [Cluster.Log] returns for a partition.
package rawlog

import (
	"context"
	"fmt"
	"time"

	"ottla/internal/admin"
	"ottla/internal/base/sleep"
	"ottla/internal/record"
)

// A Chunk is a part of a log.
type Chunk struct {
	Start, End int64  // the log start offset and the high watermark
	Batches    []byte // the last may be incomplete
}

// A ReadFunc returns a log from the batch on that has an offset, or from the next if compaction has
// removed that. The chunk has no batches if the offset is not between its start and end.
type ReadFunc func(ctx context.Context, offset int64) (Chunk, error)

// A Batch is a whole batch whose checksum is right.
type Batch struct {
	record.Header
	Bytes []byte
}

// A CorruptError says that a log has a corrupt batch.
type CorruptError struct {
	Offset int64 // at which it was read
	Err    error
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("the batch at offset %d is corrupt: %v", e.Offset, e.Err)
}

func (e *CorruptError) Unwrap() error { return e.Err }

// A Cursor reads a log, and holds one chunk of it. It is for one goroutine. Its errors are those of
// Read, or a [*CorruptError].
type Cursor struct {
	Read ReadFunc
	// RetryFor is how long errors may last that an election causes.
	RetryFor time.Duration
	// Start and End are those of the latest chunk.
	Start, End int64

	at      int64 // the offset for which batches are the next
	batches []byte
	next    *Batch // the first of them, once it is checked
}

// Refresh reads Start and End again, and forgets the batches that were read ahead.
func (c *Cursor) Refresh(ctx context.Context) error { return c.load(ctx, -1) }

// load reads the chunk at an offset. It waits for a whole batch if the log has that offset.
func (c *Cursor) load(ctx context.Context, offset int64) error {
	pause := sleep.Backoff{Min: 20 * time.Millisecond, Max: time.Second}
	for began := time.Now(); ; {
		chunk, err := c.Read(ctx, offset)
		if err == nil && (offset < chunk.Start || offset >= chunk.End || isWhole(chunk.Batches)) {
			c.Start, c.End, c.at, c.batches, c.next = chunk.Start, chunk.End, offset, chunk.Batches, nil
			return nil
		}
		if err == nil { // the broker may still be reading its tiered storage
			err = fmt.Errorf("no batch at offset %d: %w", offset, context.DeadlineExceeded)
		}
		if time.Since(began) > c.RetryFor || !admin.IsTransient(err) {
			return err
		}
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
}

// isWhole reports whether b begins with a whole batch, or with a header that is corrupt.
func isWhole(b []byte) bool {
	if len(b) < record.HeaderSize {
		return false
	}
	h, err := record.ParseHeader(b)
	return err != nil || h.Size() <= len(b)
}

// BatchAt returns the first batch that ends after offset, or nil if that does not begin before end.
// It skips what the log has deleted: Start then tells. Rising offsets are the fast way to read.
func (c *Cursor) BatchAt(ctx context.Context, offset, end int64) (*Batch, error) {
	if offset < c.at {
		c.batches, c.next = nil, nil
	}
	for offset < end {
		switch c.at = offset; {
		case c.next != nil && c.next.NextOffset() <= offset:
			c.batches, c.next = c.batches[len(c.next.Bytes):], nil
		case c.next != nil && c.next.BaseOffset >= end:
			return nil, nil
		case c.next != nil:
			return c.next, nil
		case isWhole(c.batches):
			h, err := record.ParseHeader(c.batches)
			if err == nil {
				err = record.CheckCRC(c.batches)
			}
			if err != nil {
				return nil, &CorruptError{offset, err}
			}
			c.next = &Batch{h, c.batches[:h.Size()]}
		default:
			if err := c.load(ctx, offset); err != nil {
				return nil, err
			}
			if offset >= c.End {
				return nil, nil
			}
			if h, err := record.ParseHeader(c.batches); err == nil && h.NextOffset() <= offset {
				return nil, &CorruptError{offset, fmt.Errorf("the broker has sent offset %d instead", h.BaseOffset)}
			}
			offset = max(offset, c.Start)
		}
	}
	return nil, nil
}

// Each calls f for the batches from offset up to end, and returns its first error. gaps reports
// whether an offset between them has no record.
func (c *Cursor) Each(ctx context.Context, offset, end int64, f func(*Batch) error) (gaps bool, err error) {
	for {
		b, err := c.BatchAt(ctx, offset, end)
		if b == nil {
			return gaps || offset < end, err
		}
		if err := f(b); err != nil {
			return gaps, err
		}
		gaps, offset = gaps || b.BaseOffset > offset || b.Count <= b.LastOffsetDelta, b.NextOffset()
	}
}

// HasRecord reports whether the log has a record at an offset.
func (c *Cursor) HasRecord(ctx context.Context, offset int64) (has bool, err error) {
	b, err := c.BatchAt(ctx, offset, offset+1)
	if b == nil || offset < c.Start {
		return false, err
	}
	err = record.Scan(b.Bytes, nil, func(r record.Summary) error {
		has = has || r.Offset == offset
		return nil
	})
	return has, err
}
