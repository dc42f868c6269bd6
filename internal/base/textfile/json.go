package textfile

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"strings"
)

// ReadJSON decodes the one JSON value of a file into v, as json.Unmarshal does. Invalid text,
// invalid JSON and a value of the wrong type are an [*Error].
func ReadJSON(path string, v any) error {
	text, err := readTextFile(path)
	if err != nil {
		return err
	}
	lineAt := func(offset int64) int { return 1 + strings.Count(text[:max(offset-1, 0)], "\n") }
	err = json.Unmarshal([]byte(text), v)
	if e, ok := errors.AsType[*json.SyntaxError](err); ok {
		return &Error{path, lineAt(e.Offset), "invalid JSON: " + e.Error()}
	}
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return &Error{path, lineAt(e.Offset), strings.TrimSpace(e.Field + " cannot be a JSON " + e.Value)}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// JSONLines reads a stream of JSON values. A value may span lines, as jq and rpk print it. An
// array at the top level stands for its elements.
type JSONLines struct {
	lines   *Lines
	decoder *jsontext.Decoder
	first   int // the line on which the last value began
}

// NewJSONLines returns a reader of the values in a stream. Errors call the input by name.
func NewJSONLines(name string, in io.Reader) *JSONLines {
	lines := NewLines(name, in)
	// A value is passed on as it is written, with repeated names and halves of surrogate pairs.
	decoder := jsontext.NewDecoder(&textReader{lines: lines}, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	return &JSONLines{lines: lines, decoder: decoder}
}

// Next returns the next value, or io.EOF. The caller owns the value, which is valid JSON in UTF-8.
func (j *JSONLines) Next() (json.RawMessage, error) {
	if err := j.skipBrackets(); err != nil {
		return nil, j.explain(err)
	}
	value, err := j.decoder.ReadValue()
	if err != nil {
		return nil, j.explain(err)
	}
	j.first = j.lines.number - bytes.Count(value, []byte("\n"))
	return value.Clone(), nil
}

// Errorf returns an [*Error] about the value that was read last.
func (j *JSONLines) Errorf(format string, args ...any) error {
	return &Error{j.lines.name, j.first, fmt.Sprintf(format, args...)}
}

// skipBrackets advances to the next value, past the brackets of top-level arrays.
func (j *JSONLines) skipBrackets() error {
	for {
		kind := j.decoder.PeekKind() // 0 at the end of the input, and after an error
		j.first = j.lines.number
		if opens := kind == '[' && j.decoder.StackDepth() == 0; !opens && kind != ']' {
			return nil
		}
		if _, err := j.decoder.ReadToken(); err != nil {
			return err
		}
	}
}

func (j *JSONLines) explain(err error) error {
	if ofText, ok := errors.AsType[*Error](err); ok {
		return ofText
	}
	syntax, isSyntax := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return j.Errorf("invalid JSON: the input ends before the value is complete")
	case isSyntax && j.first < j.lines.number:
		return j.lines.Errorf("invalid JSON: %s, in the value that begins on line %d", syntax.Err, j.first)
	case isSyntax:
		return j.lines.Errorf("invalid JSON: %s", syntax.Err)
	}
	return err
}

// A textReader is the io.Reader of valid text with LF endings. One Read never crosses a line, so
// the line number follows the position of the consumer.
type textReader struct {
	lines *Lines
	rest  []byte
	err   error
}

func (r *textReader) Read(p []byte) (int, error) {
	if len(r.rest) == 0 && r.err == nil {
		r.rest, r.err = r.lines.nextValid()
		r.rest = append(r.rest, '\n')
	}
	if r.err != nil {
		return 0, r.err
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
