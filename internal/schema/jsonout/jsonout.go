// Package jsonout prints decoded Avro and Protobuf values as JSON, within limits of size and depth.
package jsonout

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"time"

	"ottla/internal/base/humanize"
)

const (
	// MaxText is how long the text of a value may be, in bytes. A value of a few bytes can stand
	// for very much text: a million records whose fields are all null, for instance.
	MaxText = 8 << 20
	// MaxDepth is how deep values may be nested.
	MaxDepth = 100
)

// Why a value could not be printed. Each is a phrase that can follow "schema 42: ".
var (
	ErrMisfit  = errors.New("the bytes do not fit it")
	ErrTooLong = fmt.Errorf("the text would be longer than %s", humanize.ExactBytes(MaxText))
	ErrTooDeep = fmt.Errorf("values are nested more than %d deep", MaxDepth)
)

// The layouts of times. A fraction of a second has no trailing zeros.
const (
	ClockLayout = "15:04:05.999999999"
	LocalLayout = "2006-01-02T" + ClockLayout
	ZonedLayout = time.RFC3339Nano
)

// A Printer writes one value as JSON. After the first error its text is invalid. Every value is at
// least one byte of text, so the limit of the text also bounds the time.
type Printer struct {
	out     bytes.Buffer
	encoder *json.Encoder // to out
	err     error
}

// New returns an empty Printer.
func New() *Printer {
	p := new(Printer)
	p.encoder = json.NewEncoder(&p.out)
	p.encoder.SetEscapeHTML(false)
	return p
}

// Text returns what was printed.
func (p *Printer) Text() []byte { return p.out.Bytes() }

// Err returns the first error, or nil.
func (p *Printer) Err() error { return p.err }

// Fail records err, unless there is an error already.
func (p *Printer) Fail(err error) {
	p.err = cmp.Or(p.err, err)
}

// Room reports whether another value can be printed at a depth. Call it before each value.
func (p *Printer) Room(depth int) bool {
	switch {
	case p.err != nil:
	case depth > MaxDepth:
		p.err = ErrTooDeep
	case p.out.Len() > MaxText:
		p.err = ErrTooLong
	}
	return p.err == nil
}

// Raw prints text that is JSON already.
func (p *Printer) Raw(text string) { p.out.WriteString(text) }

// Print prints a string, bool or finite number.
func (p *Printer) Print(v any) {
	if err := p.encoder.Encode(v); err != nil {
		panic(fmt.Sprintf("jsonout: print %T: %v", v, err)) // values of those types always encode
	}
	p.out.Truncate(p.out.Len() - 1) // the line feed
}

// Bytes prints bytes as base64, as the canonical JSON of Protobuf has them.
func (p *Printer) Bytes(b []byte) { p.Print(base64.StdEncoding.EncodeToString(b)) }

// Float prints a number, or a string for NaN and the infinities. With single it prints the shortest
// digits that identify a float32.
func (p *Printer) Float(f float64, single bool) {
	switch {
	case math.IsNaN(f):
		p.Print("NaN")
	case math.IsInf(f, 0):
		p.Print(map[bool]string{false: "Infinity", true: "-Infinity"}[f < 0])
	case single:
		p.Print(float32(f))
	default:
		p.Print(f)
	}
}

// Item begins an item of a list or a field of an object. It prints a comma unless *first is set,
// and clears *first.
func (p *Printer) Item(first *bool) {
	if !*first {
		p.Raw(",")
	}
	*first = false
}

// Decimal prints the number unscaled / 10^scale with all its digits. unscaled is in two's
// complement. If the number is implausibly long, Decimal prints the bytes.
func (p *Printer) Decimal(unscaled []byte, scale int) {
	if !IsPlausibleDecimal(unscaled, scale) {
		p.Bytes(unscaled)
		return
	}
	n := new(big.Int).SetBytes(unscaled)
	if len(unscaled) > 0 && unscaled[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(unscaled))))
	}
	p.Raw(Fraction(n, scale))
}

// IsPlausibleDecimal reports whether [Printer.Decimal] prints a number.
func IsPlausibleDecimal(unscaled []byte, scale int) bool {
	return len(unscaled) <= 256 && scale >= 0 && scale <= 1000
}

// Fraction returns n / 10^scale, with scale digits after the point.
func Fraction(n *big.Int, scale int) string {
	return new(big.Rat).SetFrac(n, new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil)).FloatString(scale)
}
