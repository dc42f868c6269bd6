package query

import (
	"fmt"

	"ottla/internal/record"
	"ottla/internal/schema"
)

// A filter has the conditions of a query. It is used by one goroutine.
type filter struct {
	keys, texts     []comparison
	fields, headers []condition
}

func newFilter(q *Query) (*filter, error) {
	f := new(filter)
	for _, key := range q.Keys {
		f.keys = append(f.keys, newComparison("=", key, true))
	}
	for _, text := range q.Texts {
		c := newComparison("contains", text, true)
		if !q.IgnoreCase {
			c.text, c.folds = []byte(text), false
		}
		f.texts = append(f.texts, c)
	}
	for _, text := range q.Fields {
		parsed, err := parseConditions(text, parsePath)
		if err != nil {
			return nil, fmt.Errorf(`the field filter %q: %w; write it like customer.city=Berlin, items[0].count>2 or ["a b"]=true`, text, err)
		}
		f.fields = append(f.fields, parsed...)
	}
	for _, text := range q.Headers {
		parsed, err := parseConditions(text, parseHeader)
		if err != nil {
			return nil, fmt.Errorf(`the header filter %q: %w; write it like trace=7, retries>2 or "a b"=c`, text, err)
		}
		f.headers = append(f.headers, parsed...)
	}
	return f, nil
}

// parts is a set of what conditions look at.
type parts uint8

const (
	keyText parts = 1 << iota
	keyFields
	valueText
	valueFields

	wholeKey, wholeValue = keyText | keyFields, valueText | valueFields
)

// encodedParts returns the parts of a record that seem to name a schema.
func encodedParts(r *record.Record) (encoded parts) {
	if beginsWithID(r.Key) {
		encoded |= wholeKey
	}
	if beginsWithID(r.Value) {
		encoded |= wholeValue
	}
	for _, h := range r.Headers {
		switch {
		case string(h.Key) == schema.KeyHeader && r.Key != nil:
			encoded |= wholeKey
		case string(h.Key) == schema.ValueHeader && r.Value != nil:
			encoded |= wholeValue
		}
	}
	return encoded
}

func beginsWithID(b []byte) (ok bool) {
	if len(b) > 0 && b[0] == 0 { // spares text the call
		_, _, ok = schema.SplitNumber(b)
	}
	return ok
}

// admits reports whether all conditions hold, except those that look at unknown parts.
func (f *filter) admits(r *record.Record, unknown parts) bool {
	if len(f.keys) > 0 && unknown&keyText == 0 && !f.hasKey(r.Key) {
		return false
	}
	for i := range f.headers {
		if !f.headers[i].holdsForHeaders(r.Headers) {
			return false
		}
	}
	for i := range f.fields {
		if !f.fields[i].admits(r, unknown) {
			return false
		}
	}
	for i := range f.texts {
		if unknown&(keyText|valueText) == 0 && !f.texts[i].isInRecord(r) {
			return false
		}
	}
	return true
}

func (f *filter) hasKey(key []byte) bool {
	for i := range f.keys {
		if key != nil && f.keys[i].holds(key) {
			return true
		}
	}
	return false
}

// admits reports whether a condition on the key or the value holds, or looks at an unknown part.
func (c *condition) admits(r *record.Record, unknown parts) bool {
	b, text, fields := r.Value, valueText, valueFields
	if c.ofKey {
		b, text, fields = r.Key, keyText, keyFields
	}
	if len(c.path) == 0 {
		return unknown&text != 0 || b != nil && c.holds(b)
	}
	return unknown&fields != 0 || c.holdsInJSON(b)
}

func (c *condition) holdsForHeaders(headers []record.RecordHeader) bool {
	for _, h := range headers {
		if string(h.Key) == c.header && c.holds(h.Value) {
			return true
		}
	}
	return false
}

func (c *comparison) isInRecord(r *record.Record) bool {
	for _, h := range r.Headers {
		if c.isIn(h.Key) || c.isIn(h.Value) {
			return true
		}
	}
	return c.isIn(r.Value) || c.isIn(r.Key)
}
