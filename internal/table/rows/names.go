package rows

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/schema/typed"
)

// A field's first column has the field's name, its stem. Further columns are
// named stem__2, stem__3 and so on. A stem that ends like that is never used
// without a suffix. So a column's name tells which field it belongs to, and the
// table's schema is all the state that evolution needs.
const separator = "__"

// maxTextBytes bounds a stem and a column's documentation. Each version of a
// table's schema repeats them.
const maxTextBytes = 240

// dayField names the partition field of an append table.
const dayField = "_ottla_day"

// reservedNames would keep an engine from reading the table.
var reservedNames = []string{
	dayField, // Iceberg's Java library refuses the metadata.
	// Iceberg's class MetadataColumns, which Spark goes by.
	"_file", "_pos", "_deleted", "_spec_id", "_partition", "_row_id", "_last_updated_sequence_number",
	"_change_type", "_change_ordinal", "_commit_snapshot_id",
	// The hidden columns of Trino and Presto.
	"$path", "$partition", "$file_modified_time", "$row_id", "$last_updated_sequence_number",
	"$data_sequence_number", "$deleted", "$delete_file_path",
}

// stemOfField replaces dots, since Iceberg cannot tell a column a.b from the field b of a column a.
func stemOfField(name string) string {
	return cmp.Or(clip(strings.ReplaceAll(name, ".", separator), maxTextBytes), "_")
}

func stemOfColumn(name string) string {
	rest := strings.TrimRight(name, "0123456789")
	if stem, ok := strings.CutSuffix(rest, separator); ok && rest != name {
		return stem
	}
	return name
}

// clip returns at most n bytes of s, as valid UTF-8.
func clip(s string, n int) string { return strings.ToValidUTF8(s[:min(n, len(s))], "") }

// A nameSet has the names of a struct's columns in lower case, since most engines ignore case.
type nameSet map[string]bool

func namesOf(columns []typed.Field) nameSet {
	names := nameSet{}
	for _, c := range columns {
		names[strings.ToLower(c.Name)] = true
	}
	return names
}

// add returns an unused name for a new column.
func (s nameSet) add(stem string) string {
	for name, n := stem, 2; ; name, n = stem+separator+strconv.Itoa(n), n+1 {
		if lower := strings.ToLower(name); !s[lower] && stemOfColumn(name) == stem && !slices.Contains(reservedNames, lower) {
			s[lower] = true
			return name
		}
	}
}
