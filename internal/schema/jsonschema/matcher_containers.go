package jsonschema

import (
	"hash/maphash"
	"slices"

	"github.com/valyala/fastjson"
)

type objectMember struct {
	name  []byte
	value *fastjson.Value
}

// matchContainer matches an object or an array, and unwinds the matcher's stacks.
func (m *matcher) matchContainer(n *node, v *fastjson.Value) (ok bool) {
	members, evaluated, tracking := len(m.members), len(m.evaluated), m.tracking
	switch {
	case !n.hasKeywords:
		ok = m.matchApplicators(n, v)
	case v.Type() == fastjson.TypeObject:
		m.tracking = tracking || n.unevaluatedProps != nil
		own := m.pushMembers(v.GetObject())
		ok = m.matchObject(n, v, own) && m.matchApplicators(n, v) &&
			m.matchUnevaluated(n.unevaluatedProps, evaluated, len(own), func(i int) *fastjson.Value { return own[i].value })
	default:
		m.tracking = tracking || n.unevaluatedItems != nil
		items := v.GetArray()
		ok = m.matchArray(n, items) && m.matchApplicators(n, v) &&
			m.matchUnevaluated(n.unevaluatedItems, evaluated, len(items), func(i int) *fastjson.Value { return items[i] })
	}
	if !ok || !tracking {
		m.evaluated = m.evaluated[:evaluated]
	}
	m.members, m.tracking = m.members[:members], tracking
	return ok
}

// pushMembers returns the members of an object. It gives up if a name is repeated.
func (m *matcher) pushMembers(o *fastjson.Object) []objectMember {
	start, nameBytes := len(m.members), 0
	if start+o.Len() > maxMatchedValues { // nested subschemas push the same object again
		m.giveUp()
		return nil
	}
	m.hashes = m.hashes[:0]
	o.Visit(func(name []byte, v *fastjson.Value) {
		m.members, m.hashes = append(m.members, objectMember{name, v}), append(m.hashes, maphash.Bytes(hashSeed, name))
		nameBytes += len(name)
	})
	m.spend(o.Len() + nameBytes/bytesPerStep)
	m.requireDistinctHashes()
	return m.members[start:]
}

var hashSeed = maphash.MakeSeed()

// requireDistinctHashes gives up if two of m.hashes are equal, since that may be a collision.
func (m *matcher) requireDistinctHashes() bool {
	slices.Sort(m.hashes)
	return len(slices.Compact(m.hashes)) == len(m.hashes) || m.giveUp()
}

func (m *matcher) matchObject(n *node, v *fastjson.Value, members []objectMember) bool {
	if !countWithin(len(members), n.MinProperties, n.MaxProperties) || !m.hasAll(members, n.Required) {
		return false
	}
	for i, member := range members {
		if !m.matchMember(n, i, member) || !m.hasAll(members, n.dependentRequired[string(member.name)]) {
			return false
		}
		if dependent := n.dependentSchemas[string(member.name)]; dependent != nil && !m.match(dependent, v) {
			return false
		}
	}
	return n.propertyNames == nil || m.matchNames(n.propertyNames, members)
}

// hasAll reports whether each name is that of a member. Each search continues from the last, since
// producers tend to write members in the order of the schema.
func (m *matcher) hasAll(members []objectMember, names []string) bool {
	const comparisonsPerStep = 32
	next := 0
	for _, name := range names {
		tried, found := 0, false
		for ; tried < len(members) && !found; tried++ {
			found = string(members[next].name) == name
			if next++; next == len(members) {
				next = 0
			}
		}
		if !m.spend(1+product(tried, 1+len(name)/bytesPerStep, comparisonsPerStep)) || !found {
			return false
		}
	}
	return true
}

func (m *matcher) matchMember(n *node, index int, member objectMember) bool {
	property, declared := n.properties[string(member.name)]
	if declared && !m.evaluate(property, index, member.value) || !m.spend(len(n.patternProperties)) {
		return false
	}
	for _, p := range n.patternProperties {
		if !m.matchPattern(p.pattern, member.name) {
			continue
		}
		if declared = true; p.pattern.unchecked() {
			p.schema = anything
		}
		if !m.evaluate(p.schema, index, member.value) {
			return false
		}
	}
	return declared || n.additional == nil || m.evaluate(n.additional, index, member.value)
}

func (m *matcher) matchNames(n *node, members []objectMember) bool {
	var parser fastjson.Parser // an Arena would escape the names by Go's rules
	for _, member := range members {
		m.text = appendString(m.text[:0], string(member.name))
		name, err := parser.ParseBytes(m.text)
		if err != nil {
			return m.giveUp()
		}
		if !m.matchChild(n, name) {
			return false
		}
	}
	return true
}

func (m *matcher) matchArray(n *node, items []*fastjson.Value) bool {
	if !m.spend(len(items)) || !countWithin(len(items), n.MinItems, n.MaxItems) {
		return false
	}
	for i, item := range items {
		sub := n.rest
		if i < len(n.prefix) {
			sub = n.prefix[i]
		}
		if sub != nil && !m.evaluate(sub, i, item) {
			return false
		}
	}
	return (n.contains == nil || m.matchContains(n, items)) && (!n.UniqueItems || m.requireUnique(items))
}

func (m *matcher) matchContains(n *node, items []*fastjson.Value) bool {
	count, evaluated := 0, len(m.evaluated)
	for i, item := range items {
		if m.evaluate(n.contains, i, item) {
			count++
		}
	}
	if n.DraftVersion < 2020 { // in which contains evaluates nothing
		m.evaluated = m.evaluated[:evaluated]
	}
	most := n.MaxContains
	if n.contains.vague {
		most = nil
	}
	return (count > 0 || n.MinContains != nil) && countWithin(count, n.MinContains, most)
}

// requireUnique gives up unless all items differ.
func (m *matcher) requireUnique(items []*fastjson.Value) bool {
	m.hashes = m.hashes[:0]
	for _, item := range items {
		m.hashes = append(m.hashes, maphash.Bytes(hashSeed, m.keyOf(item)))
	}
	return m.requireDistinctHashes()
}

// evaluate matches the member or item at an index, and notes that.
func (m *matcher) evaluate(n *node, index int, v *fastjson.Value) bool {
	ok := m.matchChild(n, v)
	if ok && m.tracking {
		if len(m.evaluated) >= maxMatchedValues {
			return m.giveUp()
		}
		m.evaluated = append(m.evaluated, index)
	}
	return ok
}

// matchUnevaluated applies n, which may be nil, to those of count children that are not in
// m.evaluated[start:].
func (m *matcher) matchUnevaluated(n *node, start, count int, child func(int) *fastjson.Value) bool {
	if n == nil {
		return true
	}
	slices.Sort(m.evaluated[start:])
	evaluated := slices.Compact(m.evaluated[start:])
	m.evaluated = m.evaluated[:start+len(evaluated)]
	for i := range count {
		if _, found := slices.BinarySearch(evaluated, i); !found && !m.evaluate(n, i, child(i)) {
			return false
		}
	}
	return true
}
