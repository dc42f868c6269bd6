package change

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"ottla/internal/schema/typed"
	"ottla/internal/table/datafile"
	"ottla/internal/table/merge"
	"ottla/internal/table/rows"
)

// A Result must be committed as one snapshot. It may have no files and yet a new State.
type Result struct {
	merge.Result
	Table Table
}

// Statistics returns the field ids of the columns whose statistics [Batch.Apply] uses.
func (b *Batch) Statistics() []int {
	ids := slices.Clone(b.table.State.Key)
	if i := b.table.Schema.Index(rows.TimestampColumn); i >= 0 {
		ids = append(ids, b.table.Schema.Fields[i].ID)
	}
	return ids
}

// Apply writes the files that apply the Batch, as [merge.Set.Apply] does. files are all of the
// table's data files. It may be called again, also with other files. An error that does not pass
// with time wraps [ErrDiffers] or [ErrCannotApply].
func (b *Batch) Apply(ctx context.Context, dir datafile.Dir, files []datafile.File, opts datafile.Options) (_ Result, err error) {
	if err := b.survey(ctx); err != nil { // A rebuild may end without a record.
		return Result{}, err
	}
	result := Result{Table: b.table}
	state := &result.Table.State
	state.Marks = maps.Clone(b.marks)
	v := b.resolver.newVerdict(b.table.Schema)
	if len(state.Key) > 0 && (b.set != nil || b.resolver.cleared || len(b.migration.steps) > 0) {
		result.Result, err = b.rewrite(ctx, dir, files, opts, v)
	}
	if errors.Is(err, datafile.ErrUnreadable) || errors.Is(err, datafile.ErrInvalidRow) || errors.Is(err, datafile.ErrOutside) {
		err = fmt.Errorf("%w: %w", ErrCannotApply, err)
	}
	if err != nil {
		return Result{}, err
	}
	state.Order, err = v.finish()
	if slices.ContainsFunc(state.Moves, func(m Move) bool { return !m.Done }) {
		err = fmt.Errorf("%w: %w", ErrDiffers, errMoved)
	}
	state.Moves = nil
	if err != nil && !b.options.Inexact {
		for _, f := range result.Added {
			_ = dir.Delete(ctx, f.Location) // Otherwise it is removed as an orphan.
		}
		return Result{}, err
	}
	return result, nil
}

func (b *Batch) rewrite(ctx context.Context, dir datafile.Dir, files []datafile.File, opts datafile.Options, v *verdict) (_ merge.Result, err error) {
	schema, set := b.table.Schema, b.set
	if set == nil {
		if set, err = merge.NewSet(schema, b.table.State.Key); err != nil {
			return merge.Result{}, fmt.Errorf("%w: %w", ErrCannotApply, err)
		}
	}
	set.Admit, set.Rewrite = v.admit, merge.Rewrite{}
	if len(b.migration.steps) > 0 {
		set.Rewrite = b.migration.rewrite(schema, v.fail)
	}
	if b.resolver.cleared {
		set.Rewrite = v.clearing(set.Rewrite, schema)
	}
	var cleared, read []datafile.File
	for _, f := range files {
		switch times := timesOf(schema, f); {
		case b.resolver.clears(times):
			cleared = append(cleared, f)
		case set.Rewrite.Row != nil || !b.load.spares(times, b.table.State.Snapshot):
			read = append(read, f)
		}
	}
	result, err := set.Apply(ctx, dir, schema, read, opts)
	result.Removed = append(result.Removed, cleared...)
	return result, err
}

// A span is the least and the greatest timestamp of a file's rows.
type span struct {
	known        bool
	fromMs, toMs int64
}

func timesOf(schema typed.Type, f datafile.File) span {
	i := schema.Index(rows.TimestampColumn)
	if i < 0 {
		return span{}
	}
	stats := f.Columns[schema.Fields[i].ID]
	from, to := datafile.Bound(typed.TimestampTZ, stats.Lower), datafile.Bound(typed.TimestampTZ, stats.Upper)
	return span{from.Valid && to.Valid && stats.Nulls == 0, from.Int / 1000, to.Int / 1000}
}
