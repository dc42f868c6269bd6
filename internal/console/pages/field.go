package pages

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// maxFieldSteps is the depth limit of a filter. Each step parses the rest of a value again, and
// holds a copy of it.
const maxFieldSteps = 32

// A FieldFilter selects JSON values by one field. The zero value selects everything.
type FieldFilter struct {
	path   []fieldStep
	equals *string // nil if the field only has to exist
}

// A fieldStep leads into an object by key, or, if key is nil, into an array.
type fieldStep struct {
	key   *string
	index int // -1 for any element
}

// fieldStepPattern matches name, .name, ["any name"], [0] and [*]. records.js names its columns in
// the same way.
var fieldStepPattern = regexp.MustCompile(`^(?:\.?([^.\[\]="]+)|\[("(?:[^"\\]|\\.)*")\]|\[(\d{1,9}|\*)\])`)

// ParseFieldFilter reads a filter such as customer.city=Berlin, items[*].count=2 or ["a.b"]=true.
// Without = the field only has to exist. An empty text is no filter.
func ParseFieldFilter(text string) (FieldFilter, error) {
	var f FieldFilter
	for rest := text; rest != ""; {
		if value, ok := strings.CutPrefix(rest, "="); ok && len(f.path) > 0 {
			f.equals = new(strings.TrimSpace(value))
			break
		}
		if len(f.path) == maxFieldSteps {
			return f, fmt.Errorf("the field filter is more than %d levels deep; search for text in the value instead", maxFieldSteps)
		}
		step, length := parseFieldStep(rest)
		if length == 0 {
			return f, fmt.Errorf(`the field filter %q cannot be read from %q on; write it like customer.city=Berlin, items[0].count=2 or ["a.b"]=true`, text, rest)
		}
		f.path, rest = append(f.path, step), strings.TrimLeft(rest[length:], " ")
	}
	return f, nil
}

// parseFieldStep reads the step with which a text begins. length is 0 if there is none.
func parseFieldStep(text string) (step fieldStep, length int) {
	m := fieldStepPattern.FindStringSubmatch(text)
	switch {
	case m == nil:
		return step, 0
	case m[1] != "":
		step.key = new(strings.TrimSpace(m[1]))
	case m[2] != "":
		if json.Unmarshal([]byte(m[2]), &step.key) != nil {
			return step, 0
		}
	case m[3] == "*":
		step.index = -1
	default:
		step.index, _ = strconv.Atoi(m[3]) // the pattern allows only digits that fit
	}
	return step, len(m[0])
}

// matches reports whether a record's value passes. A string is compared with or without its quotes.
// Any other field is compared as it is written, so a long number is not rounded.
func (f FieldFilter) matches(value []byte) bool {
	return len(f.path) == 0 || f.matchesAt(f.path, value)
}

func (f FieldFilter) matchesAt(path []fieldStep, value json.RawMessage) bool {
	if len(path) == 0 {
		var text string
		return f.equals == nil || string(value) == *f.equals ||
			bytes.HasPrefix(value, []byte(`"`)) && json.Unmarshal(value, &text) == nil && text == *f.equals
	}
	step, matchesRest := path[0], func(v json.RawMessage) bool { return v != nil && f.matchesAt(path[1:], v) }
	if step.key != nil {
		var object map[string]json.RawMessage
		return json.Unmarshal(value, &object) == nil && matchesRest(object[*step.key])
	}
	var array []json.RawMessage
	if json.Unmarshal(value, &array) != nil {
		return false
	}
	if step.index < 0 {
		return slices.ContainsFunc(array, matchesRest)
	}
	return step.index < len(array) && matchesRest(array[step.index])
}
