package query

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// A comparison is an operator with its operand. The zero value holds for all that exists. It has
// buffers, and is used by one goroutine.
type comparison struct {
	op     string
	text   []byte // the operand; in lower case if folds
	binary []byte // what is shown as the operand, if that is hex
	quoted bool   // so it equals only a JSON string
	folds  bool   // contains ignores case

	number *big.Float // nil unless the operand is a number
	approx float64

	unescaped [2][]byte
	lower     []byte
}

var (
	hexPattern    = regexp.MustCompile(`^[[:xdigit:]]{2}(?: [[:xdigit:]]{2})*$`)
	numberPattern = regexp.MustCompile(`^[+-]?(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d{1,3})?$`)
)

// numberBits is the precision of numbers: over 150 digits.
const numberBits = 512

func newComparison(op, operand string, quoted bool) comparison {
	c := comparison{op: strings.Replace(op, "==", "=", 1), text: []byte(operand), quoted: quoted, folds: op == "contains"}
	if c.folds {
		c.text = appendLower(nil, c.text)
	}
	if hexPattern.MatchString(operand) {
		if b, _ := hex.DecodeString(strings.ReplaceAll(operand, " ", "")); c.folds || isBinary(b) {
			c.binary = b
		}
	}
	if !quoted && numberPattern.MatchString(operand) {
		c.number, _, _ = big.ParseFloat(operand, 10, numberBits, big.ToNearestEven) // the pattern allows nothing else
		c.approx, _ = c.number.Float64()
	}
	return c
}

// isBinary reports whether the console shows bytes in hex. records.js has the same rule.
func isBinary(b []byte) bool {
	return !utf8.Valid(b) || slices.ContainsFunc(b, func(c byte) bool { return c < ' ' && c != '\t' && c != '\n' && c != '\r' && c != 0x1b })
}

// holds compares a whole key, value or header, or the content of a JSON string.
func (c *comparison) holds(b []byte) bool {
	switch c.op {
	case "":
		return true
	case "contains":
		return c.isIn(b)
	case "=", "!=":
		return (bytes.Equal(b, c.text) || c.binary != nil && bytes.Equal(b, c.binary)) == (c.op == "=")
	}
	order, ok := c.order(b)
	return ok && (order < 0 && c.op[0] == '<' || order > 0 && c.op[0] == '>' || order == 0 && len(c.op) == 2)
}

// holdsForJSON compares a JSON value. All but strings are equal only as they are written, so a
// long number is not rounded.
func (c *comparison) holdsForJSON(value []byte) bool {
	switch {
	case c.op == "" || c.op == "contains":
	case len(value) >= 2 && value[0] == '"':
		if value = value[1 : len(value)-1]; bytes.IndexByte(value, '\\') >= 0 {
			c.unescaped[0] = appendUnescaped(c.unescaped[0][:0], value)
			value = c.unescaped[0]
		}
	case c.op == "=" || c.op == "!=":
		if c.quoted {
			return c.op == "!="
		}
	case c.number == nil: // only strings have an order with a text
		return false
	}
	return c.holds(value)
}

// order compares b with the operand: as numbers if that is one, else byte by byte.
func (c *comparison) order(b []byte) (order int, ok bool) {
	if c.number == nil {
		return bytes.Compare(b, c.text), true
	}
	if len(b) == 0 || b[0] > '9' || b[len(b)-1] > '9' { // spares most text an error's allocation, and excludes NaN
		return 0, false
	}
	approx, err := strconv.ParseFloat(string(b), 64)
	if err != nil || approx != c.approx || len(b) <= 15 && len(c.text) <= 15 { // a float64 tells 15 digits apart
		return cmp.Compare(approx, c.approx), err == nil
	}
	exact, _, err := big.ParseFloat(string(b), 10, numberBits, big.ToNearestEven)
	if err != nil {
		return 0, false
	}
	return exact.Cmp(c.number), true
}

// isIn reports whether b has the operand as it is, through JSON's escapes, or through those of
// JSON within a JSON string.
func (c *comparison) isIn(b []byte) bool {
	if c.binary != nil && bytes.Contains(b, c.binary) && isBinary(b) {
		return true
	}
	for depth := 0; ; depth++ {
		text := b
		if c.folds {
			c.lower = appendLower(c.lower[:0], b)
			text = c.lower
		}
		if bytes.Contains(text, c.text) {
			return true
		}
		if depth == len(c.unescaped) || bytes.IndexByte(b, '\\') < 0 {
			return false
		}
		c.unescaped[depth] = appendUnescaped(c.unescaped[depth][:0], b)
		b = c.unescaped[depth]
	}
}
