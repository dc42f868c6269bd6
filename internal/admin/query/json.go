package query

import "bytes"

// This file follows a path through JSON text. It skips what lies beside the path without parsing
// it, so it needs no memory, and nesting has no limit. It stops at malformed text, but does not
// look for it.

// holdsInJSON reports whether the condition holds for a field of a JSON text.
func (c *condition) holdsInJSON(b []byte) bool {
	// A string that equals the operand is written like it, or has an escape.
	if c.op == "=" && !bytes.Contains(b, c.text) && bytes.IndexByte(b, '\\') < 0 && c.binary == nil {
		return false
	}
	b = bytes.TrimPrefix(b, []byte("\ufeff"))
	return c.holdsAt(c.path, b[skipSpace(b, 0):])
}

// holdsAt follows a path into the value with which b begins.
func (c *condition) holdsAt(path []step, b []byte) bool {
	if len(path) == 0 {
		end := skipValue(b, 0)
		return end > 0 && c.holdsForJSON(b[:end])
	}
	s, opening := path[0], byte('[')
	if s.index == byName {
		opening = '{'
	}
	if len(b) == 0 || b[0] != opening {
		return false
	}
	for i, n := 0, 0; ; n++ { // b[i] is the opening bracket or a comma
		i = skipSpace(b, i+1)
		wanted := s.index == n || s.index == anyElement
		if s.index == byName {
			if i == len(b) || b[i] != '"' {
				return false
			}
			end := skipString(b, i)
			colon := skipSpace(b, end)
			if colon == len(b) || b[colon] != ':' {
				return false
			}
			wanted, i = c.isName(b[i+1:end-1], s.name), skipSpace(b, colon+1)
		}
		if wanted && c.holdsAt(path[1:], b[i:]) {
			return true
		}
		if i = skipSpace(b, skipValue(b, i)); i == len(b) || b[i] != ',' || wanted && s.index != anyElement {
			return false
		}
	}
}

// isName reports whether the content of a JSON string is name.
func (c *condition) isName(written []byte, name string) bool {
	if len(written) < len(name) || len(name) > 0 && written[0] != name[0] && written[0] != '\\' {
		return false
	}
	if bytes.IndexByte(written, '\\') >= 0 {
		c.unescaped[0] = appendUnescaped(c.unescaped[0][:0], written)
		written = c.unescaped[0]
	}
	return string(written) == name
}

func skipSpace(b []byte, i int) int {
	for i < len(b) && b[i] <= ' ' && (b[i] == ' ' || b[i] == '\n' || b[i] == '\t' || b[i] == '\r') {
		i++
	}
	return i
}

// skipString returns the index after the string that begins at i, or len(b) if it does not end.
func skipString(b []byte, i int) int {
	for i++; i < len(b); i++ {
		switch b[i] {
		case '"':
			return i + 1
		case '\\':
			i++
		}
	}
	return len(b)
}

// skipValue returns the index after the value that begins at i.
func skipValue(b []byte, i int) int {
	for depth := 0; i < len(b); {
		switch b[i] {
		case '"':
			if i = skipString(b, i); depth == 0 {
				return i
			}
			continue
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth <= 0 {
				return i + 1 + depth // a number or a word ends before the bracket
			}
		case ',', ' ', '\n', '\t', '\r':
			if depth == 0 {
				return i
			}
		}
		i++
	}
	return i
}
