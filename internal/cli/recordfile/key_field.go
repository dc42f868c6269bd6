package recordfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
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
	field, count, isObject := findField(bytes.TrimSpace(value), name)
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

// findField returns a field of an object by its name or path, and how often the object has it. It
// checks only that the object's strings and brackets close where it ends, since the value is
// written unchanged. A parser would take about as long as all the rest of a produce.
func findField(object []byte, name string) (field jsonValue, count int, isObject bool) {
	if !jsonValue(object).isObject() {
		return nil, 0, false
	}
	type match struct {
		value jsonValue
		count int
	}
	var own, outer match
	var current *match // of the field that is being passed, if its name matches
	outerName, rest, isPath := strings.Cut(name, ".")
	depth, begin, atName := 0, 0, true
	for i := 1; i < len(object); i++ {
		switch c := object[i]; {
		case c == '"':
			end := closingQuote(object, i)
			if end < 0 {
				return nil, 0, false
			}
			if atName && isText(object[i:end+1], name) {
				current, begin = &own, end+1
			} else if atName && isPath && isText(object[i:end+1], outerName) {
				current, begin = &outer, end+1
			}
			i, atName = end, false
		case c == '{' || c == '[':
			depth++
		case depth > 0:
			if c == '}' || c == ']' {
				depth--
			}
		case c == ',' || c == '}':
			if current != nil {
				*current = match{bytes.TrimSpace(bytes.TrimPrefix(bytes.TrimSpace(object[begin:i]), []byte(":"))), current.count + 1}
			}
			if atName, current = true, nil; c == ',' {
				continue
			}
			if own.count == 0 && outer.count > 0 {
				own.value, own.count, _ = findField(outer.value, rest)
				own.count *= outer.count
			}
			return own.value, own.count, i == len(object)-1
		}
	}
	return nil, 0, false
}

// closingQuote returns the index of the quote that ends the JSON string at index open, or -1.
func closingQuote(text []byte, open int) int {
	for i := open + 1; ; i++ {
		n := bytes.IndexByte(text[i:], '"')
		if n < 0 {
			return -1
		}
		i += n
		backslashes := 0
		for text[i-1-backslashes] == '\\' {
			backslashes++
		}
		if backslashes%2 == 0 {
			return i
		}
	}
}

// isText reports whether a JSON string has a text.
func isText(quoted jsonValue, text string) bool {
	if len(quoted)-2 < len(text) || len(text) > 0 && quoted[1] != text[0] && quoted[1] != '\\' {
		return false
	}
	decoded, err := quoted.bytes()
	return err == nil && string(decoded) == text
}
