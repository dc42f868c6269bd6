// Package change turns a topic's records into changes of a current-state table. A [Batch] decodes
// records, evolves the schema, and applies the changes to the table's files:
//
//	b, err := change.NewBatch(change.Debezium(decoder), table, options)
//	for b.Bytes() < limit { err = b.Add(ctx, record) }
//	result, err := b.Apply(ctx, dir, files, fileOptions)
//	// Commit the result and the offsets as one snapshot.
//
// Changes apply in the order in which the connector sent them, repeated ones included. Four things
// keep the result equal to the source, or else give an error:
//
//   - columns.go and migration.go follow the source's columns, and rewrite older rows;
//   - order.go orders the changes of a key, and a truncation, across partitions;
//   - check.go compares the old row of a change with the table's;
//   - repeat.go drops the repeated changes that a rebuild has superseded.
//
// Add no rule to these: a new doubt pauses the table, and a rebuild is the remedy.
// docs/reference/table-changes.md has the rules as users see them.
package change

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"ottla/internal/schema/typed"
	"ottla/internal/table/merge"
	"ottla/internal/table/rows"
)

var (
	// ErrCannotApply is wrapped by errors that waiting does not help with, so the table must pause.
	// Their text has the cause and, if there is a specific one, the remedy.
	ErrCannotApply = errors.New("cannot apply the change")
	// ErrCommitFirst says that a record changes all rows, so only an empty Batch can take it.
	ErrCommitFirst = errors.New("the earlier changes must be committed first")
	// ErrDiffers is wrapped by errors of [Batch.Apply] if the table would differ from its source,
	// or might. See [Options.Inexact].
	ErrDiffers = errors.New("the table would differ from its source")
)

// A Table is what a Batch needs to know of its table, and what it may change.
type Table struct {
	Schema typed.Type
	LastID int // the highest field id that was ever assigned
	State  State
}

// Options are the circumstances of a Batch.
type Options struct {
	// Partitions is the topic's number of them. Several should be read in about the order of their
	// records' timestamps.
	Partitions int
	// Inexact says that a user has accepted a difference from the source. There is no [ErrDiffers]
	// then.
	Inexact bool
	// Rebuilding says that the table is to have only the rows of a new snapshot, and later changes.
	Rebuilding bool
	// Past is set while a table of [Debezium] is being rebuilt.
	Past *Past
}

// State is what one Batch passes to the next. The caller commits it with the offsets, as JSON. It
// is zero for a new table. An older table may lack the fields after Moves.
type State struct {
	// Key has the field ids of the key's columns, from the first change on. They are optional
	// columns, so they are not Iceberg's identifier fields.
	Key []int `json:"key,omitempty"`
	// Source is the database.table of the changes.
	Source string `json:"source,omitempty"`
	// ClearedMs is when Canal's source table was last truncated or dropped before its first change.
	ClearedMs int64 `json:"clearedMs,omitempty"`
	// Columns are those that the source table has or had.
	Columns []Column `json:"columns,omitempty"`
	// Moves are only read: see [Move].
	Moves []Move `json:"moves,omitempty"`

	// Merged says that Debezium has sent the changes of several source tables.
	Merged bool `json:"merged,omitempty"`
	// Newest is the latest moment of a row, and Altered that of a change of the columns.
	Newest  Moment `json:"newest,omitzero"`
	Altered Moment `json:"altered,omitzero"`
	// OldRows says whether Debezium's last update had the complete old row; "" before the first.
	// LackedOldRow says that an earlier one had none.
	OldRows      OldRows        `json:"oldRows,omitempty"`
	LackedOldRow bool           `json:"lackedOldRow,omitempty"`
	Marks        map[int32]Mark `json:"marks,omitempty"` // by partition
	Order        Order          `json:"order,omitzero"`
	Snapshot     Snapshot       `json:"snapshot,omitzero"`
	Superseded   Superseded     `json:"superseded,omitzero"`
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
	format    Format
	options   Options
	table     Table
	set       *merge.Set // nil until the first change
	migration migration  // of the stored rows, before the changes
	resolver  resolver
	load      load
	marks     map[int32]Mark
	unmarked  bool              // the table may have changes from a partition that has no Mark
	plans     map[*layout]*plan // for table.Schema
	settled   *layout           // has exactly the live columns of table.State
	event     event
}

// A plan fits the rows of one layout into the table.
type plan struct {
	*rows.Projection
	schema   typed.Type
	lastID   int
	key      []int      // field ids
	compared []int      // the positions of the source's columns in schema
	times    rows.Times // in schema, beside the key, which must stay distinct
}

// NewBatch returns an empty Batch. The error wraps [ErrCannotApply].
func NewBatch(format Format, table Table, o Options) (*Batch, error) {
	b := &Batch{
		format: format, options: o, table: table, plans: map[*layout]*plan{},
		marks: map[int32]Mark{}, resolver: newResolver(table.State.Order, o), unmarked: len(table.State.Key) > 0,
	}
	maps.Copy(b.marks, table.State.Marks)
	if _, err := merge.NewSet(table.Schema, table.State.Key); err != nil && len(table.State.Key) > 0 {
		return nil, fmt.Errorf("%w: %w; another program has altered the table", ErrCannotApply, err)
	}
	return b, nil
}

// Bytes estimates the memory of the collected changes. The caller bounds it by applying the Batch.
func (b *Batch) Bytes() int64 {
	if b.set == nil {
		return 0
	}
	return b.set.Bytes()
}

// Add adds the changes of a record, and keeps no reference to it. The records of a partition must
// come in the order of their offsets.
//
// An error is [ErrCommitFirst], or wraps [ErrCannotApply], [rows.ErrUnavailable] or one of
// [Past.Read]. The Batch then is as before the call, so the earlier records can still be applied.
func (b *Batch) Add(ctx context.Context, r *rows.Record) error {
	if err := b.survey(ctx); err != nil {
		return err
	}
	err := b.add(ctx, r, false)
	if isLasting(err) {
		return fmt.Errorf("%w at offset %d of partition %d: %w", ErrCannotApply, r.Offset, r.Partition, err)
	}
	return err
}

// Accept is [Batch.Add] for a record whose [ErrCannotApply] a user has accepted. One that only puts
// older rows in doubt is applied, and later records with the same columns are no error. Any other
// is skipped.
func (b *Batch) Accept(ctx context.Context, r *rows.Record) error {
	if err := b.add(ctx, r, true); !isLasting(err) {
		return err
	}
	return nil
}

// isLasting reports whether an error of add is the record's fault.
func isLasting(err error) bool {
	return err != nil && !errors.Is(err, rows.ErrUnavailable) && !errors.Is(err, ErrCommitFirst)
}

func (b *Batch) add(ctx context.Context, r *rows.Record, accepted bool) error {
	e, previous := &b.event, b.marks[r.Partition]
	e.reset(r, b.table, b.options)
	decodeErr := b.format.decode(ctx, r, e)
	if e.superseded(r, previous) { // Then it does not matter whether it could be applied.
		b.marks[r.Partition] = previous.noteDelete(r, e, true)
		return nil
	}
	if decodeErr != nil {
		return decodeErr
	}
	mark := b.mark(e).noteDelete(r, e, false)
	settled := e.layout == b.settled && e.at.after(e.State.Altered)
	if !settled && len(e.changes) > 0 && e.layout.columns != nil {
		settled = e.compareColumns()
	}
	if e.altered != nil && !accepted {
		return e.altered
	}
	if e.migrates && (b.set != nil || b.resolver.cleared || len(b.migration.steps) > 0) {
		return ErrCommitFirst
	}
	p, err := b.project(e)
	if err != nil {
		return err
	}

	// Nothing fails from here on.
	if b.settled = nil; settled {
		b.settled = e.layout
	}
	b.adopt(e, p)
	if mark != previous {
		b.marks[r.Partition] = mark
	}
	b.collect(e, p)
	return nil
}

// project arranges the event's rows by the table's schema. The plan is nil if it has none.
func (b *Batch) project(e *event) (*plan, error) {
	if len(e.changes) == 0 {
		return nil, nil
	}
	p := b.plans[e.layout]
	if p == nil || e.migrates {
		var err error
		if p, err = newPlan(e.Table, e.layout); err != nil {
			return nil, err
		}
	}
	for i := range e.changes {
		c := &e.changes[i]
		for n, field := range c.keep {
			c.keep[n] = p.Column(field)
		}
		for _, row := range []*typed.Value{&c.row, &c.before} {
			projected, err := p.Apply(*row, &e.arena)
			if err != nil {
				return nil, err
			}
			*row = projected
			p.times.Clamp(row.Items)
		}
		if e.arena.Size() > maxEventBytes {
			return nil, errLargeEvent
		}
	}
	if b.set == nil {
		set, err := merge.NewSet(p.schema, p.key)
		if err != nil {
			return nil, err
		}
		b.set = set
		if len(e.State.Key) == 0 {
			e.State.Key = p.key
		}
	}
	return p, nil
}

// adopt makes the table that of an event.
func (b *Batch) adopt(e *event, p *plan) {
	if e.migrates {
		b.migration = migration{b.table.Schema, e.steps}
		clear(b.plans)
	}
	if p != nil {
		if b.plans[e.layout] == nil {
			if !p.schema.Equal(b.table.Schema) {
				clear(b.plans)
			}
			remember(b.plans, e.layout, p)
		}
		e.identifyColumns(p)
		e.Schema, e.LastID = p.schema, p.lastID
		if !e.layout.keyOnly && e.at.after(e.State.Newest) {
			e.State.Newest = e.at
		}
	}
	b.table = e.Table
}

func (b *Batch) collect(e *event, p *plan) {
	b.load.add(e)
	starts := b.table.State.Snapshot.add(e)
	if b.options.Rebuilding {
		b.table.State.Superseded.add(e, starts)
	}
	switch {
	case e.truncates:
		b.resolver.clear(b.set, Clearing{Stamp: e.stamp()})
	case starts && b.options.Rebuilding:
		first := e.stamp()
		if s := b.table.State.Snapshot; s.Ms == e.at.Ms { // A broker may stamp its other rows earlier.
			first.Ms = min(first.Ms, s.SentMs)
		}
		b.resolver.clear(b.set, Clearing{Stamp: first, Snapshot: true})
	}
	for _, c := range e.changes {
		switch {
		case !b.resolver.admitChange(b.set, e, &c, p):
		case c.op == opDelete:
			b.set.Delete(c.row)
		default:
			b.set.Upsert(c.row, c.keep)
		}
	}
}

func newPlan(t Table, l *layout) (_ *plan, err error) {
	p := &plan{}
	incoming := typed.Type{Kind: typed.Struct, Fields: slices.Concat(recordFields, l.fields)}
	if p.schema, p.lastID, err = rows.Evolve(t.Schema, incoming, t.LastID); err != nil {
		return nil, err
	}
	if p.Projection, err = rows.Project(p.schema, incoming); err != nil {
		return nil, err
	}
	for i, f := range l.fields {
		if !isPosition(f) {
			p.compared = append(p.compared, p.Column(len(recordFields)+i))
		}
	}
	var keyColumns []int
	for _, i := range l.key {
		if f := l.fields[i]; f.Type.Kind.Nested() {
			return nil, fmt.Errorf("the key's column %.100q is a %s, but must have a primitive type", f.Name, f.Type.Kind)
		}
		at := p.Column(len(recordFields) + i)
		p.key, keyColumns = append(p.key, p.schema.Fields[at].ID), append(keyColumns, at)
	}
	p.times = rows.TimesOf(p.schema, keyColumns...)
	if old := t.State.Key; len(old) > 0 && !slices.Equal(slices.Sorted(slices.Values(old)), slices.Sorted(slices.Values(p.key))) {
		return nil, fmt.Errorf("the primary key changed from %.200q to %.200q", describe(t.Schema, old), describe(p.schema, p.key))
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
