package change

import (
	"fmt"
	"slices"
	"strings"

	"ottla/internal/schema/typed"
)

// PostgreSQL and Oracle do not log a large value that an update leaves alone. Debezium then sends a
// placeholder. For an array or a vector of a type that has none it sends null, which only the old
// row tells from a NULL. Source: UnchangedToastedPlaceholder.
const (
	placeholder       = "__debezium_unavailable_value"
	placeholderBase64 = "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="
	placeholderUUID   = "b68a35a7-17ad-35b3-af2a-ae46edb4545a" // Java's UUID.nameUUIDFromBytes of it
)

// placeholders include the JSON that a column has for bytes, a map or an array without a schema.
var placeholders = []string{
	placeholder, placeholderBase64, `{"` + placeholder + `":"` + placeholder + `"}`,
	`["` + placeholder + `"]`, `["` + placeholderBase64 + `"]`, `["` + placeholderUUID + `"]`,
	strings.ReplaceAll(fmt.Sprint([]byte(placeholder)), " ", ","),
}

func unavailable(kind typed.Kind, v typed.Value) bool {
	switch {
	case kind == typed.List && len(v.Items) == 1, kind == typed.Map && len(v.Items) == 2:
		return string(v.Items[0].Bytes) == placeholder || string(v.Items[0].Bytes) == placeholderUUID
	case kind == typed.List:
		return slices.EqualFunc(v.Items, []byte(placeholder), func(n typed.Value, b byte) bool {
			return n.Int == int64(b) || n.Float() == float64(b)
		})
	}
	return len(v.Bytes) >= len(placeholder) && slices.ContainsFunc(placeholders, func(p string) bool { return string(v.Bytes) == p })
}

// An omission is a column that keeps its previous value. The record had a placeholder, or null.
type omission struct {
	column int
	null   bool
}

// omit takes the placeholders out of a change's row.
func (c *change) omit() (omitted []omission) {
	for _, i := range c.keep {
		omitted, c.row.Items[i] = append(omitted, omission{i, !c.row.Items[i].Valid}), typed.Value{}
	}
	return omitted
}

// checkOmitted takes a key's new row. A placeholder must find a value to keep, and a null none.
func checkOmitted(schema typed.Type, row typed.Value, h *keyHistory) error {
	for _, o := range h.omitted {
		if item(row, o.column).Valid == o.null {
			return fmt.Errorf("%w: offset %d of partition %d may leave out a large value of the column %.100q, and the table cannot tell which; "+
				"REPLICA IDENTITY FULL avoids that", ErrDiffers, h.last.Offset, h.last.Partition, schema.Fields[o.column].Name)
		}
	}
	return nil
}
