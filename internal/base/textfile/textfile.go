// Package textfile reads the files and streams that people supply, in the forms in which editors,
// shells and spreadsheets save them.
//
// Text is UTF-8, or UTF-16 if its byte order mark says so. LF, CRLF and CR each end a line. Input
// that is ambiguous or invalid gives an [*Error], which names the file, the line and the cause.
// Read [Lines] first: the other readers are built on it.
package textfile

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
)

// maxFileBytes is the size limit of a file that is read into memory whole.
const maxFileBytes = 16 << 20

// Blanks are the characters that are ignored at the end of a line.
const Blanks = " \t"

// An Error reports input that is invalid or ambiguous.
type Error struct {
	Name  string // the path of the file, or a name such as stdin
	Line  int    // counted from 1
	Cause string
}

func (e *Error) Error() string { return fmt.Sprintf("%s: line %d: %s", e.Name, e.Line, e.Cause) }

// ReadFile returns the text of a file, as [Decode] does. The file may be a pipe.
func ReadFile(path string) (string, error) {
	data, err := readBytes(path)
	if err != nil {
		return "", err
	}
	return Decode(path, data)
}

// Decode returns data without byte order marks and trailing blanks, with LF after every line. Empty
// lines stay, so that line numbers hold. Bytes that are not UTF-8 stay too, because JAAS and PEM
// files may have them in comments. A NUL is an [*Error], in which name stands for the input.
func Decode(name string, data []byte) (string, error) {
	return joinLines(NewLines(name, bytes.NewReader(data)).nextWithoutNUL)
}

// ReadText returns the text of a stream as [Decode] does, but refuses bytes that are not UTF-8.
func ReadText(name string, in io.Reader) (string, error) {
	data, err := readAll(name, in)
	if err != nil {
		return "", err
	}
	return joinLines(NewLines(name, bytes.NewReader(data)).nextValid)
}

// ReadValue returns the one value that a file holds, such as a password, a token or a PEM text. It
// is the result of [ReadText] without the empty lines at its start and the line endings at its end.
func ReadValue(path string) (string, error) {
	text, err := readTextFile(path)
	return strings.Trim(text, "\n"), err
}

func readTextFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return ReadText(path, f)
}

func readBytes(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readAll(path, f)
}

func readAll(name string, in io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(in, maxFileBytes+1))
	if len(data) > maxFileBytes {
		return nil, fmt.Errorf("%s is larger than %d MiB", name, maxFileBytes>>20)
	}
	return data, err
}

func joinLines(next func() ([]byte, error)) (string, error) {
	var text strings.Builder
	line, err := next()
	for ; err == nil; line, err = next() {
		text.Write(append(bytes.TrimRight(line, Blanks), '\n'))
	}
	if err != io.EOF {
		return "", err
	}
	return text.String(), nil
}
