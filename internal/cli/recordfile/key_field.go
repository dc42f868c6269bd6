package recordfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/jsonfield"
)

// KeyFromField returns a reader that takes the key of each record of r from the field
// [Options].KeyField of its value, a JSON object. A string is written as its text, and anything
// else as compact JSON. The dots of a name that the object lacks lead into nested objects.
func KeyFromField(r Reader, o Options) Reader { return &keyFromField{r, o} }

type keyFromField struct {
	Reader
	o Options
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
	name := k.o.KeyField
	found, count, isObject := jsonfield.Find(bytes.TrimSpace(value), name)
	field := jsonValue(found)
	switch {
	case !isObject || count == 1 && !json.Valid(field):
		return nil, errNoObject
	case count == 0:
		return nil, fmt.Errorf("the value has no field %q, which --key-field names", name)
	case count > 1:
		return nil, fmt.Errorf("the value has the field %q twice", name)
	case field.isNull():
		return nil, fmt.Errorf("the field %q is null, so the record has no key", name)
	case k.o.EncodesKey || field[0] != '"' && !field.isObject() && !field.isArray():
		return field, nil
	}
	key, err := field.bytes()
	if err != nil {
		return nil, fmt.Errorf("the field %q: %w", name, err)
	}
	return key, nil
}
