package acl

import (
	"hash/maphash"
	"slices"

	"ottla/internal/auth"
	"ottla/internal/base/persistent"
)

// A pattern names resources: one, all, or those with a prefix.
type pattern struct {
	resource auth.ResourceType
	kind     PatternType
	name     string
}

func patternOf(a ACL) pattern { return pattern{a.Resource, a.Pattern, a.Name} }

// An index is an immutable map from patterns to values. A resource's prefixed patterns are found by
// looking up each length that a prefix has.
type index[V any] struct {
	values   persistent.Map[pattern, V] // nil in the zero value, which is empty and can only be read
	prefixes []prefixLength             // shortest first
}

// A prefixLength says how many prefixed patterns have names of one length.
type prefixLength struct{ bytes, patterns int }

func newIndex[V any]() index[V] {
	return index[V]{values: persistent.NewMap[pattern, V](hashPattern, nil)}
}

func (x index[V]) len() int { return x.values.Len() }

// at returns the value of a pattern, or the zero value.
func (x index[V]) at(p pattern) (v V) {
	if x.values != nil {
		v, _ = x.values.Get(p)
	}
	return v
}

func (x index[V]) with(p pattern, v V) index[V] {
	if _, ok := x.values.Get(p); !ok {
		x.count(p, 1)
	}
	x.values = x.values.Set(p, v)
	return x
}

func (x index[V]) without(p pattern) index[V] {
	if _, ok := x.values.Get(p); ok {
		x.count(p, -1)
	}
	x.values = x.values.Delete(p)
	return x
}

// count notes that there is one prefixed pattern more or less of p's length.
func (x *index[V]) count(p pattern, by int) {
	if p.kind != Prefixed {
		return
	}
	x.prefixes = slices.Clone(x.prefixes)
	i, ok := slices.BinarySearchFunc(x.prefixes, len(p.name), func(l prefixLength, n int) int { return l.bytes - n })
	if !ok {
		x.prefixes = slices.Insert(x.prefixes, i, prefixLength{bytes: len(p.name)})
	}
	if x.prefixes[i].patterns += by; x.prefixes[i].patterns == 0 {
		x.prefixes = slices.Delete(x.prefixes, i, i+1)
	}
}

var seed = maphash.MakeSeed()

func hashPattern(p pattern) uint32 {
	return uint32(maphash.String(seed, p.name)) ^ uint32(p.resource)<<8 ^ uint32(p.kind)
}

func hashPrincipal(p auth.Principal) uint32 { return uint32(maphash.String(seed, p.Name)) }
