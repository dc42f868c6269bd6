package jsonschema

import (
	"bytes"
	"encoding/json"
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/valyala/fastjson"
)

const (
	// maxMatchedValues bounds a matcher's memory: a growing parser takes about 500 bytes a value.
	maxMatchedValues = 16 << 10
	// maxMatcherBytes is how much a matcher parses before it is dropped. The parser never shrinks
	// a buffer, and has one for each position at which it has met an array or an object.
	maxMatcherBytes = 1 << 20
)

var matchers = sync.Pool{New: func() any { return new(matcher) }}

// A matcher is the fast path of validation. It applies nodes to a payload by the rules of
// [validator.accepts], and for ordinary payloads allocates nothing. Only its acceptance is final:
// the library decides and explains every refusal. So a matcher may give up wherever it is unsure.
type matcher struct {
	parser      fastjson.Parser
	parsedBytes int
	steps       int // left; negative once it has given up, which makes all results meaningless

	// members is a stack, with those of each object that is being matched.
	members []objectMember
	// evaluated is a stack of the indexes of the members or items that subschemas have evaluated.
	// It is filled only while tracking, which is below unevaluatedProperties or unevaluatedItems.
	evaluated []int
	tracking  bool

	// Scratch space, which no method keeps across a call of match.
	text   []byte
	hashes []uint64
	number fraction
}

// provesValid reports whether the fast path finds a payload valid. The payload is UTF-8, and its
// extent is within the limits.
func provesValid(n *node, payload []byte, e extent, steps int) bool {
	if e.values > maxMatchedValues || !parsesAlike(payload, e) {
		return false
	}
	m := matchers.Get().(*matcher)
	m.steps = steps
	value, err := m.parser.ParseBytes(payload)
	valid := err == nil && m.matchChild(n, value) && m.steps >= 0
	if m.parsedBytes += len(payload); m.parsedBytes < maxMatcherBytes {
		matchers.Put(m)
	}
	return valid
}

// parsesAlike reports whether a text is JSON whose strings fastjson reads as encoding/json does.
// The parser of fastjson is lax. Its Validate is quick, but misses a control character before an
// escape, and copies its error, which may quote the whole text, at each level of nesting.
func parsesAlike(text []byte, e extent) bool {
	const maxErrorBytes = 64 << 10
	if bytes.IndexByte(text, '\\') < 0 && len(text) <= maxErrorBytes/(1+e.depth) {
		return fastjson.ValidateBytes(text) == nil
	}
	return json.Valid(text) && !hasLoneSurrogate(text)
}

// hasLoneSurrogate reports whether valid JSON escapes only one half of a UTF-16 surrogate pair.
func hasLoneSurrogate(text []byte) bool {
	const high, low = "89abAB", "cdefCDEF" // the second digits
	const escapeBytes = len(`\ud800`)
	startsWith := func(text []byte, half string) bool {
		return len(text) >= escapeBytes && string(text[:2]) == `\u` && (text[2] == 'd' || text[2] == 'D') && bytes.ContainsAny(text[3:4], half)
	}
	for {
		i := bytes.IndexByte(text, '\\')
		if i < 0 {
			return false
		}
		switch text = text[i:]; {
		case startsWith(text, high) && startsWith(text[escapeBytes:], low):
			text = text[2*escapeBytes:]
		case startsWith(text, high+low):
			return true
		default:
			text = text[2:]
		}
	}
}

func (m *matcher) spend(steps int) bool {
	m.steps = max(m.steps-steps, -1)
	return m.steps >= 0
}

// giveUp leaves the payload to the library, and returns false.
func (m *matcher) giveUp() bool {
	m.steps = -1
	return false
}

// matchChild is match for a member or an item, whose evaluations do not count for its parent.
func (m *matcher) matchChild(n *node, v *fastjson.Value) bool {
	tracking := m.tracking
	m.tracking = false
	ok := m.match(n, v)
	m.tracking = tracking
	return ok
}

// match reports whether n accepts a value. If so, and while tracking, it adds to m.evaluated.
func (m *matcher) match(n *node, v *fastjson.Value) bool {
	if !m.spend(1+n.weight) || !m.hasType(n.types, v) {
		return false
	}
	if n.onlyTypes() {
		return true
	}
	if n.values != nil {
		if _, listed := n.values[string(m.keyOf(v))]; !listed {
			return false
		}
	}
	switch v.Type() {
	case fastjson.TypeObject, fastjson.TypeArray:
		return m.matchContainer(n, v)
	case fastjson.TypeString:
		return m.matchString(n, v.GetStringBytes()) && m.matchApplicators(n, v)
	case fastjson.TypeNumber:
		return m.matchNumber(n, v) && m.matchApplicators(n, v)
	default:
		return m.matchApplicators(n, v)
	}
}

func (m *matcher) hasType(types typeSet, v *fastjson.Value) bool {
	switch v.Type() {
	case fastjson.TypeObject:
		return types&objectType != 0
	case fastjson.TypeArray:
		return types&arrayType != 0
	case fastjson.TypeString:
		return types&stringType != 0
	case fastjson.TypeNull:
		return types&nullType != 0
	case fastjson.TypeNumber:
		if types &= numberType; types == 0 || types == numberType {
			return types != 0
		}
		if m.text = v.MarshalTo(m.text[:0]); slices.Contains(m.text, '.') || hasExponent(m.text) {
			return types == typeOf(json.Number(m.text))
		}
		return types == integerType
	default:
		return types&booleanType != 0
	}
}

// matchApplicators applies the subschemas for the same value. It treats vague ones as [relax] does.
func (m *matcher) matchApplicators(n *node, v *fastjson.Value) bool {
	for _, sub := range n.allOf {
		if !m.match(sub, v) {
			return false
		}
	}
	switch {
	case n.not != nil && !n.not.vague && m.match(n.not, v),
		n.anyOf != nil && m.countMatches(n.anyOf, v, 1) == 0,
		n.oneOf != nil && !m.matchOneOf(n, v):
		return false
	case n.cond == nil:
		return true
	case n.cond.vague && m.tracking:
		return m.giveUp()
	case m.match(n.cond, v):
		return m.match(n.then, v) || n.cond.vague && m.match(n.otherwise, v)
	}
	return m.match(n.otherwise, v)
}

func (m *matcher) matchOneOf(n *node, v *fastjson.Value) bool {
	count := m.countMatches(n.oneOf, v, 2)
	return count == 1 || count > 1 && m.spend(len(n.oneOf)) && slices.ContainsFunc(n.oneOf, func(n *node) bool { return n.vague })
}

// countMatches counts the alternatives that accept a value. It may stop at enough.
func (m *matcher) countMatches(alternatives []*node, v *fastjson.Value, enough int) (count int) {
	for _, n := range alternatives {
		if m.match(n, v) {
			if count++; count == enough && !m.tracking {
				break
			}
		}
	}
	return count
}

func (m *matcher) matchString(n *node, s []byte) bool {
	if n.MinLength != nil || n.MaxLength != nil {
		if !m.spend(len(s)/bytesPerStep) || !countWithin(utf8.RuneCount(s), n.MinLength, n.MaxLength) {
			return false
		}
	}
	return n.pattern == nil || m.matchPattern(n.pattern, s)
}

func (m *matcher) matchPattern(p *pattern, s []byte) bool {
	return m.spend(p.cost(len(s))) && (p.unchecked() || p.re.Match(s))
}

func (m *matcher) matchNumber(n *node, v *fastjson.Value) bool {
	if !n.hasKeywords {
		return true
	}
	x := &m.number
	if m.text = v.MarshalTo(m.text[:0]); !x.parse(m.text) {
		return m.giveUp()
	}
	return (n.Minimum == nil || x.compare(n.Minimum) >= 0) &&
		(n.Maximum == nil || x.compare(n.Maximum) <= 0) &&
		(n.ExclusiveMinimum == nil || x.compare(n.ExclusiveMinimum) > 0) &&
		(n.ExclusiveMaximum == nil || x.compare(n.ExclusiveMaximum) < 0) &&
		(n.MultipleOf == nil || x.isMultipleOf(n.MultipleOf))
}

func countWithin(count int, least, most *int) bool {
	return (least == nil || count >= *least) && (most == nil || count <= *most)
}

// keyOf returns [keyOf] of a value, in scratch space.
func (m *matcher) keyOf(v *fastjson.Value) []byte {
	if v.Type() == fastjson.TypeString {
		m.text = appendString(m.text[:0], string(v.GetStringBytes()))
	} else {
		m.text = append(m.text[:0], keyOf(m.libraryValue(v))...)
	}
	m.spend(len(m.text) / 8)
	return m.text
}

// libraryValue converts a value to the library's form.
func (m *matcher) libraryValue(v *fastjson.Value) any {
	switch v.Type() {
	case fastjson.TypeObject:
		members := map[string]any{}
		v.GetObject().Visit(func(name []byte, v *fastjson.Value) { members[string(name)] = m.libraryValue(v) })
		if len(members) < v.GetObject().Len() { // the length of the key would not pay for this work
			m.giveUp()
		}
		return members
	case fastjson.TypeArray:
		var items []any
		for _, item := range v.GetArray() {
			items = append(items, m.libraryValue(item))
		}
		return items
	case fastjson.TypeString:
		return string(v.GetStringBytes())
	case fastjson.TypeNumber:
		return json.Number(v.String())
	case fastjson.TypeNull:
		return nil
	default:
		return v.GetBool()
	}
}
