package change

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"

	"ottla/internal/schema/typed"
	"ottla/internal/table/rows"
)

// readSource takes the field "source" of an envelope. Source: the SourceInfo of Debezium's
// connectors for PostgreSQL and for MySQL. Others give only a time.
func readSource(source rows.Datum, isRead bool, e *event) {
	number := func(name string) int64 { return member(source, name).Value.Int }
	text := func(name string) []byte { return member(source, name).Value.Bytes }
	if number("ts_ms") <= 0 {
		return
	}
	e.at, e.row, e.origin = Moment{number("ts_ms"), number("lsn")}, number("row"), fromLog
	if file := text("file"); len(file) > 0 {
		const fileBits = 40 // A transaction stays in one file, whatever its size.
		if index, err := strconv.ParseInt(string(file[bytes.LastIndexByte(file, '.')+1:]), 10, 64-fileBits); err == nil {
			e.at.Position, e.serial = index<<fileBits+number("pos"), true
		}
	}
	if isRead {
		e.origin, e.snapshot = fromSnapshot, snapshotMarkers[string(text("snapshot"))]
	}
	e.source = columnName(string(slices.Concat(text("db"), []byte("."), text("schema"), []byte("."), text("table"))))
	e.State.Source = cmp.Or(e.State.Source, e.source)
	e.State.Merged = e.State.Merged || e.State.Source != e.source
}

// keepsPositions reports whether the event's row gets positionField. A table that has other columns
// than those of its key keeps the ones that it has.
func (e *event) keepsPositions(source rows.Datum) bool {
	if member(source, "lsn").Type == nil && member(source, "pos").Type == nil {
		return false
	}
	return len(e.Schema.Fields) == len(recordFields)+len(e.State.Key) && len(e.State.Columns) == 0 || slices.ContainsFunc(e.Schema.Fields, isPosition)
}

// OldRows says whether Debezium sends the complete old row of a change.
type OldRows string

// The values of OldRows.
const (
	CompleteOldRows OldRows = "complete"
	NoOldRows       OldRows = "none"
)

// LacksOldRows reports whether an update had no old row, so that a migration may have gone unseen.
func (s State) LacksOldRows() bool { return s.LackedOldRow || s.OldRows == NoOldRows }

// hasOldRow reports whether before is complete. Without REPLICA IDENTITY FULL, PostgreSQL has none
// for most updates. Otherwise it has the key, and null, zero or a default in the other columns.
func (e *event) hasOldRow(op string, before rows.Datum, row *typed.Type) bool {
	if op == "u" && !before.Value.Valid {
		e.State.OldRows = NoOldRows
	}
	e.State.LackedOldRow = e.State.LacksOldRows()
	if before.Type == nil || len(before.Value.Items) != len(row.Fields) || op != "u" && e.State.OldRows != CompleteOldRows {
		return false
	}
	for i, v := range before.Value.Items {
		if !slices.Contains(e.layout.key, i) && !isZero(v) && (i >= len(e.layout.columns) || !e.layout.columns[i].mayDefaultTo(v)) {
			e.State.OldRows = CompleteOldRows
			return true
		}
	}
	return false
}

func isZero(v typed.Value) bool {
	return v.Int == 0 && len(bytes.Trim(v.Bytes, "\x00")) == 0 && len(v.Items) == 0
}

func (c Column) mayDefaultTo(v typed.Value) bool {
	return c.Default.Valid && c.Default == constantOf(v)
}
