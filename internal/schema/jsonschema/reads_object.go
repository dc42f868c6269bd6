package jsonschema

import (
	"maps"
	"slices"
)

// An objectShape is what the parts of a shape say about objects.
type objectShape struct {
	shape              // with wider views as its parts
	declared, required map[string]bool
}

func (c *comparison) objectsOf(w shape) objectShape {
	o := objectShape{c.widerViews(w), map[string]bool{}, map[string]bool{}}
	for _, part := range o.parts {
		if !c.spend(1 + len(part.properties) + len(part.Required)) {
			break
		}
		for name := range part.properties {
			o.declared[name] = true
		}
		for _, name := range part.Required {
			o.required[name] = true
		}
	}
	return o
}

// property returns the schemas that n applies to a property. a decides about unchecked patterns.
func (c *comparison) property(n *node, name string, a approximation) (schemas []*node) {
	if s := n.properties[name]; s != nil {
		schemas = append(schemas, s)
	}
	additional := n.additional != nil && schemas == nil
	for _, p := range n.patternProperties {
		switch {
		case !c.spend(1 + product(len(name), p.pattern.instructions, 128)):
			return nil
		case p.pattern.unchecked() && a == narrower:
			schemas = append(schemas, p.schema)
		case p.pattern.unchecked():
			additional = false
		case p.pattern.MatchString(name):
			schemas, additional = append(schemas, p.schema), false
		}
	}
	if additional {
		schemas = append(schemas, n.additional)
	}
	return schemas
}

// propertyOf returns schemas that a property of o's objects satisfies.
func (c *comparison) propertyOf(o objectShape, name string) (schemas []*node) {
	if !c.spend(1 + len(o.parts)) {
		return nil
	}
	for _, part := range o.parts {
		schemas = append(schemas, c.property(part, name, wider)...)
	}
	return schemas
}

func (c *comparison) forbids(o objectShape, name string) bool {
	return c.shapeOf(c.propertyOf(o, name)...).types == 0
}

// closed reports whether n allows only the properties that it names.
func (n *node) closed() bool { return n.additional == nothing && len(n.patternProperties) == 0 }

func propertyCount(n *node) span {
	s := spanOf(n.MinProperties, n.MaxProperties)
	if s.min = max(s.min, len(n.Required)); n.closed() {
		s.max = min(s.max, len(n.properties))
	}
	return s
}

func (c *comparison) compareObjects(r *node, w shape, p policy) (found problems) {
	if w.types&objectType == 0 {
		return nil
	}
	reader, writer := c.view(r, narrower), c.objectsOf(w)
	names := maps.Clone(writer.declared)
	for name := range reader.properties {
		names[name] = true
	}
	if !c.spend(len(names) + len(r.Required) + len(r.dependentRequired) + len(r.dependentSchemas)) {
		return unproven
	}
	for _, name := range sortedKeys(names) {
		found = found.and(c.compareProperty(reader, writer, name, p).below(propertyStep(name)))
	}
	for _, name := range r.Required {
		found = found.and(c.compareRequired(r, writer, name, p).below(propertyStep(name)))
	}
	return found.and(c.compareUndeclared(reader, writer, p)).
		and(c.compareSpans("Properties", spanOf(r.MinProperties, r.MaxProperties), writer.span(propertyCount))).
		and(c.compareDependencies(r, w, writer, p)).
		and(c.comparePropertyNames(r, writer))
}

func (c *comparison) compareProperty(r *node, w objectShape, name string, p policy) (found problems) {
	readers, writers := c.property(r, name, narrower), c.propertyOf(w, name)
	for _, s := range readers {
		found = found.and(c.compareNodes(s, writers, p))
	}
	inReader, inWriter := r.properties[name] != nil, w.declared[name]
	addedToOpen, removedFromClosed := !inWriter && allAcceptAll(writers), !inReader && slices.Contains(readers, nothing)
	switch {
	case found == nil || p == lenient && (addedToOpen || removedFromClosed):
		return nil
	case addedToOpen:
		return c.problem("PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", "{reader} declares this property, but the "+
			"object is open in {writer}, so its records may hold any value under that name; set "+
			`"additionalProperties": false from the first version on, or set the compatibility policy to LENIENT`)
	case removedFromClosed:
		return c.problem("PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", "{writer} declares this property, but "+
			"the object is closed in {reader} and lacks it; declare it in both, or set the compatibility policy to LENIENT")
	case !inWriter:
		return found.as("PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL")
	case !inReader:
		return found.as("PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL")
	}
	return found
}

func (c *comparison) compareRequired(r *node, w objectShape, name string, p policy) problems {
	s := r.properties[name]
	if w.required[name] || p != exact && s != nil && (s.Default != nil || s.target().Default != nil) {
		return nil
	}
	kind := "REQUIRED_ATTRIBUTE_ADDED"
	if s != nil && !w.declared[name] && !allAcceptAll(c.propertyOf(w, name)) {
		kind = "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL"
	}
	return c.problem(kind, "{reader} requires this property, but {writer} does not; make it optional, or give it a default")
}

// compareUndeclared compares the properties that neither schema names.
func (c *comparison) compareUndeclared(r *node, w objectShape, p policy) (found problems) {
	patterns := map[string]bool{}
	for _, pp := range r.patternProperties {
		patterns[pp.pattern.source] = true
		found = found.and(c.compareClass(pp.schema, w, p, func(part *node) (schemas []*node) {
			for _, other := range part.patternProperties {
				if other.pattern.source == pp.pattern.source {
					return []*node{other.schema}
				}
				schemas = append(schemas, other.schema)
			}
			return append(schemas, orAnything(part.additional))
		}).below("[/" + clip(pp.pattern.source) + "/]"))
	}
	if r.additional == nil || r.additional == nothing && p == lenient {
		return found
	}
	more := c.compareClass(r.additional, w, p, func(part *node) (schemas []*node) {
		for _, other := range part.patternProperties {
			if !patterns[other.pattern.source] {
				schemas = append(schemas, other.schema)
			}
		}
		return append(schemas, orAnything(part.additional))
	})
	if more != nil && r.additional == nothing {
		return found.and(c.problem("ADDITIONAL_PROPERTIES_REMOVED", "{writer} allows additional properties, but {reader} does not"))
	}
	return found.and(more.below(".*"))
}

// compareClass compares r with a class of undeclared properties. candidates returns schemas of a
// part, such that each property of the class satisfies at least one. One part's word is enough.
func (c *comparison) compareClass(r *node, w objectShape, p policy, candidates func(part *node) []*node) (found problems) {
	for _, part := range w.parts {
		if !c.spend(1 + len(part.patternProperties)) {
			return unproven
		}
		schemas := candidates(part)
		if allAcceptAll(schemas) {
			continue
		}
		found = nil
		for _, s := range schemas {
			if p != lenient || !s.acceptsAll() {
				found = found.and(c.compareNodes(r, []*node{s}, p))
			}
		}
		if found == nil {
			return nil
		}
	}
	if found != nil || p == lenient {
		return found
	}
	return c.compareNodes(r, nil, p).as("ADDITIONAL_PROPERTIES_NARROWED")
}

func (c *comparison) compareDependencies(r *node, w shape, o objectShape, p policy) (found problems) {
	for _, trigger := range sortedKeys(r.dependentRequired) {
		if c.forbids(o, trigger) {
			continue
		}
		kind, implied := "DEPENDENCY_ARRAY_ADDED", map[string]bool{trigger: true}
		for _, part := range w.parts {
			for _, name := range part.dependentRequired[trigger] {
				if !c.spend(1) {
					return unproven
				}
				kind, implied[name] = "DEPENDENCY_ARRAY_EXTENDED", true
			}
		}
		for _, name := range r.dependentRequired[trigger] {
			if c.spend(1) && !implied[name] && !o.required[name] {
				found = found.and(c.problem(kind, "{reader} requires this property if %q is present, but {writer} does not",
					clip(trigger)).below(propertyStep(name)))
			}
		}
	}
	for _, trigger := range sortedKeys(r.dependentSchemas) {
		if c.forbids(o, trigger) || c.exhausted() {
			continue
		}
		var dependents []*node
		for _, part := range w.parts {
			if s := part.dependentSchemas[trigger]; s != nil {
				dependents = append(dependents, s)
			}
		}
		more := c.compare(r.dependentSchemas[trigger], c.narrow(w.ofType(objectType), dependents...), p)
		if more != nil && dependents == nil {
			more = c.problem("DEPENDENCY_SCHEMA_ADDED", "{reader} has constraints that apply if %q is present, but {writer} does not", clip(trigger))
		}
		found = found.and(more)
	}
	return found
}

func (c *comparison) comparePropertyNames(r *node, w objectShape) problems {
	if r.propertyNames == nil {
		return nil
	}
	var names []*node
	for _, part := range w.parts {
		if part.propertyNames != nil {
			names = append(names, part.propertyNames)
		}
		if !part.closed() || r.propertyNames.vague {
			continue
		}
		if !slices.ContainsFunc(sortedKeys(part.properties), func(name string) bool { return c.refuses(r.propertyNames, name) }) {
			return nil
		}
	}
	if c.compare(r.propertyNames, c.shapeOf(names...).ofType(stringType), exact) == nil {
		return nil
	}
	return c.problem("PROPERTY_NAMES_NARROWED", "propertyNames in {reader} may refuse names that {writer} allows")
}

// disjointObjects looks for a property that the objects must have, and on which the shapes differ.
func (c *comparison) disjointObjects(w, other shape, p policy) bool {
	a, b := c.objectsOf(w), c.objectsOf(other)
	typical := p != exact && len(a.declared) > 0
	present := maps.Clone(a.required)
	for name := range b.required {
		if typical && !a.declared[name] && !a.required[name] {
			return true
		}
		present[name] = true
	}
	for name := range a.declared {
		if typical && !c.forbids(a, name) {
			present[name] = true
		}
	}
	return slices.ContainsFunc(sortedKeys(present), func(name string) bool {
		return c.disjoint(c.shapeOf(c.propertyOf(a, name)...), c.shapeOf(c.propertyOf(b, name)...), p)
	})
}
