// Package jsonschema implements [schema.Schema] for JSON Schema, drafts 4 to 2020-12. A schema
// that names no known draft in $schema is draft 7.
//
// The library santhosh-tekuri/jsonschema compiles and validates. This package bounds its work
// (compile.go, validator.go), prints schemas (text.go) and compares them (reads.go). A fast path
// accepts most valid payloads without the library (matcher.go).
//
// Validation departs from a strict validator in three ways:
//
//   - format is an annotation in every draft, as the specification permits. Clients disagree on
//     formats, and Confluent's compatibility rules ignore them. A oneOf whose alternatives for
//     strings have formats is therefore an anyOf. A value also passes if it is valid only with its
//     formats checked; formats.go says what that means for a comparison.
//   - A pattern that needs backtracking, such as a lookaround, is not checked. No record is refused
//     on account of it, also below not, oneOf and if.
//   - $dynamicRef and $recursiveRef resolve once: to the root schema's anchor if it has one, and
//     otherwise to the schema that they name.
package jsonschema

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"sync"

	"ottla/internal/schema"
	"ottla/internal/schema/jsontree"
)

type parsed struct {
	source           schema.Source
	root             *node
	title            string
	text, normalized string
	validators       sync.Pool // of *validator
}

// Parse parses a JSON Schema. References resolve only to the imports of the source and to the
// metaschemas of the drafts. The error wraps [schema.ErrTooLarge] if the source exceeds a limit.
func Parse(source schema.Source) (schema.Schema, error) {
	doc, err := readDocument(source.Text)
	if err != nil {
		return nil, err
	}
	s := &parsed{source: source, text: printDocument(doc, false), normalized: printDocument(doc, true)}
	if o, ok := doc.(*jsontree.Object); ok {
		s.title, _ = o.Text("title")
	}
	if s.root, err = compile(doc, source.Imports); err != nil {
		return nil, err
	}
	s.validators.New = func() any { return newValidator() }
	return s, nil
}

func (s *parsed) Name() string { return s.title }

func (s *parsed) HasField(name string) bool { return s.root.properties[name] != nil }

func (s *parsed) Text(normalize bool) string {
	if normalize {
		return s.normalized
	}
	return s.text
}

func (s *parsed) PayloadName([]byte) (string, error) { return s.title, nil }

func (s *parsed) Validate(payload []byte) error {
	v := s.validators.Get().(*validator)
	defer s.validators.Put(v)
	return v.validate(s.root, payload)
}

var errNotJSON = errors.New("the bytes do not fit it")

func (s *parsed) Decode(payload []byte) ([]byte, string, error) {
	name := cmp.Or(s.title, "JSON")
	if !json.Valid(payload) {
		return nil, name, errNotJSON
	}
	return payload, name, nil
}

func (s *parsed) Encode(text []byte, _ string) ([]byte, error) {
	if err := s.Validate(text); err != nil {
		return nil, err
	}
	var payload bytes.Buffer
	if err := json.Compact(&payload, text); err != nil {
		return nil, &schema.MismatchError{Reason: err.Error()}
	}
	return payload.Bytes(), nil
}
