package textfile

import (
	"bytes"
	"encoding/json"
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
	decoder *json.Decoder
	inArray bool
	first   int // the line on which the last value began
}

// NewJSONLines returns a reader of the values in a stream. Errors call the input by name.
func NewJSONLines(name string, in io.Reader) *JSONLines {
	lines := NewLines(name, in)
	return &JSONLines{lines: lines, decoder: json.NewDecoder(&textReader{lines: lines})}
}

// Next returns the next value, or io.EOF. The caller owns the value, which is valid JSON in UTF-8.
func (j *JSONLines) Next() (json.RawMessage, error) {
	if err := j.skipBrackets(); err != nil {
		return nil, j.explain(err)
	}
	var value json.RawMessage
	if err := j.decoder.Decode(&value); err != nil {
		return nil, j.explain(err)
	}
	j.first = j.lines.number - bytes.Count(value, []byte("\n"))
	return value, nil
}

// Errorf returns an [*Error] about the value that was read last.
func (j *JSONLines) Errorf(format string, args ...any) error {
	return &Error{j.lines.name, j.first, fmt.Sprintf(format, args...)}
}

// skipBrackets advances to the next value, past the brackets of top-level arrays.
func (j *JSONLines) skipBrackets() error {
	for {
		more := j.decoder.More() // stops before the next character that is not white space
		j.first = j.lines.number
		var next [1]byte
		_, _ = j.decoder.Buffered().Read(next[:]) // in memory; next stays 0 at the end of the input
		if more && (j.inArray || next[0] != '[') {
			return nil
		}
		if _, err := j.decoder.Token(); err != nil {
			return err
		}
		j.inArray = more
	}
}

func (j *JSONLines) explain(err error) error {
	_, isSyntax := errors.AsType[*json.SyntaxError](err)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF), err == io.EOF && j.inArray:
		return j.Errorf("invalid JSON: the input ends before the value is complete")
	case isSyntax && j.first < j.lines.number:
		return j.lines.Errorf("invalid JSON: %s, in the value that begins on line %d", err, j.first)
	case isSyntax:
		return j.lines.Errorf("invalid JSON: %s", err)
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
