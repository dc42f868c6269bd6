package change

import (
	"bytes"
	"math"
	"regexp"
	"strconv"
	"strings"

	"ottla/internal/schema/typed"
)

// A mysqlType parses the text that Canal sends for the values of a column.
// Source: Canal's RowsLogBuffer and LogEventConvert.
type mysqlType struct {
	declaration string
	typ         typed.Type
	form        Form
	name        string   // in lower case, without parameters
	labels      []string // of an enum or a set
}

var (
	declarationPattern = regexp.MustCompile(`^\s*(\w*)\s*(?:\(\s*(\d+)\s*(?:,\s*(\d+))?)?`)
	labelPattern       = regexp.MustCompile(`'((?:[^'\\]|''|\\.)*)'`)
	labelEscapes       = strings.NewReplacer(`''`, `'`, `\'`, `'`, `\\`, `\`, `\n`, "\n", `\r`, "\r", `\0`, "\x00")
	datePattern        = regexp.MustCompile(`^\d{4}-\d\d-\d\d( \d\d:\d\d:\d\d(\.\d+)?)?$`)
)

// parseMySQLType knows synonyms too, since Canal can take a declaration from the text of a CREATE
// TABLE. Unknown types are strings.
func parseMySQLType(declaration string) mysqlType {
	lower := strings.ToLower(declaration)
	match := declarationPattern.FindStringSubmatch(lower)
	length, _ := strconv.Atoi(match[2]) // 0 if there is none
	scale, _ := strconv.Atoi(match[3])
	unsigned := strings.Contains(lower, "unsigned") || strings.Contains(lower, "zerofill")

	t := mysqlType{declaration: declaration, name: match[1], typ: typed.Type{Kind: typed.String}}
	switch t.name {
	case "tinyint", "smallint", "mediumint", "year", "bool", "boolean":
		t.typ.Kind = typed.Int
	case "int", "integer":
		if t.typ.Kind = typed.Int; unsigned {
			t.typ.Kind = typed.Long
		}
	case "bigint", "serial", "bit":
		if t.typ.Kind = typed.Long; unsigned || t.name == "serial" || t.name == "bit" && length == 64 {
			t.typ = typed.Uint64()
		}
	case "decimal", "numeric", "dec", "fixed":
		t.typ = typed.DecimalOf(length, scale)
	case "float":
		if t.typ.Kind = typed.Float; length > 24 && match[3] == "" {
			t.typ.Kind = typed.Double
		}
	case "double", "real":
		t.typ.Kind = typed.Double
	case "date":
		t.typ.Kind = typed.Date
	case "datetime", "timestamp": // Canal prints a TIMESTAMP in its own time zone, and omits that.
		t.typ.Kind = typed.Timestamp
	case "time":
		t.typ.Kind = typed.Long
	case "binary", "varbinary", "tinyblob", "blob", "mediumblob", "longblob", "geometry", "point", "linestring",
		"polygon", "multipoint", "multilinestring", "multipolygon", "geometrycollection", "geomcollection":
		t.typ.Kind = typed.Binary
	case "enum", "set":
		for _, label := range labelPattern.FindAllStringSubmatch(declaration, -1) {
			t.labels = append(t.labels, labelEscapes.Replace(label[1]))
		}
	}
	t.form = t.formOf(length, scale, match[3] != "")
	return t
}

// formOf covers the conversions that MySQL makes even in strict mode. There it refuses a type that
// is too short for a value, so most lengths do not matter.
func (t *mysqlType) formOf(length, scale int, hasScale bool) (f Form) {
	switch t.name {
	case "datetime", "timestamp", "time":
		return Form{Kind: t.name, Precision: length}
	case "json", "year":
		f.Kind = t.name
	case "binary": // It is padded with zeros.
		f.Kind = t.name + strconv.Itoa(max(length, 1))
	case "char", "character", "nchar", "enum", "set": // They drop trailing spaces.
		f.Precision = -1
	case "decimal", "numeric", "dec", "fixed":
		f.Kind = "scale" + strconv.Itoa(scale)
	case "float", "double", "real":
		if hasScale {
			f.Kind = "scale" + strconv.Itoa(scale)
		}
		if t.typ.Kind == typed.Float {
			f.Precision = -1
		}
	}
	return f
}

// parse returns a value that may alias text.
func (t *mysqlType) parse(text []byte, a *typed.Arena) (typed.Value, bool) {
	switch kind := t.typ.Kind; {
	case t.labels != nil:
		return t.parseLabels(text, a)
	case t.name == "time":
		return parseDuration(text)
	case kind == typed.String:
		return typed.BytesValue(text), true
	case kind == typed.Binary:
		return parseLatin1(text, a)
	case kind == typed.Decimal:
		v, err := typed.ParseDecimal(text, t.typ, a)
		return v, err == nil
	case kind == typed.Date:
		return parseCalendar(text, typed.ParseDate)
	case kind == typed.Timestamp:
		return parseCalendar(text, typed.ParseTimestamp)
	default:
		return parseNumber(kind, text)
	}
}

// parseLabels resolves the index of an enum, or the bits of a set.
func (t *mysqlType) parseLabels(text []byte, a *typed.Arena) (typed.Value, bool) {
	n, err := strconv.ParseUint(string(text), 10, 64)
	switch {
	case err != nil: // Some producers of the format send the labels.
		return typed.BytesValue(text), true
	case n == 0:
		return typed.BytesValue(nil), true
	case t.name == "enum" && n > uint64(len(t.labels)), t.name == "set" && n>>len(t.labels) != 0:
		return typed.Value{}, false
	case t.name == "enum":
		return typed.BytesValue(a.Copy([]byte(t.labels[n-1]))), true
	}
	var list []byte
	for i, label := range t.labels {
		if n>>i&1 != 0 {
			list = append(append(list, ','), label...)
		}
	}
	return typed.BytesValue(a.Copy(list[1:])), true
}

// parseCalendar returns null for a date that MySQL allows and the calendar lacks: 0000-00-00.
func parseCalendar(text []byte, parse func([]byte) (int64, bool)) (typed.Value, bool) {
	if n, ok := parse(text); ok {
		return typed.IntValue(n), true
	}
	if !datePattern.Match(text) {
		return typed.Value{}, false
	}
	_, exists := typed.ParseDate(text[:len("0000-00-00")])
	return typed.Value{}, !exists
}

// parseDuration returns the microseconds of a TIME, such as -838:59:59.5.
func parseDuration(text []byte) (typed.Value, bool) {
	text, negative := bytes.CutPrefix(text, []byte("-"))
	text, fraction, _ := bytes.Cut(text, []byte("."))
	digits := []byte("000000")
	copy(digits, fraction)
	micros, err := strconv.ParseUint(string(digits), 10, 32)
	ok := err == nil && len(fraction) <= len(digits) && bytes.Count(text, []byte(":")) == 2
	var seconds uint64
	for part := range bytes.SplitSeq(text, []byte(":")) {
		n, err := strconv.ParseUint(string(part), 10, 10)
		seconds, ok = seconds*60+n, ok && err == nil
	}
	n := int64(seconds*1_000_000 + micros)
	if negative {
		n = -n
	}
	return typed.IntValue(n), ok
}

// parseLatin1 undoes Canal's encoding of bytes as the characters of ISO 8859-1.
func parseLatin1(text []byte, a *typed.Arena) (typed.Value, bool) {
	b := a.Bytes(len(text))[:0]
	for _, r := range string(text) {
		if r > math.MaxUint8 {
			return typed.Value{}, false
		}
		b = append(b, byte(r))
	}
	return typed.BytesValue(b), true
}
