package query

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// appendUnescaped appends b with JSON's escapes resolved. A backslash that begins none stays.
func appendUnescaped(dst, b []byte) []byte {
	for {
		i := bytes.IndexByte(b, '\\')
		if i < 0 || i == len(b)-1 {
			return append(dst, b...)
		}
		dst, b = append(dst, b[:i]...), b[i:]
		if r, ok := codeUnit(b); ok {
			b = b[len(`\u0000`):]
			if low, _ := codeUnit(b); utf16.DecodeRune(r, low) != utf8.RuneError {
				r, b = utf16.DecodeRune(r, low), b[len(`\u0000`):]
			}
			dst = utf8.AppendRune(dst, r)
		} else if j := strings.IndexByte(`"\/bfnrt`, b[1]); j >= 0 {
			dst, b = append(dst, "\"\\/\b\f\n\r\t"[j]), b[2:]
		} else {
			dst, b = append(dst, '\\'), b[1:]
		}
	}
}

// codeUnit reads the escape \uXXXX with which b begins.
func codeUnit(b []byte) (r rune, ok bool) {
	if len(b) < len(`\u0000`) || b[0] != '\\' || b[1] != 'u' {
		return 0, false
	}
	var unit [2]byte
	if _, err := hex.Decode(unit[:], b[2:6]); err != nil {
		return 0, false
	}
	return rune(binary.BigEndian.Uint16(unit[:])), true
}

// appendLower appends b in lower case. Bytes that are not UTF-8 stay.
func appendLower(dst, b []byte) []byte {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for len(b) > 0 {
		for len(b) >= 8 { // eight ASCII characters at a time
			x := binary.LittleEndian.Uint64(b)
			if x&highBits != 0 {
				break
			}
			upper := (x + (0x80-'A')*ones) &^ (x + (0x7f-'Z')*ones) & highBits
			dst, b = binary.LittleEndian.AppendUint64(dst, x|upper>>2), b[8:]
		}
		r, size := utf8.DecodeRune(b)
		if r == utf8.RuneError {
			dst = append(dst, b[:size]...)
		} else {
			dst = utf8.AppendRune(dst, unicode.ToLower(r))
		}
		b = b[size:]
	}
	return dst
}
