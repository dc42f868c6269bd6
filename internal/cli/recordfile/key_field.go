package recordfile

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/valyala/fastjson"
)

// KeyFromField returns a reader that takes the key of each record of r from the field
// [Options].KeyField of its value, a JSON object. A string is written as its text, and anything
// else as compact JSON. The dots of a name that the object lacks lead into nested objects.
func KeyFromField(r Reader, o Options) Reader { return &keyFromField{Reader: r, o: o} }

type keyFromField struct {
	Reader
	o      Options
	parser fastjson.Parser // encoding/json would take longer than all the rest of a produce
}

func (k *keyFromField) ReadRecord() (*kgo.Record, error) {
	r, err := k.Reader.ReadRecord()
	if err != nil {
		return nil, err
	}
	if r.Key, err = k.keyOf(r.Value); err != nil {
		return nil, k.Errorf("%s", err)
	}
	return r, nil
}

var errNoObject = errors.New("the value is not a JSON object, which --key-field needs; write one object a line, as jq -c does, or read a table with -i csv --as-json")

func (k *keyFromField) keyOf(value []byte) ([]byte, error) {
	object, err := k.parser.ParseBytes(value)
	if err != nil || object.Type() != fastjson.TypeObject {
		return nil, errNoObject
	}
	field, count := findField(object, k.o.KeyField)
	switch {
	case count == 0:
		return nil, fmt.Errorf("the value has no field %q, which --key-field names", k.o.KeyField)
	case count > 1:
		return nil, fmt.Errorf("the value has the field %q twice", k.o.KeyField)
	}
	text := jsonValue(field.MarshalTo(make([]byte, 0, 24))) // as it was written, unless Type was called
	if text.isNull() {
		return nil, fmt.Errorf("the field %q is null, so the record has no key", k.o.KeyField)
	}
	if k.o.EncodesKey || text[0] != '"' {
		return text, nil
	}
	key, err := text.bytes()
	if err != nil {
		return nil, fmt.Errorf("the field %q: %w", k.o.KeyField, err)
	}
	return key, nil
}

// findField returns a field of an object by its name or path, and how often the object has it.
func findField(object *fastjson.Value, name string) (field *fastjson.Value, count int) {
	if field, count = ownField(object, name); count > 0 {
		return field, count
	}
	outer, rest, isPath := strings.Cut(name, ".")
	if !isPath {
		return nil, 0
	}
	if field, count = ownField(object, outer); count != 1 {
		return field, count
	}
	return findField(field, rest)
}

func ownField(object *fastjson.Value, name string) (field *fastjson.Value, count int) {
	object.GetObject().Visit(func(key []byte, v *fastjson.Value) {
		if string(key) == name {
			field, count = v, count+1
		}
	})
	return field, count
}
