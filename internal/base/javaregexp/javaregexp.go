// Package javaregexp matches and replaces as Java's Matcher does, for the rules in Kafka's settings
// that turn names into users. Patterns have the syntax of package regexp.
package javaregexp

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// Whole compiles a pattern that has to match a whole text, as with Matcher.matches.
func Whole(pattern string) (*regexp.Regexp, error) { return regexp.Compile(`^(?:` + pattern + `)$`) }

// A Replacer replaces the matches of a pattern. It is immutable.
type Replacer struct {
	pattern *regexp.Regexp
	with    []piece
}

// A piece of a replacement is a text or, if that is empty, a group of the pattern.
type piece struct {
	text  string
	group int
}

// NewReplacer compiles a pattern and its replacement.
func NewReplacer(pattern, replacement string) (*Replacer, error) {
	compiled, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}
	with, err := parseReplacement(replacement, compiled.NumSubexp())
	if err != nil {
		return nil, err
	}
	return &Replacer{compiled, with}, nil
}

// parseReplacement parses a text with $1 for a group of the pattern. A group that is not there
// stands for itself, unless there is none at all.
func parseReplacement(text string, groups int) (out []piece, err error) {
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && i+1 < len(text):
			i++
			out = append(out, piece{text: text[i : i+1]})
		case c != '$':
			out = append(out, piece{text: text[i : i+1]})
		case i+1 == len(text) || !isDigit(text[i+1]):
			return nil, errors.New(`a dollar sign must be followed by the number of a group; write \$ for the sign itself`)
		case int(text[i+1]-'0') <= groups:
			i++
			n := int(text[i] - '0')
			for i+1 < len(text) && isDigit(text[i+1]) && 10*n+int(text[i+1]-'0') <= groups {
				i++
				n = 10*n + int(text[i]-'0')
			}
			out = append(out, piece{group: n})
		case groups == 0:
			return nil, fmt.Errorf("the pattern has no group for $%c: put parentheses around what is meant", text[i+1])
		default:
			out = append(out, piece{text: "$"})
		}
	}
	return out, nil
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// Replace returns text with the first n matches replaced, or all if n is negative. Unlike Java,
// it takes no empty match that directly follows another match.
func (r *Replacer) Replace(text string, n int) string {
	var out strings.Builder
	end := 0
	for _, match := range r.pattern.FindAllStringSubmatchIndex(text, n) {
		out.WriteString(text[end:match[0]])
		for _, p := range r.with {
			if p.text != "" {
				out.WriteString(p.text)
			} else if from := match[2*p.group]; from >= 0 {
				out.WriteString(text[from:match[2*p.group+1]])
			}
		}
		end = match[1]
	}
	out.WriteString(text[end:])
	return out.String()
}
