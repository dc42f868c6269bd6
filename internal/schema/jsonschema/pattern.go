package jsonschema

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"strings"

	lib "github.com/santhosh-tekuri/jsonschema/v6"

	"ottla/internal/schema"
)

const (
	maxPatternBytes = 32 << 10 // of one pattern
	maxPatternSize  = 500_000  // of all patterns of a schema, in the unit of programSize
)

// A pattern is a regular expression of a schema. Go's engine matches in linear time, and therefore
// lacks some features of Java and ECMAScript: lookarounds, backreferences, possessive quantifiers,
// more than 1,000 repetitions. A pattern that needs one is unchecked.
type pattern struct {
	source       string
	re           *regexp.Regexp // nil if the pattern is unchecked
	instructions int            // a match visits each at most once for each byte
}

func (p *pattern) String() string            { return p.source }
func (p *pattern) MatchString(s string) bool { return p.unchecked() || p.re.MatchString(s) }
func (p *pattern) unchecked() bool           { return p.re == nil }

// cost returns the steps for the worst case of a match.
func (p *pattern) cost(textBytes int) int { return product(textBytes, p.instructions, 128) }

// A patternSet compiles the patterns of one schema, each once.
type patternSet struct {
	compiled map[string]*pattern
	size     int
}

func (s *patternSet) compile(source string) (lib.Regexp, error) {
	if p := s.compiled[source]; p != nil {
		return p, nil
	}
	translated := translate(source)
	if s.size += parseCost(translated); len(source) > maxPatternBytes || s.size > maxPatternSize {
		s.size = maxPatternSize + 1
		return nil, schema.ErrTooLarge
	}
	p := &pattern{source: source}
	tree, err := syntax.Parse(translated, syntax.Perl)
	if malformed(err) {
		return nil, err
	}
	if err == nil {
		var ranges int
		p.instructions, ranges = programSize(tree)
		if s.size += p.instructions + ranges/8; s.size > maxPatternSize {
			return nil, schema.ErrTooLarge
		}
		if p.re, err = regexp.Compile(translated); err != nil {
			return nil, err
		}
	}
	s.compiled[source] = p
	return p, nil
}

var (
	ignoresCase = regexp.MustCompile(`\(\?[msU-]*i`)
	wideRange   = regexp.MustCompile(`-(?:\\x\{|[^[:ascii:]])`)
)

// parseCost estimates the work of Go's parser that the size of its result does not show, in the
// unit of programSize. The parser copies and sorts a table for each Unicode class. To ignore case
// it visits each character of a range, which takes milliseconds for a wide one.
func parseCost(source string) int {
	const class, foldedRange = 100, 5_000
	cost := class * (strings.Count(source, `\p`) + strings.Count(source, `\P`))
	if ignoresCase.MatchString(source) {
		cost += foldedRange * len(wideRange.FindAllStringIndex(source, maxPatternSize/foldedRange+1))
	}
	return cost
}

// malformed reports whether an error of Go's parser is an error in the other dialects too.
func malformed(err error) bool {
	var e *syntax.Error
	if !errors.As(err, &e) {
		return false
	}
	switch e.Code {
	case syntax.ErrMissingBracket, syntax.ErrMissingParen, syntax.ErrUnexpectedParen,
		syntax.ErrTrailingBackslash, syntax.ErrMissingRepeatArgument:
		return true
	}
	return false
}

// escape matches one escape sequence. A surrogate is left as it is, so its pattern is unchecked.
var escape = regexp.MustCompile(`\\u(?:[0-9a-ce-fA-CE-F][[:xdigit:]]{3}|[dD][0-7][[:xdigit:]]{2})|\\.`)

// translate respells \u00e9 as Go's \x{00e9}.
func translate(source string) string {
	return escape.ReplaceAllStringFunc(source, func(s string) string {
		if hex, ok := strings.CutPrefix(s, `\u`); ok && hex != "" {
			return `\x{` + hex + `}`
		}
		return s
	})
}

// programSize estimates the instructions of a compiled expression, and the bounds of its classes.
func programSize(re *syntax.Regexp) (instructions, ranges int) {
	instructions = 1
	if re.Op == syntax.OpLiteral {
		instructions = len(re.Rune)
	} else {
		ranges = len(re.Rune)
	}
	for _, sub := range re.Sub {
		i, r := programSize(sub)
		instructions, ranges = instructions+i, ranges+r
	}
	if re.Op == syntax.OpRepeat {
		instructions *= max(re.Min, re.Max, 1)
	}
	return instructions, ranges
}
