package typed

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Format prints a value of the type, for messages and tests: {id: 7, tags: ["a", null]}.
func (t Type) Format(v Value) string {
	if !v.Valid {
		return "null"
	}
	switch t.Kind {
	case Bool:
		return strconv.FormatBool(v.Int != 0)
	case Float, Double:
		return fmt.Sprint(v.Float())
	case Decimal:
		return string(formatDecimal(v.Bytes, t.Scale, new(Arena)))
	case Date:
		return time.Unix(v.Int*secondsPerDay, 0).UTC().Format(time.DateOnly)
	case Timestamp:
		return time.UnixMicro(v.Int).UTC().Format("2006-01-02T15:04:05.999999")
	case TimestampTZ:
		return time.UnixMicro(v.Int).UTC().Format(time.RFC3339Nano)
	case String:
		return strconv.Quote(string(v.Bytes))
	case UUID, Binary:
		return fmt.Sprintf("0x%x", v.Bytes)
	case List:
		return "[" + t.formatItems(v.Items) + "]"
	case Struct, Map:
		return "{" + t.formatItems(v.Items) + "}"
	}
	return strconv.FormatInt(v.Int, 10)
}

func (t Type) formatItems(items []Value) string {
	var parts []string
	for i, item := range items {
		f := t.Fields[i%len(t.Fields)]
		switch text := f.Type.Format(item); {
		case t.Kind == Struct:
			parts = append(parts, f.Name+": "+text)
		case t.Kind == Map && i%2 == 1:
			parts[i/2] += ": " + text
		default:
			parts = append(parts, text)
		}
	}
	return strings.Join(parts, ", ")
}
