// Package change turns a topic's records into changes of a current-state table. A [Batch] decodes
// records, evolves the schema, and applies the changes to the table's files:
//
//	b, err := change.NewBatch(change.Debezium(decoder), table)
//	for b.Bytes() < limit { err = b.Add(ctx, record) }
//	result, err := b.Apply(ctx, dir, files, options, partitions)
//	// Commit the result and the offsets as one snapshot.
//
// docs/reference/table-changes.md has the rules as users see them.
package change

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ottla/internal/schema/typed"
	"ottla/internal/table/datafile"
	"ottla/internal/table/merge"
	"ottla/internal/table/rows"
)

// ErrCannotApply is wrapped by errors that waiting does not help with, so the table must pause.
// Their text has the cause and, if there is a specific one, the remedy.
var ErrCannotApply = errors.New("cannot apply the change")

// A Table is what a Batch needs to know of its table, and what it may change.
type Table struct {
	Schema typed.Type
	LastID int // the highest field id that was ever assigned
	State  State
}

// State is what one Batch passes to the next. The caller commits it with the offsets, as JSON. It
// is zero for a new table.
type State struct {
	// Key has the field ids of the key's columns, from the first change on. They are optional
	// columns, so they are not Iceberg's identifier fields.
	Key []int `json:"key,omitempty"`
	// Source is the database.table of Canal's changes.
	Source string `json:"source,omitempty"`
	// ClearedMs is when the source table was last truncated or dropped before its first change.
	ClearedMs int64 `json:"clearedMs,omitempty"`
	// Columns are those that the source table has or had.
	Columns []Column `json:"columns,omitempty"`
	// Moves are the recent changes of keys whose old rows may yet be read.
	Moves []Move `json:"moves,omitempty"`
	// Reuses are the last keys that got a new row after a Move.
	Reuses []Reuse `json:"reuses,omitempty"`
}

// A Result must be committed as one snapshot. It may have no files and yet a new State.
type Result struct {
	merge.Result
	Table Table
}

// NewSchema returns the schema of a new current-state table, and its highest field id.
func NewSchema() (_ typed.Type, lastID int) {
	fields := slices.Clone(recordFields)
	for i := range fields {
		fields[i].ID = i + 1
	}
	return typed.Type{Kind: typed.Struct, Fields: fields}, len(fields)
}

// A Batch collects the changes for one commit. It is for one goroutine.
type Batch struct {
	format Format
	table  Table
	set    *merge.Set // nil until the first change
	moves  moves
	plans  map[*layout]*plan // for table.Schema
	event  event
}

// A plan fits the rows of one layout into the table.
type plan struct {
	*rows.Projection
	schema  typed.Type
	lastID  int
	key     []int             // field ids
	columns map[string]Column // those of the layout by name, with their IDs
}

// NewBatch returns an empty Batch. The error wraps [ErrCannotApply].
func NewBatch(format Format, table Table) (*Batch, error) {
	b := &Batch{format: format, table: table, plans: map[*layout]*plan{}, moves: newMoves(table.State)}
	if len(table.State.Key) > 0 {
		var err error
		if b.set, err = merge.NewSet(table.Schema, table.State.Key); err != nil {
			return nil, fmt.Errorf("%w: %w; another program has altered the table, so create it again", ErrCannotApply, err)
		}
		b.set.Displaced = b.moves.displaced
	}
	return b, nil
}

// Bytes estimates the memory of the collected changes. The caller bounds it by applying the Batch.
func (b *Batch) Bytes() int64 {
	if b.set == nil {
		return 0
	}
	return b.set.Bytes() + reuseBytes*int64(len(b.moves.reuses.all))
}

// Add adds the changes of a record, and keeps no reference to it. The records of a partition must
// come in the order of their offsets.
//
// An error wraps either [rows.ErrUnavailable] or [ErrCannotApply]. The Batch then is as before the
// call, so the earlier records can still be applied.
func (b *Batch) Add(ctx context.Context, r *rows.Record) error {
	return refusal(r, b.add(ctx, r, false))
}

// Accept is [Batch.Add] for a record whose [ErrAltered] a user has accepted. Older rows stay as
// they are, and later records with the same columns are no error.
func (b *Batch) Accept(ctx context.Context, r *rows.Record) error {
	return refusal(r, b.add(ctx, r, true))
}

func refusal(r *rows.Record, err error) error {
	if err == nil || errors.Is(err, rows.ErrUnavailable) {
		return err
	}
	return fmt.Errorf("%w at offset %d of partition %d: %w", ErrCannotApply, r.Offset, r.Partition, err)
}

func (b *Batch) add(ctx context.Context, r *rows.Record, accepted bool) error {
	e := &b.event
	e.reset(r, b.table.State)
	if err := b.format.decode(ctx, r, e); err != nil {
		return err
	}
	var p *plan
	var err error
	if len(e.changes) > 0 {
		if p, err = b.plan(e.layout); err != nil {
			return err
		}
		if e.layout.columns != nil && e.changes[0].op != opDelete {
			e.compareColumns(p)
		}
	}
	if e.altered != nil && !accepted {
		return e.altered
	}
	if p == nil {
		b.table.State = e.state
		return nil
	}
	for i := range e.changes {
		c := &e.changes[i]
		if c.row, err = p.Apply(c.row, &e.arena); err != nil {
			return err
		}
		if e.arena.Size() > maxEventBytes {
			return errLargeEvent
		}
	}
	if b.set == nil {
		if b.set, err = merge.NewSet(p.schema, p.key); err != nil {
			return err
		}
		e.state.Key, b.set.Displaced = p.key, b.moves.displaced
	}

	// Nothing fails from here on.
	if b.plans[e.layout] == nil {
		if !p.schema.Equal(b.table.Schema) {
			clear(b.plans)
		}
		remember(b.plans, e.layout, p)
	}
	b.table = Table{p.schema, p.lastID, e.state}
	b.moves.sentMs, b.moves.plan = r.Timestamp, p
	b.collect(e.changes, p)
	return nil
}

func (b *Batch) collect(changes []change, p *plan) {
	for n, c := range changes {
		switch c.op {
		case opUpsert:
			for i, field := range c.keep {
				c.keep[i] = p.Column(field)
			}
			b.set.Upsert(c.row, c.keep)
		case opInsert:
			b.set.Insert(c.row)
		case opDelete:
			b.set.Delete(c.row)
		case opMove:
			b.moves.add(b.set, c.row, changes[n-1].row)
			continue
		}
		b.moves.changed(b.set, c.row, c.op)
	}
}

func (b *Batch) plan(l *layout) (_ *plan, err error) {
	if p := b.plans[l]; p != nil {
		return p, nil
	}
	p := &plan{columns: map[string]Column{}}
	incoming := typed.Type{Kind: typed.Struct, Fields: slices.Concat(recordFields, l.fields)}
	if p.schema, p.lastID, err = rows.Evolve(b.table.Schema, incoming, b.table.LastID); err != nil {
		return nil, err
	}
	if p.Projection, err = rows.Project(p.schema, incoming); err != nil {
		return nil, err
	}
	for i, c := range l.columns {
		c.ID = p.schema.Fields[p.Column(len(recordFields)+i)].ID
		p.columns[c.Name] = c
	}
	for _, i := range l.key {
		if f := l.fields[i]; f.Type.Kind.Nested() {
			return nil, fmt.Errorf("the key's column %.100q is a %s, but must have a primitive type", f.Name, f.Type.Kind)
		}
		p.key = append(p.key, p.schema.Fields[p.Column(len(recordFields)+i)].ID)
	}
	if old := b.table.State.Key; len(old) > 0 && !slices.Equal(slices.Sorted(slices.Values(old)), slices.Sorted(slices.Values(p.key))) {
		return nil, fmt.Errorf("the primary key changed from %.200q to %.200q; %s", describe(b.table.Schema, old), describe(p.schema, p.key), startOver)
	}
	return p, nil
}

func describe(schema typed.Type, ids []int) (columns []string) {
	for _, f := range schema.Fields {
		if slices.Contains(ids, f.ID) {
			columns = append(columns, f.Name+" "+f.Type.String())
		}
	}
	return columns
}

// Apply writes the files that apply the Batch, as [merge.Set.Apply] does. files are all of the
// table's data files. It may be called again, also with other files.
//
// partitions is the topic's number of them. It matters only for [Canal], whose changed keys cross
// partitions: these must be read in the order of their records' timestamps. Changes of keys whose
// order is in doubt are an error that wraps [ErrCannotApply].
func (b *Batch) Apply(ctx context.Context, dir datafile.Dir, files []datafile.File, opts datafile.Options, partitions int) (_ Result, err error) {
	result := Result{Table: b.table}
	if b.set == nil {
		return result, nil
	}
	result.Result, err = b.set.Apply(ctx, dir, b.table.Schema, files, opts)
	if errors.Is(err, datafile.ErrUnreadable) || errors.Is(err, datafile.ErrInvalidRow) || errors.Is(err, datafile.ErrOutside) {
		err = fmt.Errorf("%w: %w", ErrCannotApply, err)
	}
	if err != nil {
		return Result{}, err
	}
	if partitions == 1 { // Offsets have ordered all changes.
		return result, nil
	}
	if result.Table.State.Moves, err = b.moves.waiting(); err == nil {
		result.Table.State.Reuses, err = b.moves.reuses.kept()
	}
	if err != nil {
		for _, f := range result.Added {
			_ = dir.Delete(ctx, f.Location) // Otherwise it is removed as an orphan.
		}
		return Result{}, err
	}
	return result, nil
}
