// Package jsonfield takes a field out of a JSON object, for the key of a record. The command line
// and HTTP share it, so that a value gets the same key and partition by both.
package jsonfield

import (
	"bytes"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"
)

// Find returns a field of an object by its name or path, and how often the object has it. It
// checks only that the object's strings and brackets close where it ends, since the value is
// written unchanged. A parser would take about as long as all the rest of a produce.
func Find(object []byte, name string) (field []byte, count int, isObject bool) {
	if len(object) == 0 || object[0] != '{' {
		return nil, 0, false
	}
	type match struct {
		value []byte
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
				own.value, own.count, _ = Find(outer.value, rest)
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
func isText(quoted []byte, text string) bool {
	if len(quoted)-2 < len(text) || len(text) > 0 && quoted[1] != text[0] && quoted[1] != '\\' {
		return false
	}
	decoded, err := Text(quoted)
	return err == nil && string(decoded) == text
}

// Text takes valid JSON without white space around it. It returns nil for null, the text of a
// string, and the compact JSON of any other value.
func Text(v []byte) ([]byte, error) {
	switch {
	case len(v) == 0 || v[0] == 'n':
		return nil, nil
	case v[0] != '"':
		var compact bytes.Buffer
		err := json.Compact(&compact, v)
		return compact.Bytes(), err
	case bytes.IndexByte(v, '\\') < 0:
		return v[1 : len(v)-1], nil
	}
	var text string
	err := json.Unmarshal(v, &text)
	if strings.Contains(text, "\ufffd") && hasLoneSurrogate(v) {
		return nil, errors.New(`a \u escape is half of a surrogate pair, which is not text`)
	}
	return []byte(text), err
}

// stringEscape matches an escape of a JSON string. Its group is half of a surrogate pair, alone.
var stringEscape = regexp.MustCompile(`(?i)\\ud[89ab]..\\ud[c-f]|(\\ud[89a-f])|\\.`)

// hasLoneSurrogate reports whether json.Unmarshal replaces an escape of a string by U+FFFD.
func hasLoneSurrogate(v []byte) bool {
	return slices.ContainsFunc(stringEscape.FindAllSubmatch(v, -1), func(match [][]byte) bool { return match[1] != nil })
}
