package writer

import (
	"context"
	"errors"
	"fmt"

	"ottla/internal/record"
	"ottla/internal/table"
	"ottla/internal/table/rows"
)

// rereadBytes is the size of a fetch of records that the table has passed.
const rereadBytes = 256 << 10

// A rereader reads records before the table's offsets. Unlike for a cycle's reader, it is no
// incident if they are gone.
type rereader struct {
	*target
	fetched, decompressed []byte
}

// read is [change.Topic.Read].
func (r *rereader) read(ctx context.Context, partition int32, from, to int64, visit func(*rows.Record) error) error {
	if r.fetched == nil {
		r.fetched = make([]byte, 0, rereadBytes)
	}
	for at := (table.Position{Partition: partition, Offset: from, Epoch: -1}); at.Offset < to; {
		var fetched table.Fetched
		var err error
		r.pacer.request(ctx, func(ctx context.Context) { fetched, err = r.host.Log.Fetch(ctx, r.table.Definition, at, r.fetched) })
		before := at.Offset
		_, diverged := errors.AsType[*table.DivergedError](err)
		switch gap, isGap := errors.AsType[*table.GapError](err); {
		case isGap:
			at.Offset, err = gap.Start, visit(nil)
		case diverged || err == nil && len(fetched.Batches) == 0 && fetched.End >= to:
			return visit(nil)
		case err == nil:
			err = r.visitFetched(ctx, fetched, &at, to, visit)
		}
		if err == nil && at.Offset == before {
			err = errors.New("the fetch has returned no whole batch")
		}
		if err != nil {
			return partitionError{fmt.Errorf("read partition %d again at offset %d: %w", partition, at.Offset, err)}
		}
	}
	return nil
}

// visitFetched moves at past each batch that it has visited.
func (r *rereader) visitFetched(ctx context.Context, fetched table.Fetched, at *table.Position, to int64, visit func(*rows.Record) error) error {
	aborted := record.NewAbortFilter(fetched.Aborted)
	for rest := fetched.Batches; len(rest) >= record.HeaderSize && at.Offset < to; {
		h, err := record.ParseHeader(rest)
		if err != nil || h.Size() > len(rest) {
			return err
		}
		committed, err := aborted.Committed(&h, rest)
		if err == nil && committed {
			err = r.visitBatch(ctx, rest, *at, min(to, h.NextOffset()), visit)
		}
		// A rebuild is also the way past a corrupt batch.
		if _, corrupt := errors.AsType[*record.CorruptError](err); corrupt || err == nil && lacksOffsets(rest[:h.Size()], at.Offset) {
			err = visit(nil)
		}
		if err != nil {
			return err
		}
		at.Offset, rest = max(at.Offset, h.NextOffset()), rest[h.Size():]
	}
	return nil
}

// visitBatch reports a record that is too large as gone, since a cycle may take its repeat.
func (r *rereader) visitBatch(ctx context.Context, batch []byte, at table.Position, to int64, visit func(*rows.Record) error) error {
	limit := int(r.budget.slotBytes / 4)
	for at.Offset < to {
		part, next, err := record.Uncompressed(r.decompressed, batch, at.Offset, limit)
		if err != nil {
			return err
		}
		r.decompressed = part
		err = record.IterateWithin(part, at.Offset, 2*limit, func(rec record.Record, tooLarge bool) error {
			if r.pacer.yield(ctx); rec.Offset >= to {
				return ctx.Err()
			}
			if tooLarge {
				return visit(nil)
			}
			return visit(&rows.Record{Partition: at.Partition, Offset: rec.Offset, Timestamp: rec.Timestamp, Key: rec.Key, Value: rec.Value, Headers: rec.Headers})
		})
		if at.Offset = next; err == nil && len(part) == record.HeaderSize && next < to {
			at.Offset, err = next+1, visit(nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
