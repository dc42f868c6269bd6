package jsonschema

import (
	"bytes"
	"math/big"
	"slices"
)

// A fraction is an exact number. Unlike a [big.Rat] it is not reduced, and reuses its memory.
type fraction struct {
	numerator, denominator           big.Int // the denominator is positive
	left, right, quotient, remainder big.Int // scratch space
}

// parse sets f to a valid JSON number. It fails if the exponent is too large.
func (f *fraction) parse(literal []byte) bool {
	const uint64Digits = 19
	digits, negative := bytes.CutPrefix(literal, []byte("-"))
	if len(digits) > uint64Digits || hasExponent(digits) {
		r, ok := new(big.Rat).SetString(string(literal))
		if ok {
			f.numerator.Set(r.Num())
			f.denominator.Set(r.Denom())
		}
		return ok
	}
	var numerator, denominator uint64 // the latter is 0 before the point
	for _, c := range digits {
		if c == '.' {
			denominator = 1
		} else {
			numerator, denominator = 10*numerator+uint64(c-'0'), 10*denominator
		}
	}
	f.denominator.SetUint64(max(denominator, 1))
	if f.numerator.SetUint64(numerator); negative {
		f.numerator.Neg(&f.numerator)
	}
	return true
}

// crossMultiply returns the numerators of f and r over a common denominator.
func (f *fraction) crossMultiply(r *big.Rat) (left, right *big.Int) {
	return f.left.Mul(&f.numerator, r.Denom()), f.right.Mul(r.Num(), &f.denominator)
}

func (f *fraction) compare(r *big.Rat) int {
	left, right := f.crossMultiply(r)
	return left.Cmp(right)
}

// isMultipleOf requires that r is not zero, as the metaschemas do.
func (f *fraction) isMultipleOf(r *big.Rat) bool {
	left, right := f.crossMultiply(r)
	f.quotient.QuoRem(left, right, &f.remainder)
	return f.remainder.Sign() == 0
}

func hasExponent(literal []byte) bool {
	return slices.ContainsFunc(literal, func(c byte) bool { return c == 'e' || c == 'E' })
}
