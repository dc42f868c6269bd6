package change

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"

	"ottla/internal/schema/typed"
	"ottla/internal/table/datafile"
	"ottla/internal/table/rows"
)

// A database can change rows without sending them, as by ALTER TABLE. The old row in their next
// changes then differs from the table's. That proves something only if the table has read each
// earlier change of the row, and no later one.

// A Mark is how far a partition has come in the source. It tells the changes that a connector may
// have sent before.
type Mark struct {
	// These are the highest so far. Row belongs to Position.
	Ms       int64 `json:"t,omitempty"`
	Position int64 `json:"s,omitempty"`
	Row      int64 `json:"r,omitempty"`
	// No change is compared up to QuietMs in the source, or below QuietOffset.
	QuietMs     int64 `json:"q,omitempty"`
	QuietOffset int64 `json:"o,omitempty"`
	// Deleted is the hash of the key of the last delete in a rebuilt table, for its tombstone.
	// Dropped says that the rebuild had superseded that delete.
	Deleted uint64 `json:"d,omitempty"`
	Dropped bool   `json:"dropped,omitempty"`
}

// snapshotSlackMs allows for a log with whole seconds, and for clocks that differ a little.
const snapshotSlackMs = 1000

// A trust says whether the old rows of an event are compared.
type trust int8

const (
	distrusted trust = iota
	// trustedIfLater: a repeated change does not have a later time than the row that it meets.
	trustedIfLater
	trusted
)

// Compacted reports that the log may lack changes below an offset of a partition.
func (b *Batch) Compacted(partition int32, end int64) {
	if _, unchecked := b.format.(*lastValue); !unchecked {
		m := b.marks[partition]
		m.QuietOffset = max(m.QuietOffset, end)
		b.marks[partition] = m
	}
}

// Drained reports that the Batch has all records of all partitions, as of one time.
func (b *Batch) Drained() { b.resolver.drained = true }

// mark sets e.trust, and returns the Mark after the event.
func (b *Batch) mark(e *event) Mark {
	m := b.marks[e.partition]
	if e.origin == fromNowhere {
		return m
	}
	if m.Ms == 0 && b.unmarked { // Any earlier change may have been read.
		m.QuietMs = max(m.QuietMs, e.sentMs)
	}
	ahead := e.at.Position > m.Position || e.at.Position == m.Position && e.row > m.Row
	switch {
	case e.origin == fromSnapshot: // The log may then repeat what the snapshot has.
		m.QuietMs = max(m.QuietMs, max(e.at.Ms, e.sentMs)+snapshotSlackMs)
	case e.origin == fromSeconds && e.at.Ms < m.Ms:
		m.QuietMs = max(m.QuietMs, m.Ms)
	case e.at.Ms <= m.QuietMs || e.offset < m.QuietOffset || e.options.Inexact:
	case ahead || e.at.Ms > m.Ms:
		e.trust = trusted
	case e.origin == fromSeconds:
		e.trust = trustedIfLater
	}
	if m.Ms = max(m.Ms, e.at.Ms); ahead {
		m.Position, m.Row = e.at.Position, e.row
	}
	return m
}

// An expectation is what a change says of its key's previous row. The zero one says nothing.
type expectation struct {
	trust   trust
	absent  bool
	row     typed.Value // or else packed
	packed  []byte
	columns []int
	at      Stamp
}

func (e *event) expectation(c *change, p *plan) expectation {
	// With several partitions, a truncation or a change of the key may still be unread.
	absent := c.isNew && e.options.Partitions == 1
	if e.trust == distrusted || !absent && !c.before.Valid {
		return expectation{}
	}
	return expectation{trust: e.trust, absent: absent, row: c.before, columns: p.compared, at: e.stamp()}
}

// clone returns an expectation that outlives its event.
func (x expectation) clone() expectation {
	if x.row.Valid {
		x.row, x.packed = typed.Value{}, datafile.Pack(nil, x.row)
	}
	return x
}

// check takes the previous row, which is null if there is none, and the stamp of that. A missing
// row is no error: it may be older than the topic. The error quotes no value.
func (x expectation) check(schema typed.Type, row typed.Value, stamp Stamp, a *typed.Arena) error {
	if !row.Valid || x.trust == distrusted || x.trust == trustedIfLater && x.at.Ms <= stamp.Ms {
		return nil
	}
	if x.absent {
		return fmt.Errorf("%w: offset %d of partition %d inserts a key that the table has, so the topic lacks a delete or a truncation",
			ErrDiffers, x.at.Offset, x.at.Partition)
	}
	if x.packed != nil {
		x.row = datafile.Unpack(x.packed, a)
	}
	if i := firstDifference(schema, x.columns, row, x.row); i >= 0 {
		return fmt.Errorf("%w: the old row at offset %d of partition %d has another value in the column %.100q than the table's, "+
			"so the database has changed rows without sending them", ErrDiffers, x.at.Offset, x.at.Partition, schema.Fields[i].Name)
	}
	return nil
}

// firstDifference returns the first of columns in which two rows differ, or -1.
func firstDifference(schema typed.Type, columns []int, a, b typed.Value) int {
	for _, i := range columns {
		t, x, y := schema.Fields[i].Type, item(a, i), item(b, i)
		if !equal(t, x, y) && !unavailable(t.Kind, x) && !unavailable(t.Kind, y) {
			return i
		}
	}
	return -1
}

// equal allows for the ways in which a snapshot and a log spell the same value: MySQL prints a
// FLOAT with six digits, and JSON with other spaces.
func equal(t typed.Type, a, b typed.Value) bool {
	if !a.Valid || !b.Valid {
		return a.Valid == b.Valid
	}
	switch t.Kind {
	case typed.Float, typed.Double:
		const digits = 1e-5
		x, y := a.Float(), b.Float()
		return x == y || math.IsNaN(x) && math.IsNaN(y) || math.Abs(x-y) <= digits*min(math.Abs(x), math.Abs(y))
	case typed.Date, typed.Timestamp, typed.TimestampTZ:
		return rows.ClampTime(t.Kind, a.Int) == rows.ClampTime(t.Kind, b.Int)
	case typed.String:
		return bytes.Equal(a.Bytes, b.Bytes) || sameJSON(a.Bytes, b.Bytes)
	case typed.Struct:
		for i, f := range t.Fields {
			if !equal(f.Type, item(a, i), item(b, i)) {
				return false
			}
		}
		return true
	case typed.List:
		return slices.EqualFunc(a.Items, b.Items, func(x, y typed.Value) bool { return equal(t.Fields[0].Type, x, y) })
	case typed.Map:
		return sameEntries(t, a.Items, b.Items)
	}
	return a.Int == b.Int && bytes.Equal(a.Bytes, b.Bytes)
}

func sameEntries(t typed.Type, a, b []typed.Value) bool {
	values := map[string]typed.Value{}
	for entry := range slices.Chunk(a, 2) {
		values[string(datafile.Pack(nil, entry[0]))] = entry[1]
	}
	for entry := range slices.Chunk(b, 2) {
		if v, ok := values[string(datafile.Pack(nil, entry[0]))]; !ok || !equal(t.Fields[1].Type, v, entry[1]) {
			return false
		}
	}
	return len(a) == len(b)
}

// sameJSON compares objects and arrays.
func sameJSON(a, b []byte) bool {
	var x, y any
	return len(a) > 0 && (a[0] == '{' || a[0] == '[') && json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && reflect.DeepEqual(x, y)
}
