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

// startOver is the remedy for a topic that no longer determines the table.
const startOver = "send the source table's rows to a new topic, and create a table of that"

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

// A layout describes the rows of an event. Formats cache theirs, since plans are found by pointer.
type layout struct {
	fields []typed.Field
	key    []int // positions in fields
	// columns has the Name, Filled and Form of the first fields, if these are a database table's.
	columns []Column
}

type operation int

const (
	opUpsert operation = iota
	opInsert           // an upsert of a key that had no row in the database
	opDelete
	opMove // The row had another key before the preceding insert: see Move.
)

type change struct {
	op   operation
	row  typed.Value // recordFields, then the layout's
	keep []int       // the positions in row whose values the record leaves out
}

// maxEventBytes bounds an event's arena. A short record can list many rows of many null columns.
const maxEventBytes = 2 * typed.MaxValueBytes

var errLargeEvent = fmt.Errorf("the record's rows would take more than %d MiB", maxEventBytes>>20)

// An event is a decoded record.
type event struct {
	partition int32
	offset    int64
	ms        int64 // the time of the changes
	state     State // the table's, as of after the record
	layout    *layout
	changes   []change
	arena     typed.Arena

	altered     error // wraps ErrAltered
	ownsColumns bool  // state.Columns is a copy
}

func (e *event) reset(r *rows.Record, state State) {
	e.partition, e.offset, e.ms = r.Partition, r.Offset, r.Timestamp
	e.state, e.layout, e.changes = state, nil, e.changes[:0]
	e.altered, e.ownsColumns = nil, false
	e.arena.Reset()
}

// add adds a change, and returns the values of the layout's fields for the caller to set.
func (e *event) add(op operation) []typed.Value {
	const endOf9999 = 253402300799999 // Python has no later time.
	items := e.arena.Values(len(recordFields) + len(e.layout.fields))
	items[partitionField], items[offsetField] = typed.IntValue(int64(e.partition)), typed.IntValue(e.offset)
	if 0 <= e.ms && e.ms <= endOf9999 {
		items[timestampField] = typed.IntValue(e.ms * 1000)
	}
	e.changes = append(e.changes, change{op: op, row: typed.ItemsValue(items)})
	return items[len(recordFields):]
}

// keep makes a field of the last change retain its previous value.
func (e *event) keep(field int) {
	c := &e.changes[len(e.changes)-1]
	c.keep = append(c.keep, len(recordFields)+field)
}

// remember adds to a cache. A full one starts over: few topics use many schemas at one time.
func remember[K comparable, V any](cache map[K]V, key K, value V) {
	const maxEntries = 16
	if len(cache) >= maxEntries {
		clear(cache)
	}
	cache[key] = value
}
