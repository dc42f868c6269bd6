package jsonschema

import "cmp"

// Default implements [schema.Defaulter].
func (s *parsed) Default(path []string) (any, bool) {
	n := s.root
	for _, name := range path {
		if n = n.target().properties[name]; n == nil {
			return nil, false
		}
	}
	if value := cmp.Or(n.Default, n.target().Default); value != nil {
		return *value, true
	}
	return nil, false
}
