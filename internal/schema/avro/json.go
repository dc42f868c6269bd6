package avro

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"unicode/utf8"

	"ottla/internal/schema"
	"ottla/internal/schema/jsontree"
)

// parseJSON is [jsontree.Parse] for a text that must be UTF-8.
func parseJSON(text []byte) (any, error) {
	if !utf8.Valid(text) {
		return nil, errors.New("the text is not valid UTF-8")
	}
	v, err := jsontree.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("the text is not JSON: %w", err)
	}
	return v, nil
}

// escapes matches an escaped backslash or surrogate pair, or else half of a pair as its group.
var escapes = regexp.MustCompile(`\\(?i:\\|ud[89ab]..\\ud[c-f]..|(ud[89a-f]..))`)

// parseValue is parseJSON for a key or value. It refuses half of a surrogate pair, which would
// become U+FFFD. An error is a *[schema.MismatchError].
func parseValue(text []byte) (any, error) {
	v, err := parseJSON(text)
	if err != nil {
		return nil, &schema.MismatchError{Reason: err.Error()}
	}
	for _, match := range escapes.FindAllSubmatch(text, -1) {
		if match[1] != nil {
			return nil, mismatchf("%s is half of a surrogate pair", match[0]).err()
		}
	}
	return v, nil
}

// scan returns the text of a schema with spaces in place of its comments, which Java's parser
// allows. It enforces [schema.MaxNesting].
func scan(text string) ([]byte, error) {
	b, depth := []byte(text), 0
	for i := 0; i < len(b); i++ {
		switch b[i] {
		case '"':
			for i++; i < len(b) && b[i] != '"'; i++ {
				if b[i] == '\\' {
					i++
				}
			}
		case '{', '[':
			if depth++; depth > schema.MaxNesting {
				return nil, fmt.Errorf("%w: its brackets are nested more than %d deep", schema.ErrTooLarge, schema.MaxNesting)
			}
		case '}', ']':
			depth--
		case '/':
			n := commentLength(b[i:])
			if n == 0 {
				return b[:i+1], nil // parseJSON reports the slash
			}
			for j := i; j < i+n; j++ {
				if b[j] != '\n' {
					b[j] = ' '
				}
			}
		}
	}
	return b, nil
}

// commentLength returns the length of the comment that b starts with, or 0.
func commentLength(b []byte) int {
	if bytes.HasPrefix(b, []byte("//")) {
		if end := bytes.IndexAny(b, "\r\n"); end >= 0 {
			return end
		}
		return len(b)
	}
	if bytes.HasPrefix(b, []byte("/*")) {
		if end := bytes.Index(b[2:], []byte("*/")); end >= 0 {
			return end + 4
		}
	}
	return 0
}

// describe names a JSON value in a message.
func describe(v any) string {
	switch v := v.(type) {
	case nil:
		return "null"
	case string:
		return fmt.Sprintf("%q", clip(v))
	case json.Number:
		return clip(string(v))
	case []any:
		return "an array"
	case *jsontree.Object:
		return "an object"
	}
	return fmt.Sprint(v)
}
