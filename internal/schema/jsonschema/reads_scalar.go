package jsonschema

import (
	"math"
	"math/big"
	"slices"
	"strings"
)

// A side is the lower or the upper end of a range.
type side int

const lower, upper side = -1, 1

// A bound is one end of a range of numbers.
type bound struct {
	value     *big.Rat // nil if there is none
	exclusive bool
}

// bounds returns the node's inclusive and exclusive bound on one side.
func (n *node) bounds(s side) [2]bound {
	if s == lower {
		return [2]bound{{n.Minimum, false}, {n.ExclusiveMinimum, true}}
	}
	return [2]bound{{n.Maximum, false}, {n.ExclusiveMaximum, true}}
}

// within reports whether b allows no number that other forbids.
func (b bound) within(other bound, s side) bool {
	if b.value == nil || other.value == nil {
		return other.value == nil
	}
	order := int(s) * b.value.Cmp(other.value)
	return order < 0 || order == 0 && (b.exclusive || !other.exclusive)
}

// rounded returns the last integer inside the bound.
func (b bound) rounded(s side) bound {
	if b.value == nil || b.value.IsInt() && !b.exclusive {
		return b
	}
	n := new(big.Int).Div(b.value.Num(), b.value.Denom()) // rounds down
	if s == lower || b.value.IsInt() {
		n.Sub(n, big.NewInt(int64(s)))
	}
	return bound{value: new(big.Rat).SetInt(n)}
}

func (b bound) keyword(s side) string {
	switch {
	case b.exclusive && s == lower:
		return "exclusiveMinimum"
	case b.exclusive:
		return "exclusiveMaximum"
	case s == lower:
		return "minimum"
	}
	return "maximum"
}

// bound returns the tightest bound that a part states, and the one that follows from it.
func (w shape) bound(s side) (stated, effective bound) {
	for _, part := range w.parts {
		for _, b := range part.bounds(s) {
			if b.within(stated, s) {
				stated = b
			}
		}
	}
	if w.types&fractionType == 0 {
		return stated, stated.rounded(s)
	}
	return stated, stated
}

func (w shape) hasNoNumber() bool {
	_, low := w.bound(lower)
	_, high := w.bound(upper)
	return low.value != nil && high.within(bound{low.value, !low.exclusive}, upper)
}

func (c *comparison) compareNumbers(r *node, w shape) (found problems) {
	if w.types&numberType == 0 {
		return nil
	}
	for _, s := range []side{lower, upper} {
		stated, effective := w.bound(s)
		for _, b := range r.bounds(s) {
			switch keyword := b.keyword(s); {
			case effective.within(b, s):
			case stated.value == nil:
				found = found.and(c.added(keyword, formatNumber(b.value)))
			default:
				found = found.and(c.problem(tightened(keyword, s), "{reader} has %s %s, but {writer} has %s %s",
					keyword, formatNumber(b.value), stated.keyword(s), formatNumber(stated.value)))
			}
		}
	}
	return found.and(c.compareMultiples(r, w))
}

func (c *comparison) compareMultiples(r *node, w shape) problems {
	divides := func(a, b *big.Rat) bool { return new(big.Rat).Quo(b, a).IsInt() }
	if r.MultipleOf == nil || w.types&fractionType == 0 && divides(r.MultipleOf, big.NewRat(1, 1)) {
		return nil
	}
	var stated *big.Rat
	for _, part := range w.parts {
		if part.MultipleOf == nil {
			continue
		}
		if stated = part.MultipleOf; c.spend(8) && divides(r.MultipleOf, stated) {
			return nil
		}
	}
	if stated == nil {
		return c.added("multipleOf", formatNumber(r.MultipleOf))
	}
	kind := "MULTIPLE_OF_CHANGED"
	if divides(stated, r.MultipleOf) {
		kind = "MULTIPLE_OF_EXPANDED"
	}
	return c.problem(kind, "{reader} has multipleOf %s, but {writer} has %s", formatNumber(r.MultipleOf), formatNumber(stated))
}

func (c *comparison) compareStrings(r *node, w shape) problems {
	if w.types&stringType == 0 {
		return nil
	}
	found := c.compareSpans("Length", stringLength(r), w.span(stringLength))
	if r.checkedFormat != "" && !slices.ContainsFunc(w.parts, func(n *node) bool { return n.checkedFormat == r.checkedFormat }) {
		found = found.and(c.added("format", r.checkedFormat))
	}
	if r.pattern == nil || slices.ContainsFunc(w.parts, func(n *node) bool { return n.pattern != nil && n.pattern.source == r.pattern.source }) {
		return found
	}
	for _, part := range w.parts {
		if part.pattern != nil {
			return found.and(c.problem("PATTERN_CHANGED", "{reader} has the pattern %s, but {writer} has %s",
				clip(r.pattern.source), clip(part.pattern.source)))
		}
	}
	return found.and(c.added("pattern", clip(r.pattern.source)))
}

// A span is an inclusive range of lengths or counts.
type span struct{ min, max int }

const unbounded = math.MaxInt32

func spanOf(least, most *int) span {
	s := span{0, unbounded}
	if least != nil {
		s.min = *least
	}
	if most != nil {
		s.max = *most
	}
	return s
}

func (s span) empty() bool { return s.min > s.max }

func stringLength(n *node) span { return spanOf(n.MinLength, n.MaxLength) }

// span intersects the spans of the parts.
func (w shape) span(of func(*node) span) span {
	s := span{0, unbounded}
	for _, part := range w.parts {
		next := of(part)
		s = span{max(s.min, next.min), min(s.max, next.max)}
	}
	return s
}

// compareSpans compares a pair of keywords such as minLength and maxLength, whose noun is Length.
func (c *comparison) compareSpans(noun string, r, w span) (found problems) {
	const format = "{reader} has %s %d, but {writer} allows %d"
	if keyword := "min" + noun; r.min > w.min && w.min == 0 {
		found = c.added(keyword, r.min)
	} else if r.min > w.min {
		found = c.problem(tightened(keyword, lower), format, keyword, r.min, w.min)
	}
	if keyword := "max" + noun; r.max < w.max && w.max == unbounded {
		found = found.and(c.added(keyword, r.max))
	} else if r.max < w.max {
		found = found.and(c.problem(tightened(keyword, upper), format, keyword, r.max, w.max))
	}
	return found
}

// added reports a keyword that only the reader has.
func (c *comparison) added(keyword string, value any) problems {
	return c.problem(kindOf(keyword)+"_ADDED", "{reader} has %s %v, but {writer} has no such constraint", keyword, value)
}

// tightened returns the kind for a bound that moved inward.
func tightened(keyword string, s side) string {
	if s == lower {
		return kindOf(keyword) + "_INCREASED"
	}
	return kindOf(keyword) + "_DECREASED"
}

// kindOf spells maxLength as MAX_LENGTH.
func kindOf(keyword string) string {
	if i := strings.IndexFunc(keyword, func(r rune) bool { return r < 'a' }); i >= 0 {
		keyword = keyword[:i] + "_" + keyword[i:]
	}
	return strings.ToUpper(keyword)
}
