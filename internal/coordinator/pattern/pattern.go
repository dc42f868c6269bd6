// Package pattern compiles the regular expressions of clients. A coordinator matches them while
// others wait, so it takes none that could keep it busy for long.
package pattern

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
)

// stepsPerUnicodeClass bounds the classes such as \pL, which is three bytes of text, and kilobytes
// once it is parsed. The default of ottla.regex.max.steps allows 64.
const stepsPerUnicodeClass = 156

// Compile returns an expression that matches whole strings. The syntax is RE2's, as in Apache's
// coordinators. A repetition counts as often as it may repeat: RE2's own limit lets some kilobytes
// of them grow to millions of steps.
//
// maxSteps is ottla.regex.max.steps. With 10,000 steps, a topic name of the greatest length takes
// some ten milliseconds. A list of three hundred topic names has as many.
func Compile(expression string, maxSteps int) (*regexp.Regexp, error) {
	if n := strings.Count(expression, `\p`) + strings.Count(expression, `\P`); n > maxSteps/stepsPerUnicodeClass {
		return nil, fmt.Errorf("it has %d Unicode classes, more than %d; use fewer, or raise ottla.regex.max.steps", n, maxSteps/stepsPerUnicodeClass)
	}
	parsed, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return nil, err
	}
	if n := steps(parsed); n > maxSteps {
		return nil, fmt.Errorf("it has %d steps, more than %d (a{1,50} counts as 50); shorten it, or raise ottla.regex.max.steps", n, maxSteps)
	}
	return regexp.Compile(`^(?:` + expression + `)$`)
}

// steps returns about how many instructions re is compiled to.
func steps(re *syntax.Regexp) int {
	n := 1
	if re.Op == syntax.OpLiteral {
		n = len(re.Rune)
	}
	for _, sub := range re.Sub {
		n += steps(sub)
	}
	if re.Op == syntax.OpRepeat {
		n *= max(re.Min, re.Max, 1)
	}
	return n
}
