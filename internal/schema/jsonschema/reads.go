package jsonschema

import (
	"fmt"
	"slices"
	"strings"

	"ottla/internal/base/quote"
	"ottla/internal/schema"
)

// Reads tries to prove that the reader accepts every value that the writer accepts. Each keyword of
// the reader must follow from the writer's keywords. What it cannot prove, it reports: it does not
// compare different patterns, for example.
//
// Like Confluent, it allows two everyday changes although they can invalidate a value:
//
//   - A property that has a default becomes required. Confluent's deserializer fills it in.
//   - A oneOf gains or changes an alternative for objects, and an object with exactly its declared
//     properties still matches only one. An object with other properties may match two.
func (s *parsed) Reads(writer schema.Schema, options schema.Comparison) []schema.Incompatibility {
	p := strict
	if options.Lenient {
		p = lenient
	}
	return append(s.reads(writer.(*parsed), options, p), s.compareUnits(writer.(*parsed), options)...)
}

func (c *comparison) reasons(reader, writer *node, p policy) (reasons []schema.Incompatibility) {
	found := c.compareNodes(reader, []*node{writer}, p)
	if found != nil && c.exhausted() {
		found = c.problem("SCHEMA_TOO_COMPLEX", "{reader} and {writer} have too many combinations of "+
			"alternatives to compare; simplify them, or set the compatibility level to NONE")
	}
	for _, f := range found {
		reason := f.text
		if f.path != "" {
			reason = fmt.Sprintf("field %s: %s", strings.TrimPrefix(f.path, "."), reason)
		}
		reasons = append(reasons, schema.Incompatibility{Kind: f.kind, Reason: reason})
	}
	return reasons
}

// A policy says which changes are allowed although they can invalidate a value.
type policy uint8

const (
	exact   policy = iota // none
	strict                // those that [parsed.Reads] lists
	lenient               // also adding properties to open objects, and removing from closed ones
)

// A problem is an incompatibility at a path below the subschemas that were compared.
type problem struct{ kind, path, text string }

// problems is nil if there are none. Values are shared, so the methods return copies.
type problems []problem

const maxProblems = 20

func (ps problems) and(more problems) problems {
	for _, p := range more {
		if len(ps) < maxProblems && !slices.Contains(ps, p) {
			ps = append(slices.Clip(ps), p)
		}
	}
	return ps
}

// below moves the problems one step down, to a property or an item.
func (ps problems) below(step string) problems {
	ps = slices.Clone(ps)
	for i := range ps {
		ps[i].path = clip(step + ps[i].path)
	}
	return ps
}

// as gives the problems another kind.
func (ps problems) as(kind string) problems {
	ps = slices.Clone(ps)
	for i := range ps {
		ps[i].kind = kind
	}
	return ps
}

// problem returns one problem. In format, {reader} and {writer} stand for the schemas' names.
func (c *comparison) problem(kind, format string, args ...any) problems {
	c.spend(4)
	return problems{{kind: kind, text: quote.Text(fmt.Sprintf(c.names.Replace(format), args...))}}
}

// compareNodes compares r with the values that all of writers accept.
func (c *comparison) compareNodes(r *node, writers []*node, p policy) problems {
	if r.acceptsAll() || c.hasEqual(writers, r) {
		return nil
	}
	return c.compare(r, c.shapeOf(writers...), p)
}

// compare returns the reasons why r may refuse a value of w.
func (c *comparison) compare(r *node, w shape, p policy) problems {
	if r = r.target(); r.acceptsAll() || w.types == 0 {
		return nil
	}
	return c.solve(question{relation: accepts, policy: p, a: r, shapes: c.key(w)}, func() problems {
		if c.spend(r.weight); c.hasEqual(w.parts, r) {
			return nil
		}
		if len(w.unions) == 0 {
			return c.compareKeywords(r, w, p)
		}
		// Splitting multiplies the cases, so first try with none of the unions, then with one.
		// These attempts do not see all of the writer's properties, and so make no allowances.
		if c.compareKeywords(r, w, exact) == nil {
			return nil
		}
		for i := 0; len(w.unions) > 1 && i < len(w.unions); i++ {
			if c.compare(r, w.withOnly(w.unions[i]), exact) == nil {
				return nil
			}
		}
		for i := range w.unions[0].branches() {
			if found := c.compare(r, c.choose(w, i), p); found != nil {
				return found
			}
		}
		return nil
	})
}

func (c *comparison) compareKeywords(r *node, w shape, p policy) problems {
	found, decided := c.compareValues(r, w)
	if decided {
		return found
	}
	if extra := w.types &^ r.types; extra != 0 {
		kind := "TYPE_CHANGED"
		if r.types&^w.types == 0 {
			kind = "TYPE_NARROWED"
		}
		return c.problem(kind, "{writer} allows %s, but {reader} allows %s", w.types, r.types)
	}
	if r.hasKeywords {
		found = found.and(c.compareNumbers(r, w)).and(c.compareStrings(r, w)).
			and(c.compareArrays(r, w, p)).and(c.compareObjects(r, w, p)).
			and(c.compareNot(r, w)).and(c.compareCondition(r, w, p))
	}
	for _, part := range r.allOf {
		found = found.and(c.compare(part, w, p))
	}
	for _, u := range r.unions() {
		found = found.and(c.compareUnion(u, w, p))
	}
	return found
}

// compareValues decides by validation if the writer lists its values. It also checks r's enum.
func (c *comparison) compareValues(r *node, w shape) (found problems, decided bool) {
	if r.values == nil && w.enum() == nil {
		return nil, false
	}
	values, finite := c.valuesOf(w)
	if !finite {
		if r.values == nil || w.types&^r.types != 0 {
			return nil, false
		}
		return c.problem("ENUM_ARRAY_NARROWED", "{reader} allows only %s, but {writer} allows other values", r.listed), true
	}
	for _, v := range values {
		if !c.refuses(r, v) {
			continue
		}
		kind := "ENUM_ARRAY_NARROWED"
		if r.values == nil && r.types&typeOf(v) == 0 {
			kind = "TYPE_CHANGED"
		} else if r.values == nil && len(r.unions()) > 0 {
			kind = "SUM_TYPE_NARROWED"
		}
		found = found.and(c.problem(kind, "{writer} allows the value %s, but {reader} does not", clip(printDocument(v, false))))
	}
	if c.exhausted() {
		return unproven, true
	}
	return found, found != nil || !r.vague
}

func (c *comparison) compareUnion(r union, w shape, p policy) problems {
	for _, u := range w.unions {
		if (u.exclusive || !r.exclusive) && slices.EqualFunc(u.branches(), r.branches(), c.equal) {
			return nil
		}
	}
	for _, t := range w.types.each() {
		if found := c.findBranch(r, w.ofType(t), p); found != nil {
			return found
		}
	}
	return nil
}

// findBranch looks for the alternative of r that accepts w, which has one type.
func (c *comparison) findBranch(r union, w shape, p policy) problems {
	var candidates []*node
	for _, branch := range r.branches() {
		if c.spend(1); c.shapeOf(branch).types&w.types != 0 {
			candidates = append(candidates, branch)
		}
	}
	// An unchanged alternative is the likeliest.
	if i := slices.IndexFunc(candidates, func(n *node) bool { return c.hasEqual(w.parts, n) }); i > 0 {
		candidates[0], candidates[i] = candidates[i], candidates[0]
	}
	var ambiguous problems
	for i, branch := range candidates {
		if c.compare(branch, w, p) != nil {
			continue
		}
		overlaps := func(other *node) bool { return !c.disjoint(w, c.shapeOf(other), p) && !c.excludes(w, other) }
		if !r.exclusive || !slices.ContainsFunc(candidates[:i], overlaps) && !slices.ContainsFunc(candidates[i+1:], overlaps) {
			return nil
		}
		ambiguous = c.problem("COMBINED_TYPE_SUBSCHEMAS_CHANGED", "%s of {writer} may match more than one "+
			"alternative of oneOf in {reader}; use anyOf, or give the alternatives a distinguishing property", w.describe())
	}
	if ambiguous != nil {
		return ambiguous
	}
	// Report on the alternative that was evidently meant.
	for _, branch := range candidates {
		title := c.shapeOf(branch).title()
		if len(candidates) == 1 || title == w.title() && (title != "" || !c.disjoint(w, c.shapeOf(branch), strict)) {
			return c.compare(branch, w, p)
		}
	}
	return c.problem("SUM_TYPE_NARROWED", "no alternative in {reader} accepts %s of {writer}", w.describe())
}

func (c *comparison) compareNot(r *node, w shape) problems {
	if r.not == nil || c.disjoint(w, c.shapeOf(r.not), exact) {
		return nil
	}
	for _, part := range w.parts {
		if part.not != nil && c.implies(r.not, part.not) {
			return nil
		}
	}
	return c.problem("NOT_TYPE_EXTENDED", "the keyword not in {reader} may exclude values that {writer} allows")
}

func (c *comparison) compareCondition(r *node, w shape, p policy) (found problems) {
	if r.cond == nil {
		return nil
	}
	matching, others := c.narrow(w, r.cond), w
	for _, part := range w.parts {
		if part.cond != nil && c.equal(part.cond, r.cond) {
			matching, others = c.narrow(matching, part.then), c.narrow(others, part.otherwise)
		}
	}
	if !c.disjoint(w, c.shapeOf(r.cond), exact) {
		found = c.compare(r.then, matching, p)
	}
	if !r.otherwise.acceptsAll() && c.compare(r.cond, w, exact) != nil {
		found = found.and(c.compare(r.otherwise, others, p))
	}
	return found
}

// implies reports whether b provably accepts every value that a accepts.
func (c *comparison) implies(a, b *node) bool { return c.compareNodes(b, []*node{a}, exact) == nil }
