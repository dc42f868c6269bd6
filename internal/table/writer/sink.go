package writer

import (
	"context"
	"errors"
	"fmt"

	"ottla/internal/protocol"
	"ottla/internal/schema/typed"
	"ottla/internal/table/datafile"
	"ottla/internal/table/format"
	"ottla/internal/table/rows"
)

// A sink turns the records of one cycle into data files, within the memory of a slot.
type sink interface {
	// add takes a record, and keeps no reference to it. After an error, finish either fails or has
	// exactly the earlier records. A record that is at fault gives change.ErrCannotApply.
	add(ctx context.Context, r *rows.Record) error
	// accept takes a record in spite of its change.ErrCannotApply.
	accept(ctx context.Context, r *rows.Record) error
	// compacted reports that a partition may lack records below an offset.
	compacted(partition int32, end int64)
	// drained reports that the cycle has read each partition to its end.
	drained()
	// full reports whether the cycle should commit.
	full() bool
	// finish stores the files. changes is for the sink of the next cycle.
	finish(ctx context.Context) (c format.Change, changes []byte, err error)
	// abort deletes the files that finish has not returned.
	abort(ctx context.Context)
	// key returns the field ids of the table's key, if it has one.
	key() []int
}

func newSink(ctx context.Context, t *target, changes []byte, partitions int) (sink, error) {
	schema, err := t.base().Schema()
	if err != nil {
		return nil, err
	}
	switch t.table.Spec.Mode {
	case protocol.TableAppend:
		return newAppendSink(ctx, t, schema, newDecoder(ctx, t, schema))
	case protocol.TableLastValue, protocol.TableDebezium, protocol.TableCanal:
		return newChangeSink(ctx, t, schema, changes, partitions)
	}
	return nil, fmt.Errorf("the mode %q needs a later release of ottla", t.table.Spec.Mode)
}

// fileOptions divides a slot. An append table has most of it for open files. A current-state table
// needs half for its changes, and its files are smaller, since one change rewrites a whole file.
func fileOptions(ctx context.Context, t *target) datafile.Options {
	slot, yield := t.budget.slotBytes, func() { t.pacer.yield(ctx) }
	if t.keyed() {
		return datafile.Options{FileBytes: min(slot/4, 32<<20), MemoryBytes: slot * 3 / 8, Yield: yield}
	}
	return datafile.Options{FileBytes: min(slot/2, 256<<20), MemoryBytes: slot * 3 / 4, Yield: yield}
}

// maxCycleFiles bounds a commit of records whose timestamps are scattered over many days.
const maxCycleFiles = 100

// An appendSink writes a row for each record.
type appendSink struct {
	builder   *rows.Builder
	files     *datafile.Writer
	arena     typed.Arena
	dayColumn int // its position, which evolution keeps
}

func newAppendSink(ctx context.Context, t *target, schema typed.Type, decoder *rows.Decoder) (sink, error) {
	column, err := t.metadata.DayColumn()
	if err != nil {
		return nil, err
	}
	if column != rows.TimestampColumn {
		return nil, fmt.Errorf("%w: the table is no longer partitioned by a column named %s", format.ErrUnsupported, rows.TimestampColumn)
	}
	return &appendSink{
		builder: rows.NewBuilder(decoder, schema, t.metadata.LastColumnID),
		files:   datafile.NewWriter(t.dir, schema, fileOptions(ctx, t)), dayColumn: schema.Index(column),
	}, nil
}

func (s *appendSink) add(ctx context.Context, r *rows.Record) error {
	s.arena.Reset()
	row, evolved, err := s.builder.Row(ctx, r, &s.arena)
	if errors.Is(err, rows.ErrUnavailable) {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w: the table's schema holds no row: %w", format.ErrUnsupported, err)
	}
	if evolved {
		schema, _ := s.builder.Schema()
		if err := s.files.SetSchema(ctx, schema); err != nil {
			return err
		}
	}
	var day datafile.Day
	if timestamp := row.Items[s.dayColumn]; timestamp.Valid {
		day = datafile.DayOf(timestamp.Int)
	}
	return s.files.Write(ctx, day, row)
}

func (s *appendSink) accept(ctx context.Context, r *rows.Record) error { return s.add(ctx, r) }

func (s *appendSink) finish(ctx context.Context) (c format.Change, _ []byte, err error) {
	c.Schema, _ = s.builder.Schema()
	c.Added, err = s.files.Close(ctx)
	return c, nil, err
}

func (s *appendSink) full() bool                { return s.files.Count() >= maxCycleFiles }
func (s *appendSink) abort(ctx context.Context) { s.files.Abort(ctx) }
func (s *appendSink) compacted(int32, int64)    {}
func (s *appendSink) drained()                  {}
func (s *appendSink) key() []int                { return nil }
