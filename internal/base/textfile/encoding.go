package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// byteOrderMark is U+FEFF in UTF-8.
const byteOrderMark = "\xef\xbb\xbf"

const notUTF8 = "the text is not valid UTF-8; save it as UTF-8"

// An encodingError is the cause of an Error whose line the decoder does not know.
type encodingError string

func (e encodingError) Error() string { return string(e) }

const (
	errUTF16 encodingError = "the text begins as UTF-16, but is not valid UTF-16; save it as UTF-8"
	errUTF32 encodingError = "the text is UTF-32; save it as UTF-8"
)

// detectUTF16 returns the byte order of a stream in UTF-16, or nil for any other stream. Without a
// byte order mark, UTF-16 is recognized by two ASCII characters at the start. It consumes nothing,
// and does not wait for input beyond a complete first line.
func detectUTF16(in *bufio.Reader) (binary.ByteOrder, error) {
	head, err := in.Peek(1)
	if err == nil && (in.Buffered() > 1 || head[0] != '\n' && head[0] != '\r') {
		head, err = in.Peek(2)
	}
	if len(head) == 2 && (head[0] == 0 || head[1] == 0 || head[0] >= 0xfe) {
		head, err = in.Peek(4)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	begins := func(s string) bool { return bytes.HasPrefix(head, []byte(s)) }
	switch {
	case len(head) == 0:
		return nil, io.EOF
	case begins("\xff\xfe\x00\x00"), begins("\x00\x00\xfe\xff"):
		return nil, errUTF32
	case begins("\xff\xfe"), len(head) == 4 && isASCIIText(head[0]) && head[1] == 0 && isASCIIText(head[2]) && head[3] == 0:
		return binary.LittleEndian, nil
	case begins("\xfe\xff"), len(head) == 4 && head[0] == 0 && isASCIIText(head[1]) && head[2] == 0 && isASCIIText(head[3]):
		return binary.BigEndian, nil
	}
	return nil, nil
}

func isASCIIText(c byte) bool { return c >= ' ' && c <= '~' || c == '\t' || c == '\r' || c == '\n' }

// A utf16Reader converts UTF-16 to UTF-8. It fails on an unpaired surrogate or half a code unit.
// The decoder of golang.org/x/text would replace those, which can make different keys equal.
type utf16Reader struct {
	in    *bufio.Reader
	order binary.ByteOrder
	out   bytes.Buffer // converted, and not yet read
	err   error        // returned once out is empty
}

func (u *utf16Reader) Read(p []byte) (int, error) {
	for u.err == nil && (u.out.Len() == 0 || u.out.Len() < len(p) && u.in.Buffered() >= 4) {
		u.err = u.convertRune()
	}
	if u.out.Len() == 0 {
		return 0, u.err
	}
	return u.out.Read(p)
}

func (u *utf16Reader) convertRune() error {
	r, err := u.readUnit()
	if err != nil {
		return err
	}
	if utf16.IsSurrogate(r) {
		low, err := u.readUnit()
		if err != nil && err != io.EOF {
			return err
		}
		if r = utf16.DecodeRune(r, low); r == utf8.RuneError {
			return errUTF16
		}
	}
	u.out.WriteRune(r)
	return nil
}

func (u *utf16Reader) readUnit() (rune, error) {
	b, err := u.in.Peek(2)
	if len(b) == 1 && err == io.EOF {
		return 0, errUTF16
	}
	if err != nil {
		return 0, err
	}
	unit := u.order.Uint16(b)
	_, err = u.in.Discard(2)
	return rune(unit), err
}

// checkUTF8 returns an *Error for the first line of text that is not UTF-8.
func checkUTF8(name, text string) error {
	number := 0
	for line := range strings.Lines(text) {
		if number++; !utf8.ValidString(line) {
			return &Error{name, number, notUTF8}
		}
	}
	return nil
}

// fromLatin1 converts ISO 8859-1 to UTF-8.
func fromLatin1(s string) string {
	runes := make([]rune, len(s))
	for i := range len(s) {
		runes[i] = rune(s[i])
	}
	return string(runes)
}
