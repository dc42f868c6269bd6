// Package textfile reads the files and streams that people supply, in the forms in which editors,
// shells and spreadsheets save them.
//
// All readers accept UTF-8 with or without a byte order mark, UTF-16 in both byte orders, and LF,
// CRLF or CR as the line ending. Input that is ambiguous or invalid gives an [*Error], which names
// the file, the line and the cause. Read [Lines] first: the other readers are built on it.
package textfile

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"

	"ottla/internal/base/humanize"
)

// MaxFileBytes is the size limit of a file that is read into memory whole.
const MaxFileBytes = 16 << 20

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

func readBytes(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, MaxFileBytes+1))
	if len(data) > MaxFileBytes {
		return nil, fmt.Errorf("%s is larger than %s", path, humanize.ExactBytes(MaxFileBytes))
	}
	return data, err
}

// Decode returns data without byte order marks and trailing blanks, with LF after every line. Empty
// lines stay, so that line numbers hold. Bytes that are not UTF-8 stay too, because JAAS and PEM
// files may have them in comments. A NUL is an [*Error], in which name stands for the input.
func Decode(name string, data []byte) (string, error) {
	lines := NewLines(name, bytes.NewReader(data))
	var text strings.Builder
	for {
		line, err := lines.Next()
		if err == io.EOF {
			return text.String(), nil
		}
		if err == nil {
			err = lines.checkNoNUL(line)
		}
		if err != nil {
			return "", err
		}
		text.Write(bytes.TrimRight(line, Blanks))
		text.WriteByte('\n')
	}
}

// ReadValue returns the one value that a file holds, such as a password, a token or a PEM text. It
// is the result of [ReadFile] without the empty lines at its start and the line endings at its end.
// The value must be valid text.
func ReadValue(path string) (string, error) {
	text, err := ReadFile(path)
	if err != nil {
		return "", err
	}
	if err := checkUTF8(path, text); err != nil {
		return "", err
	}
	return strings.Trim(text, "\n"), nil
}
