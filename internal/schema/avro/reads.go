package avro

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ottla/internal/schema"
)

const (
	// maxReasons is how many incompatibilities are reported.
	maxReasons = 100
	// maxReadSteps limits the work of a comparison. Aliases let every type of one schema meet every
	// type of the other. Without them, the largest source takes fewer steps.
	maxReadSteps = 1 << 21
)

// Reads applies the specification's rules of schema resolution. Unlike Java's SchemaCompatibility,
// it also compares units. A pair of named types is reported once, at its shortest path.
func (s *parsed) Reads(writer schema.Schema, options schema.Comparison) []schema.Incompatibility {
	c := comparison{
		reader: cmp.Or(options.Reader, "the reader's schema"),
		writer: cmp.Or(options.Writer, "the writer's schema"),
		seen:   map[[2]*node]bool{},
	}
	top := &pair{reader: s.root, writer: writer.(*parsed).root}
	for c.queue = []*pair{top}; len(c.queue) > 0 && len(c.reasons) < maxReasons; c.queue = c.queue[1:] {
		if c.compare(c.queue[0]); c.exhausted() || !options.Affords(len(c.queue)+len(c.seen)) {
			c.report(top, "TOO_COMPLEX", "has too many combinations of types in %s and %s to compare them", c.reader, c.writer)
			break
		}
	}
	return c.reasons
}

// A pair is a reader's type and the writer's type at the same place.
type pair struct {
	reader, writer *node
	parent         *pair
	field          *field // the reader's, if the parent is a pair of records
}

func (p *pair) String() string {
	var steps path
	for ; p.parent != nil; p = p.parent {
		if p.field != nil {
			steps = append(steps, fieldStep(p.field.name))
		} else if p.parent.reader.items != nil && p.parent.writer.items != nil {
			steps = append(steps, "[]")
		}
	}
	if len(steps) == 0 {
		return "the top-level value"
	}
	return "field " + steps.String()
}

// A comparison walks two schemas breadth first, so recursive types need no deep stack.
type comparison struct {
	reader, writer string // the names of the schemas
	queue          []*pair
	seen           map[[2]*node]bool // pairs of named types
	steps          int
	reasons        []schema.Incompatibility
}

func (c *comparison) exhausted() bool { return c.steps > maxReadSteps }

func (c *comparison) add(p *pair) {
	c.steps++
	c.queue = append(c.queue, p)
}

// report adds a reason, whose subject is the place of p.
func (c *comparison) report(p *pair, kind, format string, args ...any) {
	if len(c.reasons) < maxReasons {
		c.reasons = append(c.reasons, schema.Incompatibility{Kind: kind, Reason: p.String() + " " + fmt.Sprintf(format, args...)})
	}
}

func (c *comparison) compare(p *pair) {
	r, w := p.reader, p.writer
	if r.kind == w.kind || promotes(w.kind, r.kind) {
		c.compareUnits(p)
	}
	switch {
	case w.kind == kindUnion:
		for _, branch := range w.branches {
			c.add(&pair{reader: r, writer: branch, parent: p})
		}
	case r.kind == kindUnion:
		if branch := c.selectBranch(r, w); branch != nil {
			c.add(&pair{reader: branch, writer: w, parent: p})
		} else {
			c.report(p, "MISSING_UNION_BRANCH", "can be %s in %s, but its union in %s has no branch for that", w, c.writer, c.reader)
		}
	case r.kind != w.kind:
		if !promotes(w.kind, r.kind) {
			verb := "is"
			if p.parent != nil && p.parent.writer.kind == kindUnion {
				verb = "can be"
			}
			c.report(p, "TYPE_MISMATCH", "%s %s in %s, which %s cannot read as %s", verb, w, c.writer, c.reader, r)
		}
	case r.items != nil:
		c.add(&pair{reader: r.items, writer: w.items, parent: p})
	case r.kind.named() && !c.seen[[2]*node{r, w}]:
		c.seen[[2]*node{r, w}] = true
		c.compareNamed(p)
	}
}

// promotes reports whether a value of one primitive type can be read as another.
func promotes(from, to kind) bool {
	switch from {
	case kindInt, kindLong, kindFloat:
		return to > from && to <= kindDouble
	case kindString:
		return to == kindBytes
	case kindBytes:
		return to == kindString
	}
	return false
}

// selectBranch returns the branch of a reader's union that reads w, or nil. As in Java's resolver,
// a branch with the same full name takes precedence.
func (c *comparison) selectBranch(union, w *node) *node {
	if i, ok := union.index[w.label()]; ok && union.branches[i].kind == w.kind {
		return union.branches[i]
	}
	for _, r := range union.branches {
		if c.steps++; promotes(w.kind, r.kind) || r.kind == w.kind && c.namesMatch(r, w) {
			return r
		}
	}
	return nil
}

// namesMatch reports whether two types have the same unqualified name, or r has an alias for w.
func (c *comparison) namesMatch(r, w *node) bool {
	c.steps += len(r.aliases)
	_, readerName := splitName(r.name)
	_, writerName := splitName(w.name)
	return readerName == writerName || slices.Contains(r.aliases, w.name)
}

func (c *comparison) compareNamed(p *pair) {
	r, w := p.reader, p.writer
	if !c.namesMatch(r, w) {
		c.report(p, "NAME_MISMATCH", "is %s in %s, but %s in %s, which has no alias for that name", w, c.writer, r, c.reader)
	}
	switch r.kind {
	case kindFixed:
		if r.size != w.size {
			c.report(p, "FIXED_SIZE_MISMATCH", "has %d bytes in %s, but %d in %s", w.size, c.writer, r.size, c.reader)
		}
	case kindEnum:
		if _, ok := r.source.Text("default"); ok {
			return
		}
		c.steps += len(w.symbols)
		missing := slices.DeleteFunc(slices.Clone(w.symbols), func(symbol string) bool {
			_, ok := r.index[symbol]
			return ok
		})
		if len(missing) > 0 {
			c.report(p, "MISSING_ENUM_SYMBOLS", "can be %s in %s, but %s in %s has no such symbol and no default", clip(strings.Join(missing, " or ")), c.writer, r, c.reader)
		}
	default:
		for _, f := range r.fields {
			c.compareField(&pair{reader: f.typ, parent: p, field: f}, w)
		}
	}
}

// compareField finds the writer's side of p in a record, by the field's name and aliases.
func (c *comparison) compareField(p *pair, record *node) {
	c.steps += len(p.field.aliases)
	var found *field
	for _, name := range append([]string{p.field.name}, p.field.aliases...) {
		i, ok := record.index[name]
		if !ok || record.fields[i] == found {
			continue
		}
		if found != nil {
			c.report(p, "NAME_MISMATCH", "of %s matches both %s and %s of %s; remove the alias", c.reader, clip(found.name), clip(name), c.writer)
			return
		}
		found = record.fields[i]
	}
	if found != nil {
		p.writer = found.typ
		c.add(p)
	} else if c.steps++; !p.field.hasDefault {
		c.report(p, "READER_FIELD_MISSING_DEFAULT_VALUE", "has no default in %s, and is missing from %s", c.reader, c.writer)
	}
}
