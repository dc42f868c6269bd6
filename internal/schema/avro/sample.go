package avro

// SamplePayload implements [schema.Sampler].
func (s *parsed) SamplePayload(maxBytes int) ([]byte, bool) {
	e := &encoder{budget: baseBudget}
	ok := e.sample(s.root, maxBytes, 0)
	return e.out, ok
}

// sample writes the defaults of a record's fields, and otherwise zero bytes. These are zeros, empty
// strings, arrays and maps, and the first of any symbols or branches.
func (e *encoder) sample(t *node, maxBytes, depth int) bool {
	if e.budget -= valueCost; e.budget < 0 || depth >= maxDepth {
		return false
	}
	zeros := 1
	switch t.kind {
	case kindRecord:
		for _, f := range t.fields {
			if f.hasDefault && e.value(f.typ, f.defaultValue, defaultForm, depth+1) != nil ||
				!f.hasDefault && !e.sample(f.typ, maxBytes, depth+1) {
				return false
			}
		}
		zeros = 0
	case kindUnion:
		e.long(0)
		return len(t.branches) > 0 && e.sample(t.branches[0], maxBytes, depth+1)
	case kindNull:
		zeros = 0
	case kindFloat:
		zeros = 4
	case kindDouble:
		zeros = 8
	case kindFixed:
		zeros = t.size
	}
	if zeros > maxBytes-len(e.out) {
		return false
	}
	e.out = append(e.out, make([]byte, zeros)...)
	return true
}
