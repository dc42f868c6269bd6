package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"
)

const bufferBytes = 64 << 10

// Lines reads a stream line by line. It returns a line as soon as the line is complete, so it suits
// terminals and pipes. It reads nothing before the first call of Next.
type Lines struct {
	name    string
	in      *bufio.Reader // UTF-8, once the encoding is detected
	started bool
	isUTF16 bool
	marked  bool // a byte order mark has been seen
	afterCR bool // the last line ended with CR, so an LF that follows belongs to it
	number  int
	err     error // ends the stream; a terminal would deliver more after an EOF
}

// NewLines returns a reader of the lines of in. Errors call the input by name.
func NewLines(name string, in io.Reader) *Lines {
	return &Lines{name: name, in: bufio.NewReaderSize(in, bufferBytes)}
}

// Next returns the next line without its ending, or io.EOF. The caller owns the line, which is
// never nil. UTF-16 is converted to UTF-8, and other bytes are not checked. A byte order mark is
// dropped from the start of any line, because concatenated files have one there.
func (l *Lines) Next() ([]byte, error) {
	if !l.started {
		l.started, l.err = true, l.detectEncoding()
	}
	line := []byte{}
	for l.err == nil {
		var complete bool
		if line, complete = l.appendBuffered(line); complete {
			return l.finish(line), nil
		}
		_, l.err = l.in.Peek(1)
	}
	if l.err == io.EOF && len(bytes.TrimPrefix(line, []byte(byteOrderMark))) > 0 {
		return l.finish(line), nil
	}
	if cause, ok := errors.AsType[encodingError](l.err); ok {
		return nil, &Error{l.name, l.number + 1, string(cause)}
	}
	return nil, l.err
}

// NextText returns the next line that is not blank, without its trailing blanks, or io.EOF. A line
// that is not valid text is an [*Error].
func (l *Lines) NextText() (string, error) {
	for {
		line, err := l.Next()
		if err == nil {
			err = l.CheckText(line)
		}
		if err != nil {
			return "", err
		}
		if line = bytes.TrimRight(line, Blanks); len(line) > 0 {
			return string(line), nil
		}
	}
}

// Number returns the number of the line that was read last, counted from 1.
func (l *Lines) Number() int { return l.number }

// Errorf returns an [*Error] about the line that was read last.
func (l *Lines) Errorf(format string, args ...any) error {
	return &Error{l.name, l.number, fmt.Sprintf(format, args...)}
}

// CheckText returns an [*Error] if line, which was read last, is not UTF-8 or has a NUL.
func (l *Lines) CheckText(line []byte) error {
	if err := l.checkNoNUL(line); err != nil {
		return err
	}
	if !utf8.Valid(line) {
		return l.Errorf(notUTF8)
	}
	return nil
}

func (l *Lines) checkNoNUL(line []byte) error {
	if bytes.IndexByte(line, 0) >= 0 {
		return l.Errorf("a NUL byte is not text: the input is binary, or a part of it is UTF-16; save it as UTF-8")
	}
	return nil
}

func (l *Lines) detectEncoding() error {
	order, err := detectUTF16(l.in)
	if order != nil {
		l.isUTF16 = true
		l.in = bufio.NewReaderSize(&utf16Reader{in: l.in, order: order}, bufferBytes)
	}
	return err
}

// appendBuffered moves buffered input to line, and reports whether it reached a line ending.
func (l *Lines) appendBuffered(line []byte) (_ []byte, complete bool) {
	data, _ := l.in.Peek(l.in.Buffered()) // neither this nor Discard can fail within the buffer
	start := 0
	if len(data) > 0 {
		if l.afterCR && data[0] == '\n' {
			start = 1
		}
		l.afterCR = false
	}
	for end := start; end < len(data); end++ {
		if c := data[end]; c == '\n' || c == '\r' {
			line, l.afterCR = append(line, data[start:end]...), c == '\r'
			_, _ = l.in.Discard(end + 1)
			return line, true
		}
	}
	line = append(line, data[start:]...)
	_, _ = l.in.Discard(len(data))
	return line, false
}

func (l *Lines) finish(line []byte) []byte {
	l.number++
	for bytes.HasPrefix(line, []byte(byteOrderMark)) {
		line, l.marked = line[len(byteOrderMark):], true
	}
	return line
}
