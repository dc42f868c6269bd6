package textfile

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const (
	byteOrderMark = "\ufeff"
	bufferBytes   = 64 << 10

	causeNotUTF8 = "the text is not valid UTF-8; save it as UTF-8"
	causeNUL     = "a NUL byte is not text: the input is binary, UTF-32, or UTF-16 without a byte order mark; save it as UTF-8"
)

// Lines reads a stream line by line. It returns a line as soon as the line is complete, so it suits
// terminals and pipes. It reads nothing before the first call of Next.
type Lines struct {
	name    string
	in      *bufio.Reader
	scanner *bufio.Scanner // nil until the stream has a byte
	err     error          // of start; it is kept, since a terminal would deliver more after an EOF
	first   byte           // of the stream
	afterCR bool           // the last line ended with CR, so an LF that follows belongs to it
	number  int
}

// NewLines returns a reader of the lines of in. Errors call the input by name.
func NewLines(name string, in io.Reader) *Lines {
	return &Lines{name: name, in: bufio.NewReader(in)}
}

// start waits for the first byte, and sets up the decoder.
func (l *Lines) start() error {
	head, err := l.in.Peek(1)
	if err != nil {
		return err
	}
	var text io.Reader = l.in
	// The decoder waits for three bytes, which would delay a first line such as "1\n". It changes
	// nothing unless there is a mark, and every mark begins with 0xef, 0xfe or 0xff.
	if l.first = head[0]; l.first >= 0xef {
		text = transform.NewReader(l.in, unicode.BOMOverride(transform.Nop))
	}
	l.scanner = bufio.NewScanner(text)
	l.scanner.Buffer(make([]byte, bufferBytes), math.MaxInt)
	l.scanner.Split(l.split)
	return nil
}

// split is a [bufio.SplitFunc] for lines that end with LF, CRLF or CR. It drops a last line that a
// read error has interrupted.
func (l *Lines) split(data []byte, atEOF bool) (advance int, line []byte, _ error) {
	line = data
	if l.afterCR {
		line = bytes.TrimPrefix(data, []byte("\n"))
	}
	toLF, _, _ := bytes.Cut(line, []byte("\n")) // two searches for a byte are faster than IndexAny
	if text, _, _ := bytes.Cut(toLF, []byte("\r")); len(text) < len(line) {
		end := len(text)
		l.afterCR = line[end] == '\r'
		return len(data) - len(line) + end + 1, line[:end], nil
	}
	if atEOF && len(line) > 0 && l.scanner.Err() == nil {
		return len(data), line, nil
	}
	return 0, nil, nil
}

// Next returns the next line without its ending, or io.EOF. The caller owns the line, which is
// never nil. UTF-16 is converted to UTF-8, and other bytes are not checked. A byte order mark is
// dropped from the start of any line, because concatenated files have one there.
func (l *Lines) Next() ([]byte, error) {
	if l.scanner == nil && l.err == nil {
		l.err = l.start()
	}
	if l.err != nil {
		return nil, l.err
	}
	if !l.scanner.Scan() {
		return nil, cmp.Or(l.scanner.Err(), io.EOF)
	}
	l.number++
	line := bytes.TrimPrefix(l.scanner.Bytes(), []byte(byteOrderMark))
	// The decoder replaces invalid UTF-16 by U+FFFD, which could make different keys equal.
	if isUTF16 := l.first >= 0xfe; isUTF16 && bytes.Contains(line, []byte("\ufffd")) {
		return nil, l.Errorf("the text begins as UTF-16, but is not valid UTF-16 or has U+FFFD; save it as UTF-8")
	}
	return bytes.Clone(line), nil
}

// nextValid is like Next, but a line that has a NUL or is not UTF-8 is an [*Error].
func (l *Lines) nextValid() ([]byte, error) {
	line, err := l.nextWithoutNUL()
	if !utf8.Valid(line) {
		return nil, l.Errorf(causeNotUTF8)
	}
	return line, err
}

func (l *Lines) nextWithoutNUL() ([]byte, error) {
	line, err := l.Next()
	if bytes.IndexByte(line, 0) >= 0 {
		return nil, l.Errorf(causeNUL)
	}
	return line, err
}

// NextText returns the next line that is not blank, without its trailing blanks, or io.EOF. A line
// that is not valid text is an [*Error].
func (l *Lines) NextText() (string, error) {
	for {
		line, err := l.nextValid()
		if line = bytes.TrimRight(line, Blanks); len(line) > 0 || err != nil {
			return string(line), err
		}
	}
}

// Errorf returns an [*Error] about the line that was read last.
func (l *Lines) Errorf(format string, args ...any) error {
	return &Error{l.name, l.number, fmt.Sprintf(format, args...)}
}
