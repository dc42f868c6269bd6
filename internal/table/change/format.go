package change

import (
	"context"
	"fmt"

	"ottla/internal/schema/typed"
	"ottla/internal/table/rows"
)

// A Format decodes the records of one [Batch]: see [LastValue], [Debezium] and [Canal].
type Format interface {
	// decode fills e. The rows may alias r, and are valid until the next call.
	decode(ctx context.Context, r *rows.Record, e *event) error
}

// The positions in recordFields.
const (
	partitionField = iota
	offsetField
	timestampField
)

// recordFields precede the fields of a layout, so they win a collision of names.
var recordFields = []typed.Field{
	partitionField: {Name: rows.PartitionColumn, Type: typed.Type{Kind: typed.Int}, Doc: "The partition of the row's last change."},
	offsetField:    {Name: rows.OffsetColumn, Type: typed.Type{Kind: typed.Long}, Doc: "The offset of the row's last change."},
	timestampField: {Name: rows.TimestampColumn, Type: typed.Type{Kind: typed.TimestampTZ}, Doc: "The time of the row's last change."},
}

// positionField has [Moment.Position]. Tables that had rows in release 0.11.0 lack it.
var positionField = typed.Field{Name: "_source_position", Type: typed.Type{Kind: typed.Long}, Doc: "The position of the row's last change in the database's log."}

// isPosition tells positionField from a column of the source that has its name.
func isPosition(f typed.Field) bool {
	return f.Name == positionField.Name && f.Doc == positionField.Doc
}

// A layout describes the rows of an event. Formats cache theirs, since plans are found by pointer.
type layout struct {
	fields []typed.Field
	key    []int // positions in fields
	// columns describe the first fields, if these are a database table's. They have no ID or times.
	columns []Column
	keyOnly bool       // the table has further columns
	times   rows.Times // in fields, for LastValue
	// conformed caches the layouts that older rows get: see [event.conform].
	conformed map[string]*layout
}

type operation int

const (
	opUpsert operation = iota
	opDelete
)

type change struct {
	op   operation
	row  typed.Value // recordFields, then the layout's
	keep []int       // the positions in row whose values the record leaves out
	// before is the complete old row, arranged like row; null if the record lacks it.
	before typed.Value
	// isNew says that the database had no row of the key.
	isNew bool
}

// maxEventBytes bounds an event's arena. A short record can list many rows of many null columns.
const maxEventBytes = 2 * typed.MaxValueBytes

var errLargeEvent = fmt.Errorf("the record's rows would take more than %d MiB", maxEventBytes>>20)

// An event is a decoded record.
type event struct {
	Table     // as of after the record. The Batch's own stays as it is
	options   Options
	partition int32
	offset    int64
	sentMs    int64 // the record's timestamp
	arena     typed.Arena

	// A Format sets these.
	ms        int64  // the time of the changes, as rows have it
	at        Moment // in the source
	source    string // Debezium's database and table
	row       int64  // orders the changes of one at.Position
	serial    bool   // positions have the order of commits, as in a binary log
	madeMs    int64  // when the connector made the record, or 0
	origin    origin
	snapshot  snapshotMarker
	truncates bool
	layout    *layout
	changes   []change

	trust       trust
	altered     error // why older rows may be wrong; the record itself can be applied
	migrates    bool  // Schema has lost or renamed a column, or there are steps
	steps       []step
	ownsColumns bool // State.Columns is a copy
}

// An origin says what a connector has read a change from.
type origin int

const (
	fromNowhere  origin = iota // The record does not say.
	fromLog                    // with a position
	fromSeconds                // from a log, with only the time in it
	fromSnapshot               // from the table itself
)

func (e *event) reset(r *rows.Record, t Table, o Options) {
	e.arena.Reset()
	*e = event{
		Table: t, options: o, partition: r.Partition, offset: r.Offset, sentMs: r.Timestamp,
		ms: r.Timestamp, at: Moment{Ms: r.Timestamp}, arena: e.arena, changes: e.changes[:0],
	}
}

// add adds a change, and returns the values of the layout's fields for the caller to set.
func (e *event) add(op operation) []typed.Value {
	items := e.arena.Values(len(recordFields) + len(e.layout.fields))
	items[partitionField], items[offsetField] = typed.IntValue(int64(e.partition)), typed.IntValue(e.offset)
	if s := e.stamp(); s.Ms >= 0 {
		items[timestampField] = typed.IntValue(s.Ms * 1000)
	}
	e.changes = append(e.changes, change{op: op, row: typed.ItemsValue(items)})
	return items[len(recordFields):]
}

func (e *event) last() *change { return &e.changes[len(e.changes)-1] }

// addBefore gives the last change an old row, and returns its values as add does.
func (e *event) addBefore() []typed.Value {
	e.last().before = typed.ItemsValue(e.arena.Values(len(recordFields) + len(e.layout.fields)))
	return e.last().before.Items[len(recordFields):]
}

// keep makes a field of the last change retain its previous value.
func (e *event) keep(field int) { e.last().keep = append(e.last().keep, len(recordFields)+field) }

// remember adds to a cache. A full one starts over: few topics use many schemas at one time.
func remember[K comparable, V any](cache map[K]V, key K, value V) {
	const maxEntries = 16
	if len(cache) >= maxEntries {
		clear(cache)
	}
	cache[key] = value
}
