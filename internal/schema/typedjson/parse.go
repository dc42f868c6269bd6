package typedjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/valyala/fastjson"

	"ottla/internal/schema/jsontree"
	"ottla/internal/schema/typed"
)

const (
	// maxParsedValues bounds the parser's tree, in which a value takes about 100 bytes.
	maxParsedValues = typed.MaxValueBytes / 100
	// maxParserBytes is how much text a parser reads before it is dropped. Each of its nodes keeps
	// the largest array that it ever held, so payloads of varying shapes add up.
	maxParserBytes = 1 << 20
	// maxUncheckedWork bounds brackets × bytes of a text that is parsed before its syntax is known
	// to be valid. An error of fastjson quotes the rest of the text, and each level copies that.
	maxUncheckedWork = 1 << 18
)

// A parser parses untrusted JSON in bounded time and memory.
type parser struct {
	fast   fastjson.Parser
	parsed int // bytes, since fast was new
}

// Parse returns the tree of a text, which is valid until the next call. It allocates only for an
// error, and once for each megabyte.
func (p *parser) Parse(text []byte) (*fastjson.Value, error) {
	if !utf8.Valid(text) {
		return nil, errors.New("the text is not valid UTF-8")
	}
	if len(text) > maxParsedValues && jsontree.CountValues(text) > maxParsedValues {
		return nil, typed.ErrTooLarge
	}
	if p.parsed > maxParserBytes {
		*p = parser{}
	}
	p.parsed += len(text)
	brackets := bytes.Count(text, []byte("{")) + bytes.Count(text, []byte("["))
	if int64(brackets)*int64(len(text)) <= maxUncheckedWork || json.Valid(text) {
		if tree, err := p.fast.ParseBytes(text); err == nil {
			return tree, nil
		}
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage))); ok {
		return nil, fmt.Errorf("the text is not valid JSON at byte %d: %w", syntax.Offset, syntax)
	}
	return nil, fmt.Errorf("the text is nested more than %d deep", fastjson.MaxDepth)
}

// appendJSON appends a value as valid JSON. fastjson would print a string that was read with Go's
// escapes. It also accepts numbers such as NaN and 1.2.3, which become strings.
func appendJSON(b []byte, j *fastjson.Value) []byte {
	start := len(b)
	switch j.Type() {
	case fastjson.TypeString:
		return appendString(b, j.GetStringBytes())
	case fastjson.TypeObject:
		j.GetObject().Visit(func(name []byte, member *fastjson.Value) {
			b = appendJSON(append(appendString(append(b, ','), name), ':'), member)
		})
		return enclose(b, start, '{', '}')
	case fastjson.TypeArray:
		for _, item := range j.GetArray() {
			b = appendJSON(append(b, ','), item)
		}
		return enclose(b, start, '[', ']')
	}
	if b = j.MarshalTo(b); !json.Valid(b[start:]) {
		return appendString(b[:start], bytes.Clone(b[start:]))
	}
	return b
}

// enclose puts brackets around b[start:], whose items each follow a comma.
func enclose(b []byte, start int, opening, closing byte) []byte {
	if len(b) == start {
		return append(b, opening, closing)
	}
	b[start] = opening
	return append(b, closing)
}

func appendString(b, s []byte) []byte {
	b = append(b, '"')
	for _, c := range s {
		switch {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c < ' ':
			b = fmt.Appendf(b, `\u%04x`, c)
		default:
			b = append(b, c)
		}
	}
	return append(b, '"')
}
