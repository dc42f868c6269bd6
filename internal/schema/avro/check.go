package avro

import (
	"encoding/json"
	"fmt"
	"slices"

	twmb "github.com/twmb/avro"

	"ottla/internal/schema"
	"ottla/internal/schema/jsontree"
)

// maxDefaultSteps limits the work of checking defaults. A value is tried against each branch of a
// union, which nested unions make exponential.
const maxDefaultSteps = 1 << 21

// check applies the rules for new schemas. records are all that the source defines.
func check(s *parsed, records []*node) error {
	// Printing moves each definition to its first use, which can nest deeper than the source did.
	if _, err := scan(s.Text(false)); err != nil {
		return err
	}
	// The library sees only the structure. Unlike Java, it would refuse an invalid logical type, an
	// alias that is also a field's name, and a default of a fixed that has the wrong length.
	if _, err := twmb.Parse(structure(s.root)); err != nil {
		return err
	}
	c := defaultChecker{steps: maxDefaultSteps}
	for _, t := range records {
		for _, f := range t.fields {
			if !f.hasDefault || c.valid(f.typ, f.defaultValue) {
				continue
			}
			if c.steps < 0 {
				return fmt.Errorf("%w: its defaults are too complex to check", schema.ErrTooLarge)
			}
			return fmt.Errorf("field %s of %s has an invalid default: %s is not %s", clip(f.name), t, describe(f.defaultValue), expected(f.typ, defaultForm))
		}
	}
	return nil
}

// A defaultChecker checks defaults as Java's Schema.isValidDefault does.
type defaultChecker struct{ steps int }

func (c *defaultChecker) valid(t *node, v any) bool {
	if c.steps--; c.steps < 0 {
		return false
	}
	if t.kind == kindUnion {
		return slices.ContainsFunc(t.branches, func(branch *node) bool { return c.valid(branch, v) })
	}
	floating := t.kind == kindFloat || t.kind == kindDouble
	switch v := v.(type) {
	case nil:
		return t.kind == kindNull
	case bool:
		return t.kind == kindBoolean
	case javaDouble:
		return floating
	case json.Number:
		_, ok := integer(t.kind, v)
		return ok || floating
	case string:
		return t.kind == kindString || t.kind == kindBytes || t.kind == kindEnum || t.kind == kindFixed
	case []any:
		return t.kind == kindArray && !slices.ContainsFunc(v, func(item any) bool { return !c.valid(t.items, item) })
	case *jsontree.Object:
		if t.kind == kindMap {
			return !slices.ContainsFunc(v.Keys, func(key string) bool { return !c.valid(t.items, v.Members()[key]) })
		}
		c.steps -= len(t.fields)
		return t.kind == kindRecord && !slices.ContainsFunc(t.fields, func(f *field) bool {
			if value, ok := v.Members()[f.name]; ok {
				return !c.valid(f.typ, value)
			}
			return !f.hasDefault
		})
	}
	return false
}
