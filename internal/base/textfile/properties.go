package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// propertyBlanks are the characters that java.util.Properties takes for white space.
const propertyBlanks = " \t\f"

// A Charset is the encoding of a properties file that has no byte order mark.
type Charset int

// The encodings that Kafka uses for properties.
const (
	Latin1 Charset = iota // ISO 8859-1, in which Java's Properties.load reads a stream
	UTF8
)

// A Property is one setting of a properties file.
type Property struct {
	Key, Value     string
	Line, LastLine int // where the setting begins and ends, counted from 1

	// LooksLikeUTF8 says that the setting was read as ISO 8859-1, although its bytes are UTF-8
	// beyond ASCII. The value is then mÃ¼nchen where an editor shows münchen.
	LooksLikeUTF8 bool
}

// ReadProperties returns the settings of a properties file, as [ParseProperties] does.
func ReadProperties(path string, charset Charset) ([]Property, error) {
	data, err := readBytes(path)
	if err != nil {
		return nil, err
	}
	return ParseProperties(path, data, charset)
}

// ParseProperties returns all settings of a text in the syntax of java.util.Properties, in their
// order; a key may occur more than once. Trailing blanks are dropped unless they are escaped. A key
// with an invisible character is an [*Error], because the setting would be ignored. No error
// repeats a value.
func ParseProperties(name string, data []byte, charset Charset) ([]Property, error) {
	f, err := parsePropertiesFile(name, data, charset)
	return f.settings, err
}

type propertiesFile struct {
	lines    []string
	charset  Charset // of the lines
	settings []Property
}

func parsePropertiesFile(name string, data []byte, charset Charset) (f propertiesFile, _ error) {
	lines := NewLines(name, bytes.NewReader(data))
	line, err := lines.nextWithoutNUL()
	for ; err == nil; line, err = lines.nextWithoutNUL() {
		f.lines = append(f.lines, string(line))
	}
	if err != io.EOF {
		return f, err
	}
	if f.charset = charset; lines.first >= 0xef { // a byte order mark, since no key may begin so
		f.charset = UTF8
	}
	for i := 0; i < len(f.lines); i++ {
		if text := strings.TrimLeft(f.lines[i], propertyBlanks); text == "" || text[0] == '#' || text[0] == '!' {
			continue
		}
		text, count := joinContinued(f.lines[i:])
		p, err := parseSetting(text, f.charset)
		if err != nil {
			return propertiesFile{}, &Error{name, i + 1, err.Error()}
		}
		p.Line, p.LastLine = i+1, i+count
		f.settings, i = append(f.settings, p), i+count-1
	}
	return f, nil
}

// joinContinued returns the first line joined with those that continue it, and their number.
func joinContinued(lines []string) (text string, count int) {
	var joined strings.Builder
	for i, line := range lines {
		line = strings.TrimLeft(line, propertyBlanks)
		trimmed := strings.TrimRight(line, propertyBlanks)
		endsWithEscape := (len(trimmed)-len(strings.TrimRight(trimmed, `\`)))%2 == 1
		// Java takes a blank after the backslash for an escaped one that ends the value, and so
		// loses the lines that were meant to continue it. An indented next line shows that intent.
		nextIsIndented := i+1 < len(lines) && strings.IndexAny(lines[i+1], Blanks) == 0
		if !endsWithEscape || trimmed != line && !nextIsIndented {
			return joined.String() + line, i + 1
		}
		joined.WriteString(trimmed[:len(trimmed)-1])
	}
	return joined.String(), len(lines)
}

// settingSyntax matches a key, and the separator before its value.
var settingSyntax = regexp.MustCompile(`^((?:\\.|[^=: \t\f])*)[ \t\f]*[=:]?[ \t\f]*`)

func parseSetting(text string, charset Charset) (p Property, err error) {
	if charset == Latin1 {
		raw := text
		text, _ = charmap.ISO8859_1.NewDecoder().String(raw) // every byte is a character
		p.LooksLikeUTF8 = text != raw && utf8.ValidString(raw)
	}
	if !utf8.ValidString(text) {
		return p, errors.New(causeNotUTF8)
	}
	key := settingSyntax.FindStringSubmatch(text)
	if p.Key, err = unescape(key[1]); err != nil {
		return p, err
	}
	for i, r := range p.Key { // web pages and changes of encoding leave such traces
		if r > unicode.MaxASCII && i == 0 || !unicode.IsPrint(r) {
			return p, fmt.Errorf("the key has the character %U; retype the line, and save the file as UTF-8", r)
		}
	}
	p.Value, err = unescape(text[len(key[0]):])
	return p, err
}

// unescape replaces the escapes of a key or a value, and drops unescaped trailing blanks.
func unescape(text string) (string, error) {
	var units []uint16 // \u escapes are UTF-16, so two of them may be one character
	keep := 0
	for runes := []rune(text); len(runes) > 0; runes = runes[1:] {
		r := runes[0]
		escaped := r == '\\' && len(runes) > 1
		if escaped {
			runes = runes[1:]
			r = runes[0]
		}
		switch control := strings.IndexRune("tnrf", r); {
		case escaped && r == 'u':
			unit, err := strconv.ParseUint(string(runes[1:min(5, len(runes))]), 16, 16)
			if err != nil || len(runes) < 5 {
				return "", errors.New(`\u needs four hexadecimal digits; in a path, write / or \\ for a backslash`)
			}
			units, runes = append(units, uint16(unit)), runes[4:]
		case escaped && control >= 0:
			units = append(units, uint16("\t\n\r\f"[control]))
		default:
			units = utf16.AppendRune(units, r)
		}
		if escaped || !strings.ContainsRune(propertyBlanks, r) {
			keep = len(units)
		}
	}
	return string(utf16.Decode(units[:keep])), nil
}
