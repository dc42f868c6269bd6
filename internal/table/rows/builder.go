package rows

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"unicode/utf8"

	"ottla/internal/schema/typed"
)

// The columns that every append table has.
const (
	PartitionColumn = "_kafka_partition" // Iceberg reserves _partition
	OffsetColumn    = "_offset"
	TimestampColumn = "_timestamp" // the source of the partition by day; may be null
	KeyColumn       = "_key"
	HeadersColumn   = "_headers"
	RawColumn       = "_raw"
	ErrorColumn     = "_error"
)

// ValueColumn has the values of a schema that is not a struct.
const ValueColumn = "value"

// The positions in recordFields.
const (
	partitionField = iota
	offsetField
	timestampField
	keyField
	headersField
	rawField
	errorField
)

// recordFields precede the fields of the value, so they win a collision of names.
var recordFields = []typed.Field{
	partitionField: {Name: PartitionColumn, Type: typed.Type{Kind: typed.Int}, Doc: "The record's partition."},
	offsetField:    {Name: OffsetColumn, Type: typed.Type{Kind: typed.Long}, Doc: "The record's offset."},
	timestampField: {Name: TimestampColumn, Type: typed.Type{Kind: typed.TimestampTZ}, Doc: "The record's timestamp."},
	keyField:       {Name: KeyColumn, Type: typed.Type{Kind: typed.Binary}, Doc: "The record's key."},
	headersField:   {Name: HeadersColumn, Type: typed.ListOf(headerType), Doc: "The record's headers."},
	rawField:       {Name: RawColumn, Type: typed.Type{Kind: typed.Binary}, Doc: "The record's value, if it was not decoded."},
	errorField:     {Name: ErrorColumn, Type: typed.Type{Kind: typed.String}, Doc: "Why the record was not decoded."},
}

var headerType = typed.Type{Kind: typed.Struct, Fields: []typed.Field{
	{Name: "key", Type: typed.Type{Kind: typed.String}},
	{Name: "value", Type: typed.Type{Kind: typed.Binary}},
}}

const (
	// maxTimestamp is the end of the year 9999, in ms. Python has no later time.
	maxTimestamp = LastMicros / 1000
	// maxErrorBytes bounds a reason, which can quote the record.
	maxErrorBytes = 1000
	// maxHeaders bounds a row's memory. A header of 2 bytes takes 192 as a value.
	maxHeaders = 10_000
)

var errTooManyHeaders = errors.New("the record has more than 10,000 headers; the others are left out")

// AppendSchema returns the schema of a new append table, and its highest field id.
func AppendSchema() (_ typed.Type, lastID int) {
	var e evolution
	table := e.merge(typed.Type{}, rowType(nil))
	return table, e.lastID
}

// rowType returns the type of a row before its projection. value is that of a [Datum].
func rowType(value *typed.Type) typed.Type {
	var fields []typed.Field
	if value != nil {
		fields = valueFields(*value)
	}
	return typed.Type{Kind: typed.Struct, Fields: slices.Concat(recordFields, fields)}
}

// A Builder makes the rows of an append table, and evolves its schema for them.
// It is not safe for concurrent use.
type Builder struct {
	decoder *Decoder
	table   typed.Type
	lastID  int
	evolved bool                     // since the last row
	plans   cache[*typed.Type, plan] // for table, by the type of a Datum
}

// A plan is how the values of one type become rows, or why they cannot.
type plan struct {
	projection *Projection
	times      Times // of the value
	err        error
}

// NewBuilder returns a builder for a table with a schema and a last-column-id.
func NewBuilder(d *Decoder, table typed.Type, lastID int) *Builder {
	if i := table.Index(dayField); i >= 0 { // An older table may have taken the name.
		table.Fields = slices.Clone(table.Fields)
		table.Fields[i].Name = namesOf(table.Fields).add(dayField)
	}
	return &Builder{decoder: d, table: table, lastID: lastID}
}

// Schema returns the schema of the last row, and the highest field id.
func (b *Builder) Schema() (_ typed.Type, lastID int) { return b.table, b.lastID }

// Row returns a record's row, which lives in a and may alias the record. If
// evolved is set, [Builder.Schema] has changed, so the row needs a new file.
//
// A record that does not decode is a row with its bytes and the reason. An
// error wraps [ErrUnavailable], unless another program has altered the table so
// that not even such a row fits.
func (b *Builder) Row(ctx context.Context, r *Record, a *typed.Arena) (row typed.Value, evolved bool, err error) {
	datum, err := b.decoder.Value(ctx, r, a)
	switch {
	case errors.Is(err, ErrUnavailable):
		return row, false, err
	case len(r.Headers) > maxHeaders:
		err = errTooManyHeaders
	case err == nil:
		row, err = b.build(r, datum, nil, a)
	}
	if err != nil {
		if row, err = b.build(r, Datum{Value: nullable(r.Value)}, err, a); err != nil {
			return row, false, err
		}
	}
	evolved, b.evolved = b.evolved, false
	return row, evolved, nil
}

func (b *Builder) build(r *Record, d Datum, reason error, a *typed.Arena) (typed.Value, error) {
	p, ok := b.plans.get(d.Type)
	if !ok {
		incoming := rowType(d.Type)
		p.projection, p.err = b.evolve(incoming)
		p.times = TimesOf(incoming, timestampField)
		b.plans.put(d.Type, p, countFields(incoming))
	}
	if p.err != nil {
		return typed.Value{}, p.err
	}
	items := a.Values(len(p.projection.parts))
	items[partitionField] = typed.IntValue(int64(r.Partition))
	items[offsetField] = typed.IntValue(r.Offset)
	if r.Timestamp >= 0 && r.Timestamp <= maxTimestamp {
		items[timestampField] = typed.IntValue(r.Timestamp * 1000)
	}
	items[keyField] = nullable(r.Key)
	items[headersField] = headersOf(r, a)
	if reason != nil {
		items[errorField] = typed.BytesValue([]byte(clip(reason.Error(), maxErrorBytes)))
	}
	switch {
	case d.Type == nil:
		items[rawField] = d.Value
	case d.Type.Kind == typed.Struct:
		copy(items[len(recordFields):], d.Value.Items)
	default:
		items[len(recordFields)] = d.Value
	}
	if p.times.Clamp(items) || a.Omitted {
		items[rawField] = nullable(r.Value) // It has the original values.
	}
	return p.projection.Apply(typed.ItemsValue(items), a)
}

func (b *Builder) evolve(incoming typed.Type) (*Projection, error) {
	table, lastID, err := Evolve(b.table, incoming, b.lastID)
	if err != nil {
		return nil, err
	}
	if !table.Equal(b.table) {
		b.table, b.lastID, b.evolved, b.plans = table, lastID, true, cache[*typed.Type, plan]{}
	}
	return Project(table, incoming)
}

func headersOf(r *Record, a *typed.Arena) typed.Value {
	list := a.Values(min(len(r.Headers), maxHeaders))
	for i, h := range r.Headers[:len(list)] {
		if !utf8.Valid(h.Key) {
			h.Key = bytes.ToValidUTF8(h.Key, []byte("\uFFFD"))
		}
		list[i] = typed.ItemsValue(append(a.Values(2)[:0], typed.BytesValue(h.Key), nullable(h.Value)))
	}
	return typed.ItemsValue(list)
}

func nullable(b []byte) typed.Value { return typed.Value{Valid: b != nil, Bytes: b} }
