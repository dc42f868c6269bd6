package jsonschema

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"ottla/internal/schema"
)

// A value is valid if it is so with all formats ignored, or with all checked. For most writers the
// second adds no value, so a comparison ignores formats. But where a match causes a refusal, a
// checked format lets more values pass: {"not": {"format": "email"}} accepts none without it. Such
// a writer is compared a second time, with each format of both schemas as a keyword.

// dependsOnFormats reports whether a schema may accept a value only with its formats checked.
func (c *comparison) dependsOnFormats(root *node, p policy) bool {
	hasFormat := func(n *node) bool { return n != nil && n.hasFormat }
	for _, n := range descendants(root) {
		if hasFormat(n.not) || hasFormat(n.cond) || hasFormat(n.contains) && n.MaxContains != nil ||
			slices.ContainsFunc(n.oneOf, hasFormat) && !c.alternativesDiffer(n, p) {
			return true
		}
	}
	return false
}

// alternativesDiffer reports whether no value matches two alternatives of a oneOf.
func (c *comparison) alternativesDiffer(n *node, p policy) bool {
	return every(len(n.oneOf), func(i int) bool {
		return every(len(n.oneOf), func(j int) bool {
			return i == j || c.spend(1) && c.disjoint(c.shapeOf(n.oneOf[i]).ofType(n.types), c.shapeOf(n.oneOf[j]), p)
		})
	})
}

// withFormats returns another graph of the schema, in which each format is a keyword.
func (s *parsed) withFormats() *node {
	again, err := Parse(s.source)
	if err != nil {
		panic(fmt.Sprintf("jsonschema: parse a valid schema again: %v", err))
	}
	root := again.(*parsed).root
	for _, n := range descendants(root) {
		if n.Format != nil {
			n.checkedFormat, n.hasKeywords = n.Format.Name, true
			n.signature = sha256.Sum256(append(n.signature[:], n.checkedFormat...))
		}
	}
	return root
}

// reads is [parsed.Reads] with a policy.
func (s *parsed) reads(writer *parsed, options schema.Comparison, p policy) []schema.Incompatibility {
	c := newComparison(options)
	if reasons := c.reasons(s.root, writer.root, p); reasons != nil || !c.dependsOnFormats(writer.root, p) {
		return reasons
	}
	c = newComparison(options)
	c.validator.formats = true
	return c.reasons(s.withFormats(), writer.withFormats(), p)
}

func descendants(root *node) []*node {
	return reachable([]*node{root}, func(n *node) []*node { return n.children })
}
