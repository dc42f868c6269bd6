package jsonschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/humanize"
	"ottla/internal/schema"
	"ottla/internal/schema/jsontree"
)

// readDocument is [jsontree.Parse] for the text of a schema.
func readDocument(text string) (any, error) {
	data := []byte(text)
	if err := measure(data).check(); err != nil {
		return nil, fmt.Errorf("%w: it %w", schema.ErrTooLarge, err)
	}
	doc, err := jsontree.Parse(data)
	if err != nil {
		return nil, fmt.Errorf("the schema is not valid JSON: %w", err)
	}
	switch doc.(type) {
	case *jsontree.Object, bool:
		return doc, nil
	}
	return nil, errors.New("a JSON Schema must be an object, true or false")
}

// printDocument prints compact JSON. Escapes and numbers are spelled as by Jackson, which Confluent
// prints with: a schema's GUID is a hash of this text.
func printDocument(doc any, sorted bool) string {
	return string(printer{sorted: sorted}.value(nil, doc))
}

// keyOf returns a text that two values share if and only if JSON Schema considers them equal.
func keyOf(v any) string { return string(printer{sorted: true, reduced: true}.value(nil, v)) }

type printer struct {
	sorted  bool // the keys of an *jsontree.Object; those of a map always are
	reduced bool // numbers, so that 1 and 1.0 print the same
}

func (p printer) value(b []byte, v any) []byte {
	switch v := v.(type) {
	case *jsontree.Object:
		if p.sorted {
			return p.value(b, v.Members())
		}
		return p.members(b, v.Keys, v.Members())
	case map[string]any:
		return p.members(b, sortedKeys(v), v)
	case []any:
		b = append(b, '[')
		for i, item := range v {
			if i > 0 {
				b = append(b, ',')
			}
			b = p.value(b, item)
		}
		return append(b, ']')
	case string:
		return appendString(b, v)
	case json.Number:
		d := parseDecimal(string(v))
		if p.reduced {
			d = d.reduced()
		}
		return append(b, d.String()...)
	case bool:
		return strconv.AppendBool(b, v)
	}
	return append(b, "null"...)
}

func (p printer) members(b []byte, keys []string, members map[string]any) []byte {
	b = append(b, '{')
	for i, key := range keys {
		if i > 0 {
			b = append(b, ',')
		}
		b = p.value(append(appendString(b, key), ':'), members[key])
	}
	return append(b, '}')
}

func appendString(b []byte, s string) []byte {
	const special, escapes = "\"\\\b\t\n\f\r", `"\btnfr`
	b = append(b, '"')
	for _, c := range []byte(s) {
		if c >= ' ' && c != '"' && c != '\\' {
			b = append(b, c)
		} else if i := strings.IndexByte(special, c); i >= 0 {
			b = append(b, '\\', escapes[i])
		} else {
			b = fmt.Appendf(b, `\u%04X`, c)
		}
	}
	return append(b, '"')
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// clip shortens a user's text for a message.
func clip(s string) string { return humanize.Truncate(s, 200) }

// A decimal is the number digits × 10^exponent.
type decimal struct {
	negative bool
	digits   string // without leading zeros, so "" for zero
	exponent int
}

// parseDecimal parses a JSON number. An exponent saturates at 24 bits, far beyond maxDigits.
func parseDecimal(literal string) decimal {
	var d decimal
	literal, d.negative = strings.CutPrefix(literal, "-")
	if i := strings.IndexAny(literal, "eE"); i >= 0 {
		exponent, _ := strconv.ParseInt(literal[i+1:], 10, 24) // the nearest value if out of range
		literal, d.exponent = literal[:i], int(exponent)
	}
	whole, fraction, _ := strings.Cut(literal, ".")
	d.digits = strings.TrimLeft(whole+fraction, "0")
	d.exponent -= len(fraction)
	return d
}

// reduced returns the same number without trailing zeros in its digits.
func (d decimal) reduced() decimal {
	digits := strings.TrimRight(d.digits, "0")
	if digits == "" {
		return decimal{}
	}
	return decimal{d.negative, digits, d.exponent + len(d.digits) - len(digits)}
}

// String follows Java's BigDecimal.toString: 1.50, 0.001, 1E-7, 1.5E+3.
func (d decimal) String() string {
	sign, digits := "", d.digits
	if digits == "" {
		digits = "0"
	} else if d.negative {
		sign = "-"
	}
	switch point := len(digits) + d.exponent; {
	case d.exponent == 0:
		return sign + digits
	case d.exponent > 0 || point < -5:
		return fmt.Sprintf("%s%sE%+d", sign, strings.TrimSuffix(digits[:1]+"."+digits[1:], "."), point-1)
	case point > 0:
		return sign + digits[:point] + "." + digits[point:]
	default:
		return sign + "0." + strings.Repeat("0", -point) + digits
	}
}

// maxDigits limits the digits of a number plus the magnitude of its exponent. The library computes
// with exact fractions, so 1e999999 would cost it milliseconds. A float64 needs fewer than 400.
const maxDigits = 1000

// An extent holds what makes a JSON text expensive, apart from its length.
type extent struct {
	depth  int // of its brackets
	digits int // of its longest number, counted as for maxDigits; fewer than 64 may count as 0
	values int // about how many it has
}

// measure returns the extent of a text, which need not be valid JSON.
func measure(text []byte) extent {
	var e extent
	depth := 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case c == '{' || c == '[':
			depth++
			e.depth = max(e.depth, depth)
			e.values++
		case c == ',':
			e.values++
		case c == '}' || c == ']':
			depth--
		case '0' <= c && c <= '9':
			start := i
			for i+1 < len(text) && ('0' <= text[i+1] && text[i+1] <= '9' || text[i+1] == '.') {
				i++
			}
			beforeExponent := i
			for i+1 < len(text) && strings.IndexByte("0123456789.eE+-", text[i+1]) >= 0 {
				i++
			}
			if i == beforeExponent && i-start < 32 {
				continue
			}
			d := parseDecimal(string(text[start : i+1]))
			padding := (i - start) / 2 // an exponent may have any number of leading zeros
			e.digits = max(e.digits, len(d.digits)+max(d.exponent, -d.exponent), padding)
		}
	}
	return e
}

// check returns a phrase that names the limit which the text exceeds, or nil.
func (e extent) check() error {
	switch {
	case e.depth > schema.MaxNesting:
		return fmt.Errorf("is nested more than %d deep", schema.MaxNesting)
	case e.digits > maxDigits:
		return fmt.Errorf("has a number of more than %d digits when written out", maxDigits)
	}
	return nil
}
