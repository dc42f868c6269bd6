package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// propertyBlanks are the characters that java.util.Properties takes for white space.
const propertyBlanks = " \t\f"

// A Property is one setting of a properties file.
type Property struct {
	Key, Value string
	Line       int // where the setting begins, counted from 1

	// AsUTF8 is empty unless the value is ambiguous: the file has no byte order mark, and the bytes
	// of the value are UTF-8 beyond ASCII. Value is then what Java reads (mÃ¼nchen), and AsUTF8 is
	// what an editor shows (münchen).
	AsUTF8 string
}

// ReadProperties returns the settings of a properties file, as [ParseProperties] does.
func ReadProperties(path string) ([]Property, error) {
	data, err := readBytes(path)
	if err != nil {
		return nil, err
	}
	return ParseProperties(path, data)
}

// ParseProperties returns all settings of a text in the syntax of java.util.Properties, in their
// order; a key may occur more than once. Text that is not UTF-16 and has no byte order mark is ISO
// 8859-1, as in Java. Trailing blanks are dropped unless they are escaped. A key with an invisible
// character is an [*Error], because the setting would be ignored. No error repeats a value.
func ParseProperties(name string, data []byte) ([]Property, error) {
	lines := NewLines(name, bytes.NewReader(data))
	var all []Property
	for {
		text, first, err := nextSetting(lines)
		if err == io.EOF {
			return all, nil
		}
		if err != nil {
			return nil, err
		}
		p, err := decodeSetting(text, lines.marked || lines.isUTF16)
		if err != nil {
			return nil, &Error{name, first, err.Error()}
		}
		p.Line = first
		all = append(all, p)
	}
}

// nextSetting returns the next setting with its continuation lines joined, and its first line's
// number. It skips comments and empty lines.
func nextSetting(lines *Lines) (text string, first int, err error) {
	var joined []byte
	for {
		line, err := lines.Next()
		if err == io.EOF && len(joined) > 0 {
			return string(joined), first, nil
		}
		if err == nil {
			err = lines.checkNoNUL(line)
		}
		if err != nil {
			return "", 0, err
		}
		line = bytes.TrimLeft(line, propertyBlanks)
		if len(joined) == 0 {
			if first = lines.Number(); len(line) == 0 || line[0] == '#' || line[0] == '!' {
				continue
			}
		}
		trimmed := bytes.TrimRight(line, propertyBlanks)
		if backslashes := len(trimmed) - len(bytes.TrimRight(trimmed, `\`)); backslashes%2 == 0 {
			return string(append(joined, line...)), first, nil
		}
		if len(trimmed) < len(line) && !nextLineIsIndented(lines) {
			return string(append(joined, line...)), first, nil // an escaped blank ends the value
		}
		joined = append(joined, trimmed[:len(trimmed)-1]...)
	}
}

// nextLineIsIndented tells a continuation line with blanks after its backslash from a value that
// ends with an escaped blank. Java takes both for the latter, and loses the rest of the former.
func nextLineIsIndented(lines *Lines) bool {
	next, _ := lines.in.Peek(2) // the input is in memory; at its end there is no next line
	if lines.afterCR {
		next = bytes.TrimPrefix(next, []byte("\n"))
	}
	return len(next) > 0 && (next[0] == ' ' || next[0] == '\t')
}

// decodeSetting parses a setting. isUnicode says that the file has declared its encoding.
func decodeSetting(text string, isUnicode bool) (Property, error) {
	valid := utf8.ValidString(text)
	if isUnicode && !valid {
		return Property{}, errors.New(notUTF8)
	}
	if isUnicode {
		return parseSetting(text)
	}
	var shown Property
	if valid {
		var err error
		if shown, err = parseSetting(text); err != nil {
			return Property{}, err
		}
	}
	key, value, err := splitSetting(fromLatin1(text))
	if err == nil && !valid {
		err = checkKey(key)
	}
	p := Property{Key: key, Value: value}
	if shown.Value != value {
		p.AsUTF8 = shown.Value
	}
	return p, err
}

func parseSetting(text string) (Property, error) {
	key, value, err := splitSetting(text)
	if err == nil {
		err = checkKey(key)
	}
	return Property{Key: key, Value: value}, err
}

// checkKey refuses the traces that web pages and changes of encoding leave in a key.
func checkKey(key string) error {
	for i, r := range key {
		if r > unicode.MaxASCII && i == 0 || !unicode.IsPrint(r) {
			return fmt.Errorf("the key has the character %U; retype the line, and save the file as UTF-8", r)
		}
	}
	return nil
}

// splitSetting returns the key and the value of a setting, with their escapes replaced.
func splitSetting(text string) (key, value string, err error) {
	end := 0
	for ; end < len(text) && strings.IndexByte("=:"+propertyBlanks, text[end]) < 0; end++ {
		if text[end] == '\\' && end+1 < len(text) {
			end++
		}
	}
	rest := strings.TrimLeft(text[end:], propertyBlanks)
	if rest != "" && (rest[0] == '=' || rest[0] == ':') {
		rest = strings.TrimLeft(rest[1:], propertyBlanks)
	}
	if key, err = unescape(text[:end]); err != nil {
		return "", "", err
	}
	value, err = unescape(rest)
	return key, value, err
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
