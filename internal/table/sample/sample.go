// Package sample reads a few records of a topic, and finds what a user should know before a table
// is made of it. It starts no goroutines.
package sample

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"ottla/internal/record"
	"ottla/internal/table"
	"ottla/internal/table/rows"
)

// The limits of a sample. Half of the records and bytes are for the oldest records.
const (
	maxRecords     = 1000
	maxBytes       = 4 << 20
	maxPartitions  = 16
	maxRecordBytes = 1 << 20 // A larger record ends the reading of its partition.
	fetchBytes     = 128 << 10
)

// A Sample has the oldest and the newest committed records of some partitions.
type Sample struct {
	// Records begin with the Head oldest ones, which are all that a table would read of their
	// partitions at first. The newest follow. The records of a partition are in their order.
	Records []rows.Record
	Head    int
	Bounds  []table.Bounds // of all partitions
}

// Read samples the topic of a table. After an error, the sample has what could be read.
func Read(ctx context.Context, log table.Log, t *table.Definition) (Sample, error) {
	bounds, err := log.Bounds(ctx, t)
	r := reader{log: log, table: t, buf: make([]byte, fetchBytes)}
	var cursors []cursor
	for p, b := range bounds {
		if err = cmp.Or(err, b.Err); b.Err == nil && b.Start < b.End && len(cursors) < maxPartitions {
			cursors = append(cursors, cursor{table.Position{Partition: int32(p), Offset: b.Start, Epoch: -1}, b.End})
		}
	}
	r.records, r.bytes = maxRecords/2/max(len(cursors), 1), maxBytes/2/max(len(cursors), 1)
	for i := range cursors {
		err = cmp.Or(err, r.read(ctx, &cursors[i]))
	}
	head := len(r.all)
	for _, c := range cursors {
		c.Offset = max(c.Offset, c.end-int64(r.records))
		err = cmp.Or(err, r.read(ctx, &c))
	}
	return Sample{Records: r.all, Head: head, Bounds: bounds}, err
}

// Before returns the last records of a partition below an offset. It leaves out those that are gone
// or corrupt, since a rebuild is the way past them.
func Before(ctx context.Context, log table.Log, t *table.Definition, partition int32, end int64) ([]rows.Record, error) {
	const offsets = 256
	r := reader{log: log, table: t, buf: make([]byte, fetchBytes), records: offsets, bytes: maxBytes}
	c := cursor{table.Position{Partition: partition, Offset: max(end-offsets, 0), Epoch: -1}, end}
	err := r.read(ctx, &c)
	for gap := new(table.GapError); errors.As(err, &gap) && gap.Start > c.Offset; err = r.read(ctx, &c) {
		c.Offset = gap.Start
	}
	_, diverged := errors.AsType[*table.DivergedError](err)
	if _, corrupt := errors.AsType[*record.CorruptError](err); corrupt || diverged {
		err = nil
	}
	return r.all, err
}

type cursor struct {
	table.Position
	end int64
}

type reader struct {
	log            table.Log
	table          *table.Definition
	buf            []byte
	records, bytes int // that one call of read takes
	all            []rows.Record
	size           int // of all, in bytes
}

var errEnough = errors.New("the sample has enough records of the partition")

// read adds the records at a cursor, and moves it.
func (r *reader) read(ctx context.Context, c *cursor) error {
	lastRecord, lastByte := len(r.all)+r.records, min(r.size+r.bytes, maxBytes)
	take := func(from record.Record, tooLarge bool) error {
		if tooLarge || from.Offset >= c.end || len(r.all) >= lastRecord || r.size >= lastByte {
			return errEnough
		}
		r.add(c.Partition, &from)
		c.Offset = from.Offset + 1
		return nil
	}
	for from := int64(-1); from < c.Offset && c.Offset < c.end; {
		from = c.Offset
		fetched, err := r.log.Fetch(ctx, r.table, c.Position, r.buf[:0])
		if err == nil {
			err = eachCommitted(fetched, c, take)
		}
		if errors.Is(err, errEnough) {
			return nil
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// eachCommitted calls take with the records of a fetch, and moves the cursor past each whole batch.
func eachCommitted(fetched table.Fetched, c *cursor, take func(r record.Record, tooLarge bool) error) error {
	aborted := record.NewAbortFilter(fetched.Aborted)
	for rest := fetched.Batches; len(rest) >= record.HeaderSize; {
		h, err := record.ParseHeader(rest)
		if err != nil || h.Size() > len(rest) {
			return err
		}
		committed, err := aborted.Committed(&h, rest)
		if err == nil && committed {
			err = record.IterateWithin(rest, c.Offset, maxRecordBytes, take)
		}
		if err != nil {
			return err
		}
		c.Offset, rest = max(c.Offset, h.NextOffset()), rest[h.Size():]
	}
	return nil
}

func (r *reader) add(partition int32, from *record.Record) {
	own := func(b []byte) []byte {
		r.size += len(b)
		return bytes.Clone(b)
	}
	headers := slices.Clone(from.Headers)
	for i, h := range headers {
		headers[i].Key, headers[i].Value = own(h.Key), own(h.Value)
		r.size += record.HeaderMemory
	}
	r.all = append(r.all, rows.Record{Partition: partition, Offset: from.Offset, Timestamp: from.Timestamp, Key: own(from.Key), Value: own(from.Value), Headers: headers})
}
