package certs

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// A rule of ssl.principal.mapping.rules makes the name of a user from a distinguished name. The
// zero rule is DEFAULT, which takes it as it is.
type rule struct {
	whole   *regexp.Regexp // has to match the whole name
	pattern *regexp.Regexp // each match in it is replaced
	with    []piece
	change  func(string) string // to lower or upper case; nil for neither
}

// A piece of a replacement is a text or, if that is empty, a group of the pattern.
type piece struct {
	text  string
	group int
}

// parseRules parses ssl.principal.mapping.rules: DEFAULT, or RULE:pattern/replacement/ with L or U
// behind it, with commas between. A backslash takes the meaning from the next character. Source:
// KIP-371.
func parseRules(text string) (rules []rule, err error) {
	const between = ", \t\r\n"
	for rest := strings.Trim(text, between); rest != ""; rest = strings.TrimLeft(rest, between) {
		begin, r := rest, rule{}
		if behind, ok := strings.CutPrefix(rest, "RULE:"); ok {
			r, rest, err = parseRule(behind)
		} else if rest, ok = strings.CutPrefix(rest, "DEFAULT"); !ok {
			err = errors.New("it begins neither with RULE: nor with DEFAULT")
		}
		if rest = strings.TrimLeft(rest, " \t\r\n"); err == nil && rest != "" && rest[0] != ',' {
			err = fmt.Errorf("%q follows its end", rest)
		}
		if err != nil {
			return nil, fmt.Errorf("the rule %s: %w; write DEFAULT or RULE:pattern/replacement/, followed by L or U for lower or upper case", begin, err)
		}
		rules = append(rules, r)
	}
	return rules, nil
}

// parseRule parses what stands behind RULE:, and returns what comes after it.
func parseRule(text string) (r rule, rest string, err error) {
	pattern, rest, ok := cutSlash(text)
	with, rest, both := cutSlash(rest)
	if !ok || !both {
		return r, "", errors.New("it lacks a slash: one ends the pattern, one the replacement")
	}
	if r.pattern, err = regexp.Compile(pattern); err != nil {
		return r, "", err
	}
	if r.whole, err = regexp.Compile(`^(?:` + pattern + `)$`); err != nil {
		return r, "", err
	}
	if r.with, err = parseReplacement(with, r.pattern.NumSubexp()); err != nil {
		return r, "", err
	}
	if after, ok := strings.CutPrefix(rest, "L"); ok {
		r.change, rest = strings.ToLower, after
	} else if after, ok := strings.CutPrefix(rest, "U"); ok {
		r.change, rest = strings.ToUpper, after
	}
	return r, rest, nil
}

// cutSlash cuts at the first slash without a backslash before it.
func cutSlash(text string) (before, after string, found bool) {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '/':
			return text[:i], text[i+1:], true
		}
	}
	return text, "", false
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

// mapName returns the user that the first rule which fits makes of a distinguished name.
func mapName(rules []rule, name string) (string, error) {
	for _, r := range rules {
		if r.pattern == nil {
			return name, nil
		}
		if r.whole.MatchString(name) {
			return r.apply(name), nil
		}
	}
	return "", fmt.Errorf("no rule of ssl.principal.mapping.rules matches %s; DEFAULT at their end matches all others", name)
}

func (r *rule) apply(name string) string {
	var out strings.Builder
	end := 0
	for _, match := range r.pattern.FindAllStringSubmatchIndex(name, -1) {
		out.WriteString(name[end:match[0]])
		for _, p := range r.with {
			if p.text != "" {
				out.WriteString(p.text)
			} else if from := match[2*p.group]; from >= 0 {
				out.WriteString(name[from:match[2*p.group+1]])
			}
		}
		end = match[1]
	}
	out.WriteString(name[end:])
	if r.change != nil {
		return r.change(out.String())
	}
	return out.String()
}
