package serde

import (
	"bytes"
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
	// maxText is how long the text of a value may be, in bytes. A value of a few bytes can stand
	// for very much text: a million records whose fields are all null, for instance.
	maxText = 8 << 20
	// maxDepth is how deep values may be nested.
	maxDepth = 100
)

// Why a value could not be read. Each goes on behind "schema 42: ".
var (
	errMisfit  = errors.New("the bytes do not fit it")
	errTooLong = fmt.Errorf("the text would be longer than %s", humanize.ExactBytes(maxText))
	errTooDeep = fmt.Errorf("values are nested more than %d deep", maxDepth)
)

// A printer writes a value as JSON. The first error ends that: what is printed later is lost.
// Every value is at least one byte of text, so the limit of the text is also one of time.
type printer struct {
	out     bytes.Buffer
	encoder *json.Encoder // to out
	err     error
}

func newPrinter() *printer {
	p := new(printer)
	p.encoder = json.NewEncoder(&p.out)
	p.encoder.SetEscapeHTML(false)
	return p
}

// room reports whether another value can be printed, at a depth. Each value begins with it.
func (p *printer) room(depth int) bool {
	switch {
	case p.err != nil:
	case depth > maxDepth:
		p.err = errTooDeep
	case p.out.Len() > maxText:
		p.err = errTooLong
	}
	return p.err == nil
}

func (p *printer) fail() {
	if p.err == nil {
		p.err = errMisfit
	}
}

// raw prints what is JSON already.
func (p *printer) raw(text string) { p.out.WriteString(text) }

// print prints a string, number or bool.
func (p *printer) print(v any) {
	if err := p.encoder.Encode(v); err != nil {
		panic(fmt.Sprintf("registry: print %T: %v", v, err)) // only values of these types come here
	}
	p.out.Truncate(p.out.Len() - 1) // the line feed
}

// bytes prints bytes as base64, as the canonical JSON of Protobuf has them.
func (p *printer) bytes(b []byte) { p.print(base64.StdEncoding.EncodeToString(b)) }

// float prints a number that JSON may not have. A float32 keeps the digits that it was written
// with.
func (p *printer) float(f float64, single bool) {
	switch {
	case math.IsNaN(f):
		p.print("NaN")
	case math.IsInf(f, 0):
		p.print(map[bool]string{false: "Infinity", true: "-Infinity"}[f < 0])
	case single:
		p.print(float32(f))
	default:
		p.print(f)
	}
}

// item begins an item of a list, or a field of an object: all but the first stand behind a comma.
func (p *printer) item(first *bool) {
	if !*first {
		p.raw(",")
	}
	*first = false
}

// decimal prints the number unscaled / 10^scale with all its digits. unscaled is in two's
// complement. If nobody would write such a number, decimal prints the bytes.
func (p *printer) decimal(unscaled []byte, scale int) {
	if len(unscaled) > 256 || scale < 0 || scale > 1000 {
		p.bytes(unscaled)
		return
	}
	n := new(big.Int).SetBytes(unscaled)
	if len(unscaled) > 0 && unscaled[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(unscaled))))
	}
	p.raw(fraction(n, scale))
}

// fraction returns n / 10^scale.
func fraction(n *big.Int, scale int) string {
	return new(big.Rat).SetFrac(n, new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil)).FloatString(scale)
}

// How times are printed. Only digits of the second's fraction that are not 0 appear.
const (
	clockLayout = "15:04:05.999999999"
	localLayout = "2006-01-02T" + clockLayout
	zonedLayout = time.RFC3339Nano
)
