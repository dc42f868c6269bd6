package writer

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"ottla/internal/protocol"
	"ottla/internal/schema/typed"
	"ottla/internal/table/change"
	"ottla/internal/table/datafile"
	"ottla/internal/table/format"
	"ottla/internal/table/rows"
	"ottla/internal/table/sample"
	"ottla/internal/table/state"
)

// A changeSink collects the last change of each key, and rewrites the files that have these keys.
type changeSink struct {
	target *target
	batch  *change.Batch
	keyIDs []int // empty until the table has had a change
}

// newFormat returns that of a current-state table with a schema.
func newFormat(ctx context.Context, t *target, schema typed.Type) change.Format {
	switch t.table.Spec.Mode {
	case protocol.TableDebezium:
		return change.Debezium(newDecoder(ctx, t, schema))
	case protocol.TableCanal:
		return change.Canal(t.table.Spec.SourceTable)
	}
	return change.LastValue(newDecoder(ctx, t, schema))
}

func newChangeSink(ctx context.Context, t *target, schema typed.Type, changes []byte, partitions int) (sink, error) {
	current := change.Table{Schema: schema, LastID: t.metadata.LastColumnID}
	if changes != nil {
		if err := json.Unmarshal(changes, &current.State); err != nil {
			return nil, fmt.Errorf("%w: the table's progress is unreadable: %w", format.ErrUnsupported, err)
		}
	}
	o := change.Options{Partitions: partitions, Inexact: slices.ContainsFunc(t.table.Accepted, protocol.TablePause.Lossy), Rebuilding: t.stage != nil}
	if o.Rebuilding && t.table.Spec.Mode == protocol.TableDebezium {
		o.Past = &change.Past{Format: newFormat(ctx, t, schema), Read: t.readPast}
	}
	batch, err := change.NewBatch(newFormat(ctx, t, schema), current, o)
	return &changeSink{target: t, batch: batch, keyIDs: current.State.Key}, err
}

func (s *changeSink) add(ctx context.Context, r *rows.Record) error { return s.batch.Add(ctx, r) }

func (s *changeSink) accept(ctx context.Context, r *rows.Record) error { return s.batch.Accept(ctx, r) }

func (s *changeSink) finish(ctx context.Context) (format.Change, []byte, error) {
	var files []datafile.File
	wanted := s.batch.Statistics()
	for f, err := range format.Files(ctx, s.target.dir, s.target.base()) {
		if err != nil {
			return format.Change{}, nil, err
		}
		// With all statistics, memory would grow with the files times the columns.
		all := f.Columns
		f.Columns = make(map[int]datafile.Stats, len(wanted))
		for _, id := range wanted {
			if stats, ok := all[id]; ok {
				f.Columns[id] = stats
			}
		}
		files = append(files, f)
	}
	result, err := s.batch.Apply(ctx, s.target.dir, files, fileOptions(ctx, s.target))
	if err != nil {
		return format.Change{}, nil, err
	}
	s.keyIDs = result.Table.State.Key
	changes, err := json.Marshal(result.Table.State)
	return format.Change{Added: result.Added, Removed: result.Removed, Schema: result.Table.Schema}, changes, err
}

func (s *changeSink) full() bool            { return s.batch.Bytes() >= s.target.budget.slotBytes/2 }
func (s *changeSink) abort(context.Context) {}
func (s *changeSink) key() []int            { return s.keyIDs }

func (s *changeSink) compacted(partition int32, end int64) { s.batch.Compacted(partition, end) }
func (s *changeSink) drained()                             { s.batch.Drained() }

// readPast is [change.Past.Read].
func (t *target) readPast(ctx context.Context, visit func(*rows.Record) error) (err error) {
	for p, end := range t.table.Rebuild.Offsets {
		var last []rows.Record
		t.pacer.request(ctx, func(ctx context.Context) {
			last, err = sample.Before(ctx, t.host.Log, t.table.Definition, int32(p), end)
		})
		for i := 0; i < len(last) && err == nil; i++ {
			err = visit(&last[i])
		}
		if err != nil {
			return fmt.Errorf("read partition %d before offset %d: %w", p, end, err)
		}
	}
	return nil
}

// connectorFacts returns what the table's last commit shows of its connector's settings.
func connectorFacts(t *target) (warnings []string, inexact bool) {
	var s change.State
	progress := t.metadata.Progress().Current
	if json.Unmarshal(state.Changes(progress), &s) == nil && s.LacksOldRows() {
		return []string{sample.LacksOldRows}, true
	}
	return sample.OfPartitions(t.table.Spec, len(state.Offsets(progress))), false
}
