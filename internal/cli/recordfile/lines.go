package recordfile

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/textfile"
)

// The parts of a format.
const field, literal, lineFeed = `%[a-z](?:\{(?:hex|base64|base64raw|ascii)\})?`, `%%|[^%{}\\\n]|\\[tr]`, `(?:\\n|\n)`

var (
	// oneLine matches the formats of records that take one line each. In others, a value may have
	// line feeds, because its size stands before it or its form tells where it ends.
	oneLine = regexp.MustCompile(`^(?:` + field + `|` + literal + `)+` + lineFeed + `$`)
	// valueLast matches those among them whose value is the rest of the line. Its group is what
	// comes before.
	valueLast = regexp.MustCompile(`^((?:(?:` + field + `|` + literal + `)*(?:` + literal + `))?)%v` + lineFeed + `$`)
)

// NewLines returns a reader of text with one record a line, which loses only its line ending and a
// byte order mark. format is that of kgo.NewRecordReader, or empty if the line is the value. A
// format that is not one line, or that has a CR of its own, is read as by [NewRaw].
func NewLines(in io.Reader, format string, o Options) (Reader, error) {
	if format != "" && (!oneLine.MatchString(format) || strings.Contains(format, `\r`) || strings.Contains(format, "\r")) {
		return NewRaw(in, format, o)
	}
	parser, err := newLineParser(format)
	return &textLines{lines: textfile.NewLines(o.Name, in), parser: parser, skipsEmpty: o.EncodesValue && !o.Tombstone || o.KeyField != ""}, err
}

// NewRaw returns a reader that changes no byte. Without a format, each LF ends a value.
func NewRaw(in io.Reader, format string, o Options) (Reader, error) {
	buffered := bufio.NewReaderSize(in, 64<<10)
	if format != "" && !oneLine.MatchString(format) {
		reader, err := kgo.NewRecordReader(buffered, format)
		return &formatted{name: o.Name, format: format, reader: reader}, err
	}
	parser, err := newLineParser(format)
	return &rawLines{name: o.Name, in: buffered, parser: parser}, err
}

// formatted reads records that need not be lines.
type formatted struct {
	name   string
	format string
	reader *kgo.RecordReader
	number int // of the last record
}

func (f *formatted) ReadRecord() (*kgo.Record, error) {
	f.number++
	return readFormatted(f.reader, f.format)
}

// valueVerb matches the formats that read a value.
var valueVerb = regexp.MustCompile(`^(%[^v]|[^%])*%v`)

// readFormatted reads a record. franz-go returns an empty value as null, which would delete its key
// from a compacted topic. Only --tombstone asks for that.
func readFormatted(reader *kgo.RecordReader, format string) (*kgo.Record, error) {
	r, err := reader.ReadRecord()
	if err == nil && r.Value == nil && valueVerb.MatchString(format) {
		r.Value = []byte{}
	}
	return r, err
}

func (f *formatted) Errorf(format string, args ...any) error {
	return fmt.Errorf("%s: record %d: %s", f.name, f.number, fmt.Sprintf(format, args...))
}

type textLines struct {
	lines      *textfile.Lines
	parser     lineParser
	skipsEmpty bool // the lines are JSON, so a blank one is no record
}

func (t *textLines) ReadRecord() (*kgo.Record, error) {
	for {
		line, err := t.lines.Next()
		if err != nil {
			return nil, err
		}
		if bytes.IndexByte(line, 0) >= 0 {
			return nil, t.lines.Errorf("a NUL byte is not text; -i raw writes bytes unchanged")
		}
		if t.skipsEmpty && len(bytes.TrimLeft(line, textfile.Blanks)) == 0 {
			continue
		}
		if r, ok := t.parser.parse(line); ok {
			return r, nil
		}
		if len(line) > 0 { // an empty line has none of the format's fields, so it is no record
			return nil, t.lines.Errorf("%s", t.parser.mismatch())
		}
	}
}

func (t *textLines) Errorf(format string, args ...any) error { return t.lines.Errorf(format, args...) }

type rawLines struct {
	name   string
	in     *bufio.Reader
	parser lineParser
	number int // of the last line
}

func (l *rawLines) ReadRecord() (*kgo.Record, error) {
	line, err := l.in.ReadBytes('\n')
	if err != nil && (err != io.EOF || len(line) == 0) {
		return nil, err
	}
	l.number++
	r, ok := l.parser.parse(bytes.TrimSuffix(line, []byte("\n")))
	if !ok {
		return nil, l.Errorf("%s", l.parser.mismatch())
	}
	return r, nil
}

func (l *rawLines) Errorf(format string, args ...any) error {
	return &textfile.Error{Name: l.name, Line: l.number, Cause: fmt.Sprintf(format, args...)}
}

// A lineParser makes a record of one line. franz-go looks for the end of a field byte by byte,
// which takes five times as long as all else that a producer does. So it is not given a value that
// ends the line.
type lineParser struct {
	format    string
	valueLast bool
	reader    *kgo.RecordReader // nil if the line is the value
	line      *bytes.Reader
	buffer    *bufio.Reader // of line; reader would otherwise allocate one each time
}

func newLineParser(format string) (p lineParser, err error) {
	p = lineParser{format: format, valueLast: format == "", line: new(bytes.Reader), buffer: bufio.NewReader(nil)}
	if before := valueLast.FindStringSubmatch(format); before != nil {
		p.valueLast, format = true, before[1]
	}
	if format != "" {
		p.reader, err = kgo.NewRecordReader(p.buffer, format)
	}
	return p, err
}

// parse takes a line without its ending, and reports whether it fits the format.
func (p lineParser) parse(line []byte) (*kgo.Record, bool) {
	if p.reader == nil {
		return &kgo.Record{Value: line}, true
	}
	p.line.Reset(append(line, '\n'))
	p.buffer.Reset(p.line)
	p.reader.SetReader(p.buffer)
	if !p.valueLast {
		r, err := readFormatted(p.reader, p.format)
		return r, err == nil
	}
	r, err := p.reader.ReadRecord()
	rest := p.line.Len() + p.buffer.Buffered() - len("\n")
	if err != nil || rest < 0 { // the line has ended before the value
		return nil, false
	}
	r.Value = line[len(line)-rest:]
	return r, true
}

func (p lineParser) mismatch() string {
	return "the line does not match -f '" + strings.ReplaceAll(p.format, "\n", `\n`) + "'"
}
