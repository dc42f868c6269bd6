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
	batch, err := change.NewBatch(newFormat(ctx, t, schema), current, change.Options{
		Partitions: partitions, Inexact: slices.ContainsFunc(t.table.Accepted, protocol.TablePause.Lossy), Rebuilding: t.stage != nil,
		Topic: &change.Topic{Rebuild: t.table.Rebuild.Offsets, Format: newFormat(ctx, t, schema), Read: (&rereader{target: t}).read},
	})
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

// connectorWarnings returns those that the table's last commit gives reason for.
func connectorWarnings(t *target) []string {
	var s change.State
	progress := t.metadata.Progress().Current
	if json.Unmarshal(state.Changes(progress), &s) != nil {
		return nil
	}
	return s.Warnings(t.table.Spec.Mode == protocol.TableCanal, len(state.Offsets(progress)))
}

// sampledWarnings returns those that a sample of a new table's topic gives reason for.
func sampledWarnings(ctx context.Context, t *target, s *sample.Sample) []string {
	if mode := t.table.Spec.Mode; mode != protocol.TableDebezium && mode != protocol.TableCanal {
		return nil
	}
	return change.SampleWarnings(ctx, newFormat(ctx, t, typed.Type{}), s.Records, len(s.Bounds))
}
