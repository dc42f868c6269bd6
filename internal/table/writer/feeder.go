package writer

import (
	"context"
	"errors"
	"fmt"

	"ottla/internal/record"
	"ottla/internal/table"
	"ottla/internal/table/change"
	"ottla/internal/table/rows"
	"ottla/internal/table/state"
)

// yieldRecords is the number of records between two looks at the clock.
const yieldRecords = 32

var errFull = errors.New("the sink is full")

// A feeder passes the committed records of fetched batches to a sink. Whenever it returns, the
// machine's position is behind exactly the records that the sink has taken.
type feeder struct {
	machine  *state.Cycle
	sink     sink
	pacer    *pacer
	maxBytes int // of decompressed records at a time
	buf      []byte
	record   rows.Record
	count    int
}

// feed stops before a batch whose timestamp is after until. It returns the bytes that it has used,
// and whether the cursor has more records.
func (f *feeder) feed(ctx context.Context, c *cursor, fetched table.Fetched, until int64) (used int, more bool, _ error) {
	aborted, from := record.NewAbortFilter(fetched.Aborted), f.machine.Position(c.partition).Offset
	for rest := fetched.Batches; len(rest) >= record.HeaderSize; rest = fetched.Batches[used:] {
		h, err := record.ParseHeader(rest)
		if err != nil {
			return used, false, f.unreadable(c.partition, err)
		}
		if h.Size() > len(rest) {
			break
		}
		if c.timestamp = max(h.MaxTimestamp, record.NoTimestamp); h.BaseOffset >= c.end || c.timestamp > until {
			return used, h.BaseOffset < c.end, nil
		}
		committed, err := aborted.Committed(&h, rest)
		if err == nil {
			f.noteGaps(c.partition, &h, committed)
		}
		if err == nil && committed {
			err = f.feedBatch(ctx, c.partition, &h, rest)
		}
		if errors.Is(err, errFull) {
			return used, true, nil
		}
		if _, corrupt := errors.AsType[*record.CorruptError](err); corrupt {
			err = f.unreadable(c.partition, err)
		}
		if err != nil {
			return used, false, err
		}
		f.machine.Advance(c.partition, h.NextOffset(), h.LeaderEpoch)
		used += h.Size()
	}
	next := f.machine.Position(c.partition).Offset
	if next == from {
		return used, false, f.unreadable(c.partition, errors.New("the fetch has returned no whole batch"))
	}
	return used, next < c.end, nil
}

// noteGaps tells the machine of the records that are missing before a batch, and within it.
func (f *feeder) noteGaps(p int32, h *record.Header, committed bool) {
	at := f.machine.Position(p).Offset
	if at < h.BaseOffset {
		f.machine.Lacks(p, at, h.BaseOffset)
	}
	if committed && int64(h.Count) < h.NextOffset()-h.BaseOffset {
		f.machine.Lacks(p, max(at, h.BaseOffset), h.NextOffset())
	}
}

// unreadable is waited for, because another replica may repair the batch.
func (f *feeder) unreadable(p int32, cause error) error {
	return partitionError{fmt.Errorf("read partition %d at offset %d: %w", p, f.machine.Position(p).Offset, cause)}
}

func (f *feeder) feedBatch(ctx context.Context, p int32, h *record.Header, batch []byte) error {
	if h.Attributes.Codec() == record.None {
		return f.feedRecords(ctx, p, h.LeaderEpoch, batch)
	}
	for {
		part, next, err := record.Uncompressed(f.buf, batch, f.machine.Position(p).Offset, f.maxBytes)
		if err != nil {
			return err
		}
		f.buf = part
		if err := f.feedRecords(ctx, p, h.LeaderEpoch, part); err != nil || next == h.NextOffset() {
			return err
		}
		if len(part) == record.HeaderSize {
			if err := f.tooLarge(p, next, h.LeaderEpoch); err != nil {
				return err
			}
			f.machine.Advance(p, next+1, h.LeaderEpoch)
		}
		if f.pacer.yield(ctx); ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// tooLarge pauses the table at a record. It returns nil if the record is to be skipped.
func (f *feeder) tooLarge(p int32, offset int64, epoch int32) error {
	reason := fmt.Errorf("the record at offset %d of partition %d needs more than %d bytes of memory; raise ottla.memory.tables.bytes", offset, p, f.maxBytes)
	return f.machine.BadRecord(p, offset, epoch, reason)
}

func (f *feeder) feedRecords(ctx context.Context, p, epoch int32, uncompressed []byte) error {
	next := f.machine.Position(p).Offset
	defer func() { f.machine.Advance(p, next, epoch) }()
	// The batch is in memory already, so only the decoded headers can make a record too large.
	return record.IterateWithin(uncompressed, next, len(uncompressed)+f.maxBytes, func(r record.Record, tooLarge bool) (err error) {
		if f.sink.full() {
			return errFull
		}
		if f.count++; f.count%yieldRecords == 0 {
			f.pacer.yield(ctx)
		}
		if tooLarge {
			err = f.tooLarge(p, r.Offset, epoch)
		} else {
			err = f.feedRecord(ctx, p, epoch, &r)
		}
		if err == nil {
			next = r.Offset + 1
		}
		return err
	})
}

func (f *feeder) feedRecord(ctx context.Context, p, epoch int32, r *record.Record) error {
	f.record = rows.Record{Partition: p, Offset: r.Offset, Timestamp: r.Timestamp, Key: r.Key, Value: r.Value, Headers: r.Headers}
	err := f.sink.add(ctx, &f.record)
	if !errors.Is(err, change.ErrCannotApply) {
		return err
	}
	if err := f.machine.BadRecord(p, r.Offset, epoch, err); err != nil {
		return err
	}
	return f.sink.accept(ctx, &f.record)
}
