package textfile

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf16"
)

// FormatProperty returns the line of a setting without its ending, in ASCII.
func FormatProperty(key, value string) string { return escape(key, "=: ") + "=" + escape(value, "") }

// escape is the reverse of unescape. It also escapes the characters of special.
func escape(text, special string) string {
	var escaped strings.Builder
	units := utf16.Encode([]rune(text))
	for i, unit := range units {
		isOuterBlank := unit == ' ' && (i == 0 || i == len(units)-1)
		switch {
		case unit == '\\':
			escaped.WriteString(`\\`)
		case unit < ' ' || unit > '~' || isOuterBlank || strings.ContainsRune(special, rune(unit)):
			fmt.Fprintf(&escaped, `\u%04x`, unit)
		default:
			escaped.WriteByte(byte(unit))
		}
	}
	return escaped.String()
}

// EditProperties returns the text of a properties file in which the keys have these values, or nil
// if they have them already. A new key is added at the end, and all other lines stay.
func EditProperties(path string, values map[string]string) ([]byte, error) {
	data, err := readBytes(path)
	if err != nil {
		return nil, err
	}
	f, err := parsePropertiesFile(path, data, Latin1)
	if err != nil {
		return nil, err
	}
	lines, added := slices.Clone(f.lines), maps.Clone(values)
	for _, p := range slices.Backward(f.settings) { // the last setting of a key counts
		if value, ok := added[p.Key]; ok && value != p.Value {
			lines = slices.Replace(lines, p.Line-1, p.LastLine, FormatProperty(p.Key, value))
		}
		delete(added, p.Key)
	}
	for _, key := range slices.Sorted(maps.Keys(added)) {
		lines = append(lines, "", FormatProperty(key, added[key])) // the empty line ends a continuation
	}
	if slices.Equal(lines, f.lines) {
		return nil, nil
	}
	if f.charset == UTF8 {
		lines[0] = byteOrderMark + lines[0]
	}
	return []byte(strings.Join(lines, "\n") + "\n"), nil
}
