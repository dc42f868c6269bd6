package certs

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"ottla/internal/base/javaregexp"
)

// A rule of ssl.principal.mapping.rules makes the name of a user from a distinguished name. The
// zero rule is DEFAULT, which takes it as it is.
type rule struct {
	whole    *regexp.Regexp // has to match the whole name
	replacer *javaregexp.Replacer
	change   func(string) string // to lower or upper case; nil for neither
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
	if r.replacer, err = javaregexp.NewReplacer(pattern, with); err != nil {
		return r, "", err
	}
	if r.whole, err = javaregexp.Whole(pattern); err != nil {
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

// mapName returns the user that the first rule which fits makes of a distinguished name.
func mapName(rules []rule, name string) (string, error) {
	for _, r := range rules {
		if r.replacer == nil {
			return name, nil
		}
		if r.whole.MatchString(name) {
			return r.apply(name), nil
		}
	}
	return "", fmt.Errorf("no rule of ssl.principal.mapping.rules matches %s; DEFAULT at their end matches all others", name)
}

func (r *rule) apply(name string) string {
	name = r.replacer.Replace(name, -1)
	if r.change != nil {
		return r.change(name)
	}
	return name
}
