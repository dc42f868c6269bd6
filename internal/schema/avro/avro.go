// Package avro implements [schema.Schema] for Apache Avro.
//
// A schema is read into a graph of nodes (parse.go), which each operation walks in a file of its
// own. Where the specification leaves room, the package does what Apache's Java library 1.12 does,
// because Confluent's registry is built on it.
//
// The library github.com/twmb/avro checks the rules for names, fields, symbols and unions, and is
// the model that the tests compare with. The graph is ours because the library drops the order of
// properties, on which a schema's GUID depends, reports only the first incompatibility and without
// Apache's kinds, writes maps in random order, and builds whole values in memory to read them.
package avro

import (
	"fmt"

	"ottla/internal/schema"
	"ottla/internal/schema/jsontree"
)

// Parse parses a schema. It checks names and defaults, unless the source is stored.
func Parse(s schema.Source) (schema.Schema, error) {
	strict := !s.Stored
	p := &parser{named: map[string]*node{}}
	result := &parsed{imported: map[string]bool{}}
	for _, i := range s.Imports {
		t, err := p.parseText(i.Text)
		if err != nil {
			return nil, fmt.Errorf("reference %s: %w", i.Name, err)
		}
		if t.kind.named() {
			result.imported[t.name] = true
		}
	}
	for _, t := range p.named {
		t.external = true
	}
	p.strict = strict
	var err error
	if result.root, err = p.parseText(s.Text); err != nil {
		return nil, err
	}
	if strict {
		if err := check(result, p.records); err != nil {
			return nil, err
		}
	}
	markEmpty(p.records)
	return result, nil
}

// parsed is a schema with its references resolved.
type parsed struct {
	root     *node
	imported map[string]bool // the full names of the imports' top-level types
}

func (s *parsed) Name() string { return s.root.name }

func (s *parsed) HasField(name string) bool {
	_, found := s.root.index[name]
	return found && s.root.kind == kindRecord
}

func (s *parsed) PayloadName([]byte) (string, error) { return s.root.name, nil }

// A kind is one of the types of the specification.
type kind uint8

const (
	kindNull kind = iota
	kindBoolean
	kindInt
	kindLong
	kindFloat
	kindDouble
	kindBytes
	kindString
	kindRecord
	kindEnum
	kindFixed
	kindArray
	kindMap
	kindUnion
)

var kindNames = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string", "record", "enum", "fixed", "array", "map", "union"}

func (k kind) String() string  { return kindNames[k] }
func (k kind) primitive() bool { return k <= kindString }
func (k kind) floating() bool  { return k == kindFloat || k == kindDouble }
func (k kind) named() bool     { return k >= kindRecord && k <= kindFixed }

// A node is a type. All uses of a named type share one node, so the graph may have cycles.
type node struct {
	kind kind
	// empty is set if values are encoded in no bytes: null, a fixed of size 0, or a record of such.
	empty    bool
	items    *node    // of an array or map
	branches []*node  // of a union
	fields   []*field // of a record
	nonEmpty []*field // the fields whose types are not empty
	symbols  []string // of an enum
	size     int      // of a fixed, in bytes
	// index has the position of each field or symbol by its name, or of each branch by its label.
	index map[string]int

	external bool             // a named type that an import defines
	name     string           // the full name of a named type
	aliases  []string         // full names
	logical  string           // logicalType, else the name that Kafka Connect gave the type, or ""
	scale    int              // of the logical type decimal
	source   *jsontree.Object // the definition; nil for a union or a bare primitive
}

// label returns the name that tags the type in a union.
func (t *node) label() string {
	if t.kind.named() {
		return t.name
	}
	return t.kind.String()
}

// String describes the type in messages, such as "long" or "record shop.Order".
func (t *node) String() string {
	if t.kind.named() {
		return t.kind.String() + " " + clip(t.name)
	}
	return t.kind.String()
}

// A field is a field of a record.
type field struct {
	name         string
	typ          *node
	aliases      []string
	hasDefault   bool
	defaultValue any // a JSON value; see parseJSON
	source       *jsontree.Object
}

// markEmpty sets empty and nonEmpty of records. A record that contains itself is not empty.
func markEmpty(records []*node) {
	seen := make(map[*node]bool, len(records))
	var mark func(t *node)
	mark = func(t *node) {
		if t.kind != kindRecord || seen[t] {
			return
		}
		seen[t] = true
		for _, f := range t.fields {
			if mark(f.typ); !f.typ.empty {
				t.nonEmpty = append(t.nonEmpty, f)
			}
		}
		t.empty = len(t.nonEmpty) == 0
	}
	for _, t := range records {
		mark(t)
	}
}
