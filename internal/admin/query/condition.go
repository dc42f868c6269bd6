package query

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// A condition is a subject, and optionally an operator and an operand. Several are joined by "and".
// The subject is a header's name, or a path into JSON:
//
//	buyer.city  $.buyer.city  items[0]  items[*].count  ["a.b"]    fields of the value
//	$                                                              the whole value
//	$key  $key.id                                                  the key, and a field of it
type condition struct {
	header string // the name, if the subject is a header
	ofKey  bool
	path   []step
	comparison
}

// A step leads into an object by name, or into an array by index.
type step struct {
	name  string
	index int // byName, anyElement, or from 0
}

const byName, anyElement = -2, -1

// maxSteps is the depth limit of a path.
const maxSteps = 32

const (
	jsonString = `"(?:[^"\\]|\\.)*"`
	operators  = `==|!=|<=|>=|=|<|>|\s+contains\s`
)

var (
	// subjectPattern matches all before the first operator that is not in quotes.
	subjectPattern = regexp.MustCompile(`(?s)^((?:` + jsonString + `|[^"])*?)(?:(` + operators + `)|$)`)
	// stepPattern matches name, .name, ["any name"], [0] and [*]. records.js names its columns in
	// the same way.
	stepPattern = regexp.MustCompile(`^(?:(\.?)([^.\[\]"~!*&|()]+)|\[(` + jsonString + `)\]|\[(\d{1,9}|\*)\])`)
	rootPattern = regexp.MustCompile(`^\$(key)?(?:$|[.\[])`)
	// quotedPattern matches an operand in quotes, and the conjunction after it.
	quotedPattern = regexp.MustCompile(`(?s)^(` + jsonString + `)\s*(?:$|(?i:and\s|&&)(.+)$)`)
	// conjunctionPattern matches where a bare operand ends: before a name in quotes, or a word with
	// an operator.
	conjunctionPattern = regexp.MustCompile(`(?i)(\sand\s|\sor\s|&&|\|\|)\s*(?:\[?"|(?:\[` + jsonString + `\]|[^\s"=!<>])+\s*(?:` + operators + `))`)
	// joiningPattern matches what may have been meant to join conditions.
	joiningPattern = regexp.MustCompile(`(?i)\s(?:and(?:\s|$)|or\s)|&&|\|\|`)
	// prosePattern matches the text after an "and" that is not taken for the name of a field: a
	// capitalized word, or several words.
	prosePattern    = regexp.MustCompile(`^\p{Lu}|\s`)
	operatorPattern = regexp.MustCompile(operators)
	stringPattern   = regexp.MustCompile(jsonString)
)

// parseConditions reads conditions that are joined by "and". subject reads the subject of each.
func parseConditions(text string, subject func(string) (condition, error)) (all []condition, err error) {
	for rest := text; rest != ""; {
		m := subjectPattern.FindStringSubmatch(rest)
		if m == nil {
			return nil, errors.New("a quote is not closed")
		}
		name, op := strings.TrimSpace(m[1]), strings.TrimSpace(m[2])
		if op == "" && !strings.Contains(name, `"`) && strings.ContainsAny(name, " \t") {
			return nil, errors.New("it has none of the operators =, !=, <, <=, >, >= and contains")
		}
		if joiningPattern.MatchString(stringPattern.ReplaceAllString(name, `""`)) {
			return nil, fmt.Errorf("%s may be one name or several conditions: put the name in double quotes, or else the condition without an operator last", name)
		}
		c, err := subject(name)
		if err != nil {
			return nil, err
		}
		if rest = strings.TrimSpace(rest[len(m[0]):]); op != "" {
			if c.comparison, rest, err = parseComparison(op, rest); err != nil {
				return nil, err
			}
		}
		all = append(all, c)
	}
	return all, nil
}

// parseComparison reads the operand with which text begins, and returns the conditions after it.
func parseComparison(op, text string) (c comparison, rest string, err error) {
	if m := quotedPattern.FindStringSubmatch(text); m != nil {
		var operand string
		if json.Unmarshal([]byte(m[1]), &operand) != nil {
			return c, "", fmt.Errorf("%s is not a JSON string", m[1])
		}
		return newComparison(op, operand, true), m[2], nil
	}
	if m := conjunctionPattern.FindStringSubmatchIndex(text); m != nil {
		if word := strings.ToLower(strings.TrimSpace(text[m[2]:m[3]])); word == "or" || word == "||" {
			return c, "", errors.New(`conditions are joined only by "and"`)
		}
		text, rest = strings.TrimSpace(text[:m[0]]), text[m[3]:]
	}
	switch {
	case strings.IndexAny(text, `"'=<>~`) == 0:
		return c, "", fmt.Errorf("%s is no value after %s; a value that begins so must be a JSON string, in double quotes", text, op)
	case text == "" && op != "=" && op != "==" && op != "!=":
		return c, "", fmt.Errorf("%s needs a value", op)
	case isAmbiguous(op, text):
		return c, "", fmt.Errorf(`%s may be one value or several conditions, which only "and" joins: put the value in double quotes, or else the name after "and"`, text)
	}
	return newComparison(op, text, false), rest, nil
}

// isAmbiguous reports whether a bare operand may have been meant as a shorter one and further
// conditions. Taken whole, it would then match nothing. "Tom and Jerry" is one text, but not
// "paid and coupon", "100 and Coupon" or "paid and first name=Tom".
func isAmbiguous(op, operand string) bool {
	parts := joiningPattern.Split(operand, -1)
	for i, word := range joiningPattern.FindAllString(operand, -1) {
		after := strings.TrimSpace(parts[i+1])
		isText := !strings.ContainsAny(op, "<>") && !json.Valid([]byte(parts[0]))
		if !isText || !strings.EqualFold(strings.TrimSpace(word), "and") || !prosePattern.MatchString(after) || operatorPattern.MatchString(after) {
			return true
		}
	}
	return false
}

// parseHeader reads the name of a header.
func parseHeader(name string) (c condition, err error) {
	if c.header = name; strings.ContainsAny(name, `"~!`) && json.Unmarshal([]byte(name), &c.header) != nil || c.header == "" {
		return c, fmt.Errorf("%q is not the name of a header", name)
	}
	return c, nil
}

// parsePath reads a path into the key or the value.
func parsePath(text string) (c condition, err error) {
	if text == "" {
		return c, errors.New("it names no field")
	}
	rest := text
	if m := rootPattern.FindStringSubmatch(text); m != nil {
		c.ofKey, rest = m[1] != "", text[len("$"+m[1]):]
	}
	for rest != "" {
		m, s := stepPattern.FindStringSubmatch(rest), step{index: byName}
		switch {
		case len(c.path) == maxSteps:
			return c, fmt.Errorf("it is more than %d levels deep", maxSteps)
		case m == nil, m[3] != "" && json.Unmarshal([]byte(m[3]), &s.name) != nil, m[2] != "" && m[1] == "" && len(c.path) > 0:
			return c, fmt.Errorf("it cannot be read from %q on", rest)
		case m[2] != "":
			s.name = strings.TrimSpace(m[2])
		case m[4] == "*":
			s.index = anyElement
		case m[4] != "":
			s.index, _ = strconv.Atoi(m[4]) // the pattern allows only digits that fit
		}
		c.path, rest = append(c.path, s), strings.TrimLeft(rest[len(m[0]):], " ")
	}
	return c, nil
}
