package change

import (
	"slices"

	"ottla/internal/schema/typed"
)

// The years 1 to 9999, in microseconds since 1970. Python has no others, and one value beyond them,
// such as PostgreSQL's infinity, fails a query of the whole table.
const (
	firstMicros = -62135596800_000000
	lastMicros  = 253402300799_999999
	dayMicros   = 86400_000000
)

func clampTime(kind typed.Kind, n int64) int64 {
	if kind == typed.Date {
		return min(max(n, firstMicros/dayMicros), lastMicros/dayMicros)
	}
	return min(max(n, firstMicros), lastMicros)
}

// hasTime reports whether a type has a date or a timestamp.
func hasTime(t typed.Type) bool {
	return t.Kind == typed.Date || t.Kind == typed.Timestamp || t.Kind == typed.TimestampTZ ||
		slices.ContainsFunc(t.Fields, func(f typed.Field) bool { return hasTime(f.Type) })
}

// clampColumns moves the dates and timestamps of a projected row into these years, in place.
// Keys stay as they are, since they must be distinct.
func clampColumns(p *plan, row typed.Value) typed.Value {
	for _, i := range p.temporal {
		if i < len(row.Items) {
			clamp(p.schema.Fields[i].Type, &row.Items[i])
		}
	}
	return row
}

func clamp(t typed.Type, v *typed.Value) {
	if !t.Kind.Nested() && hasTime(t) {
		v.Int = clampTime(t.Kind, v.Int)
	}
	for i := range v.Items {
		if t.Kind != typed.Map || i%2 == 1 {
			clamp(t.Fields[i%len(t.Fields)].Type, &v.Items[i])
		}
	}
}
