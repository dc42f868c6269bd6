package typed

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strconv"
)

// DecimalOf returns the type for numbers with so many digits, of which scale
// follow the point. That is String if no Decimal holds them.
func DecimalOf(precision, scale int) Type {
	precision = max(precision, scale)
	if scale < 0 || precision < 1 || precision > MaxPrecision {
		return Type{Kind: String}
	}
	return Type{Kind: Decimal, Precision: precision, Scale: scale}
}

// Uint64 returns the type that holds all unsigned integers of 64 bits.
func Uint64() Type { return DecimalOf(20, 0) }

// Uint64Value returns a value of the type [Uint64].
func Uint64Value(n uint64, a *Arena) Value { return uint128{lo: n}.value(false, a) }

// maxDigits bounds the scale and the bytes of a decimal, since printing one takes quadratic time.
const maxDigits = 1000

var (
	errNotNumber   = errors.New("the text is not a decimal number")
	errLongDecimal = fmt.Errorf("the decimal has more than %d digits", maxDigits)
)

func misfit(t Type) error { return fmt.Errorf("the number does not fit %s", t) }

// DecimalValue returns unscaled / 10^scale as a value of t, which is from
// [DecimalOf]. unscaled is in big-endian two's complement. It never rounds: a
// number that t does not hold is an error.
func DecimalValue(unscaled []byte, scale int, t Type, a *Arena) (Value, error) {
	unscaled = TrimSign(unscaled)
	if t.Kind == Decimal && scale == t.Scale && len(unscaled) > 0 {
		if len(unscaled) > 16 || !magnitude(unscaled).less(powersOfTen[t.Precision]) {
			return Value{}, misfit(t)
		}
		return BytesValue(unscaled), nil
	}
	if len(unscaled) > maxDigits/2 || scale < -maxDigits || scale > maxDigits {
		return Value{}, errLongDecimal
	}
	text := formatDecimal(unscaled, scale, a)
	if t.Kind == String {
		return BytesValue(text), nil
	}
	return ParseDecimal(text, t, a)
}

// ParseDecimal is like [DecimalValue] for a text such as -12.50 or 1.25e3. If
// t is String, the value is a copy of the text.
func ParseDecimal(text []byte, t Type, a *Arena) (Value, error) {
	n, ok := splitNumber(text)
	if !ok {
		return Value{}, errNotNumber
	}
	if t.Kind == String {
		return BytesValue(a.Copy(text)), nil
	}
	unscaled, ok := n.scaled(t.Precision, t.Scale)
	if !ok {
		return Value{}, misfit(t)
	}
	return unscaled.value(n.negative, a), nil
}

// ParseLong parses an integer of 64 bits in any notation, such as 100, 100.0 or 1e2.
func ParseLong(text []byte) (int64, bool) {
	if n, ok := parseDigits(text); ok {
		return n, true
	}
	n, valid := splitNumber(text)
	u, fits := n.scaled(19, 0)
	if n.negative {
		return -int64(u.lo), valid && fits && u.lo <= 1<<63
	}
	return int64(u.lo), valid && fits && u.lo < 1<<63
}

// parseDigits parses the usual integer: only digits, and too few to overflow.
func parseDigits(text []byte) (n int64, ok bool) {
	for _, c := range text {
		if c-'0' > 9 {
			return 0, false
		}
		n = 10*n + int64(c-'0')
	}
	return n, 0 < len(text) && len(text) <= 18
}

// A number is the text of a decimal number, in parts.
type number struct {
	negative        bool
	whole, fraction []byte // digits
	exponent        int
}

func splitNumber(text []byte) (n number, ok bool) {
	if len(text) > 0 && (text[0] == '-' || text[0] == '+') {
		n.negative, text = text[0] == '-', text[1:]
	}
	if n.whole, text = cutDigits(text); len(text) > 0 && text[0] == '.' {
		n.fraction, text = cutDigits(text[1:])
	}
	if len(text) > 0 && (text[0] == 'e' || text[0] == 'E') {
		exponent, err := strconv.ParseInt(string(text[1:]), 10, 16)
		if err != nil {
			return number{}, false
		}
		n.exponent, text = int(exponent), nil
	}
	return n, len(text) == 0 && len(n.whole)+len(n.fraction) > 0
}

func cutDigits(text []byte) (digits, rest []byte) {
	i := 0
	for i < len(text) && text[i]-'0' <= 9 {
		i++
	}
	return text[:i], text[i:]
}

// scaled returns |n| × 10^scale, if that is an integer of at most precision digits.
func (n number) scaled(precision, scale int) (u uint128, ok bool) {
	place := len(n.whole) + n.exponent + scale // of the next digit; 1 is that of the units
	for _, digits := range [2][]byte{n.whole, n.fraction} {
		for _, c := range digits {
			if c != '0' && (place < 1 || place > precision) {
				return u, false
			}
			if place >= 1 {
				u = u.appendDigit(c - '0')
			}
			place--
		}
	}
	for range min(place, precision) {
		u = u.appendDigit(0)
	}
	return u, true
}

// formatDecimal prints unscaled / 10^scale without an exponent.
func formatDecimal(unscaled []byte, scale int, a *Arena) []byte {
	rest := a.Copy(unscaled)
	negative := len(rest) > 0 && rest[0] >= 0x80
	if negative {
		negate(rest)
	}
	text := a.Bytes(3*len(rest) + max(scale, -scale) + len("-0."))[:0] // in reverse
	if rest = bytes.TrimLeft(rest, "\x00"); len(rest) > 0 {
		for range -scale {
			text = append(text, '0')
		}
	}
	for place := 0; len(rest) > 0 || place <= max(scale, 0); place++ {
		if place == scale && scale > 0 {
			text = append(text, '.')
		}
		var remainder uint
		for i, b := range rest {
			remainder = remainder<<8 | uint(b)
			rest[i], remainder = byte(remainder/10), remainder%10
		}
		text, rest = append(text, '0'+byte(remainder)), bytes.TrimLeft(rest, "\x00")
	}
	if negative {
		text = append(text, '-')
	}
	slices.Reverse(text)
	return text
}

// negate changes the sign of a number in two's complement.
func negate(b []byte) {
	carry := uint(1)
	for i := len(b) - 1; i >= 0; i-- {
		carry += uint(^b[i])
		b[i], carry = byte(carry), carry>>8
	}
}

// TrimSign removes the leading bytes of a number in two's complement that only repeat the sign.
func TrimSign(b []byte) []byte {
	for len(b) > 1 && (b[0] == 0 && b[1] < 0x80 || b[0] == 0xff && b[1] >= 0x80) {
		b = b[1:]
	}
	return b
}

// A uint128 holds the digits of a Decimal. Unlike a big.Int, it needs no allocation.
type uint128 struct{ hi, lo uint64 }

var powersOfTen = func() (p [MaxPrecision + 1]uint128) {
	p[0].lo = 1
	for i := range MaxPrecision {
		p[i+1] = p[i].appendDigit(0)
	}
	return p
}()

// magnitude returns the absolute value of 1 to 16 bytes in two's complement.
func magnitude(b []byte) uint128 {
	var wide [16]byte
	if copy(wide[16-len(b):], b); b[0] >= 0x80 {
		negate(wide[16-len(b):])
	}
	return uint128{binary.BigEndian.Uint64(wide[:]), binary.BigEndian.Uint64(wide[8:])}
}

func (u uint128) less(v uint128) bool { return u.hi < v.hi || u.hi == v.hi && u.lo < v.lo }

func (u uint128) appendDigit(digit byte) uint128 {
	hi, lo := bits.Mul64(u.lo, 10)
	lo, carry := bits.Add64(lo, uint64(digit), 0)
	return uint128{u.hi*10 + hi + carry, lo}
}

func (u uint128) value(negative bool, a *Arena) Value {
	b := a.Bytes(16)
	binary.BigEndian.PutUint64(b, u.hi)
	binary.BigEndian.PutUint64(b[8:], u.lo)
	if negative {
		negate(b)
	}
	return BytesValue(TrimSign(b))
}
