package recordfile

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"

	"ottla/internal/base/jsonfield"
)

// A jsonValue is valid JSON without white space around it, or nil for a missing field. Unlike
// json.Unmarshal, its methods neither drop a repeated field nor replace a character.
type jsonValue []byte

func (v jsonValue) isNull() bool   { return len(v) == 0 || v[0] == 'n' }
func (v jsonValue) isObject() bool { return len(v) > 0 && v[0] == '{' }
func (v jsonValue) isArray() bool  { return len(v) > 0 && v[0] == '[' }

// parts returns the elements of an array, or the names and values of an object in turn.
func (v jsonValue) parts() (parts []jsonValue) {
	depth, start, inString := 0, 1, false
	for i := 1; i < len(v); i++ {
		switch c := v[i]; {
		case inString && c == '\\':
			i++
		case c == '"':
			inString = !inString
		case inString:
		case depth == 0 && (c == ',' || c == ':' || c == '}' || c == ']'):
			if part := bytes.TrimSpace(v[start:i]); len(part) > 0 {
				parts = append(parts, part)
			}
			start = i + 1
		case c == '{' || c == '[':
			depth++
		case c == '}' || c == ']':
			depth--
		}
	}
	return parts
}

// fields returns the fields of an object by the names that known gives them. known has the
// spellings in lower case. An unknown or repeated field is an error.
func (v jsonValue) fields(known map[string]string) (map[string]jsonValue, error) {
	parts := v.parts()
	fields := make(map[string]jsonValue, len(parts)/2)
	for i := 0; i < len(parts); i += 2 {
		spelling, err := parts[i].bytes()
		if err != nil {
			return nil, err
		}
		name, ok := known[strings.ToLower(string(spelling))]
		if !ok {
			return nil, &unknownFieldError{string(spelling)}
		}
		if fields[name] != nil {
			return nil, fmt.Errorf("the field %s is given twice", name)
		}
		fields[name] = parts[i+1]
	}
	return fields, nil
}

type unknownFieldError struct{ name string }

func (e *unknownFieldError) Error() string { return fmt.Sprintf("the field %.40q is unknown", e.name) }

func (v jsonValue) bytes() ([]byte, error) { return jsonfield.Text(v) }

// textOrBase64 returns the bytes of the field name, or of the field name_base64.
func textOrBase64(fields map[string]jsonValue, name string) ([]byte, error) {
	plain, encoded := fields[name], fields[name+"_base64"]
	if encoded.isNull() {
		b, err := plain.bytes()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		return b, nil
	}
	if !plain.isNull() {
		return nil, fmt.Errorf("%s and %[1]s_base64 are both set; remove one", name)
	}
	text, err := encoded.bytes()
	if err == nil {
		text, err = base64.StdEncoding.AppendDecode([]byte{}, text)
	}
	if err != nil || encoded[0] != '"' {
		return nil, fmt.Errorf("%s_base64 is not a string in base64", name)
	}
	return text, nil
}
