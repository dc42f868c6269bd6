// Package jsontree parses the JSON of Avro and JSON schemas. Unlike encoding/json it keeps the
// order of keys, since a schema is printed again in that order.
package jsontree

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// An Object is a JSON object. A repeated key has its first position and its last value. The
// methods take nil for an empty one.
type Object struct {
	Keys     []string
	Repeated []string // the keys that the text has more than once
	members  map[string]any
}

// Members returns the values by key. The caller must not change them.
func (o *Object) Members() map[string]any {
	if o == nil {
		return nil
	}
	return o.members
}

// Text returns the value of a key, if that is a string.
func (o *Object) Text(key string) (string, bool) {
	s, ok := o.Members()[key].(string)
	return s, ok
}

// Parse returns nil, a bool, a [json.Number], a string, a []any or an *[Object]. An error is that
// of [Check].
func Parse(text []byte) (any, error) {
	if !json.Valid(text) { // which also limits the depth
		return nil, Check(text)
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return read(d)
}

// Check returns an error with the line and column at which a text stops being JSON, or nil.
func Check(text []byte) error {
	err := json.Unmarshal(text, new(json.RawMessage))
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		before := text[:max(syntax.Offset-1, 0)]
		line, column := 1+bytes.Count(before, []byte("\n")), len(before)-bytes.LastIndexByte(before, '\n')
		return fmt.Errorf("line %d, column %d: %w", line, column, err)
	}
	return err
}

func read(d *json.Decoder) (any, error) {
	token, err := d.Token()
	if _, nested := token.(json.Delim); !nested {
		return token, err
	}
	items := []any{} // of an object: keys and values in turn
	for d.More() {
		item, err := read(d)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	if _, err := d.Token(); err != nil || token == json.Delim('[') {
		return items, err
	}
	o := &Object{members: make(map[string]any, len(items)/2)}
	for pair := range slices.Chunk(items, 2) {
		key := pair[0].(string)
		if _, repeated := o.members[key]; repeated {
			o.Repeated = append(o.Repeated, key)
		} else {
			o.Keys = append(o.Keys, key)
		}
		o.members[key] = pair[1]
	}
	return o, nil
}

// CountValues returns about how many values a text has, which bounds the memory for parsing it. The
// text need not be valid JSON.
func CountValues(text []byte) (n int) {
	for i, inString := 0, false; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case inString && c == '\\':
			i++
		case !inString && (c == '{' || c == '[' || c == ','):
			n++
		}
	}
	return n
}
