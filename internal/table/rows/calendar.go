package rows

import (
	"slices"

	"ottla/internal/schema/typed"
)

// The years 1 to 9999, in microseconds since 1970. Python has no others, and one value beyond them,
// such as PostgreSQL's infinity, fails a query of the whole table.
const (
	FirstMicros = -62135596800_000000
	LastMicros  = 253402300799_999999
	DayMicros   = 86400_000000
)

// ClampTime moves a date or a timestamp into the years 1 to 9999.
func ClampTime(kind typed.Kind, n int64) int64 {
	if kind == typed.Date {
		return min(max(n, FirstMicros/DayMicros), LastMicros/DayMicros)
	}
	return min(max(n, FirstMicros), LastMicros)
}

// HasTime reports whether a type has a date or a timestamp.
func HasTime(t typed.Type) bool {
	return t.Kind == typed.Date || t.Kind == typed.Timestamp || t.Kind == typed.TimestampTZ ||
		slices.ContainsFunc(t.Fields, func(f typed.Field) bool { return HasTime(f.Type) })
}

// Times are the places of the dates and timestamps among the items of a nested value.
type Times []timePlace

type timePlace struct {
	first, stride int // of its items: one in a struct, and any number in a list or a map
	kind          typed.Kind
	inner         Times
}

// TimesOf returns those of a type, without the fields at the positions in except. The keys of maps
// are left out, since they must be distinct.
func TimesOf(t typed.Type, except ...int) (times Times) {
	for i, f := range t.Fields {
		if HasTime(f.Type) && !slices.Contains(except, i) && (t.Kind != typed.Map || i == 1) {
			times = append(times, timePlace{i, len(t.Fields), f.Type.Kind, TimesOf(f.Type)})
		}
	}
	return times
}

// Clamp applies [ClampTime] in place, and reports whether that has changed a value.
func (times Times) Clamp(items []typed.Value) (moved bool) {
	for _, p := range times {
		for i := p.first; i < len(items); i += p.stride {
			if v := &items[i]; p.kind.Nested() {
				moved = p.inner.Clamp(v.Items) || moved
			} else if n := ClampTime(p.kind, v.Int); n != v.Int {
				v.Int, moved = n, true
			}
		}
	}
	return moved
}
