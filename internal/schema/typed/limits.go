package typed

import (
	"fmt"
	"slices"
)

// MaxValueBytes is how much of an arena one value may take. Without a limit, a
// payload of a few bytes could stand for billions of nulls.
const MaxValueBytes = 16 << 20

// ErrTooLarge is the error for a value that exceeds [MaxValueBytes].
var ErrTooLarge = fmt.Errorf("the decoded value would take more than %d MiB", MaxValueBytes>>20)

// A Quota is the part of an arena that one value may take.
type Quota struct {
	*Arena
	end int // the arena's Size when the quota is used up
}

// Quota begins a value.
func (a *Arena) Quota() Quota { return Quota{a, a.Size() + MaxValueBytes} }

// Exceeded reports whether the value has taken more than its quota.
func (q Quota) Exceeded() bool { return q.Size() > q.end }

// Extend appends n null values to items, which is nil or from Extend. It
// returns false if that would exceed the quota.
func (q Quota) Extend(items []Value, n int) ([]Value, bool) {
	if n <= cap(items)-len(items) {
		return items[:len(items)+n], true
	}
	room := (q.end - q.Size()) / valueBytes
	if n > room-len(items) {
		return nil, false
	}
	grown := q.Values(min(room, len(items)+max(n, len(items))))
	return grown[:copy(grown, items)+n], true
}

// The limits of an [Expansion].
const (
	maxFields = 5000
	maxDepth  = 32
)

// An Expansion bounds the unfolding of a schema, which is a graph of nodes of
// type N, into a Type, which is a tree. The tree of a recursive schema is
// infinite, and that of another can be exponential in the schema's size.
type Expansion[N comparable] struct {
	path   []N
	fields int
}

// Enter reports whether a node becomes a nested type with so many fields. If
// so, the caller expands those and calls Leave. If not, it keeps the node's
// values as JSON in a String. That includes an inner node without fields, which
// Parquet cannot store.
func (e *Expansion[N]) Enter(node N, fields int) bool {
	if fields == 0 && len(e.path) > 0 || e.fields+fields > maxFields || len(e.path) == maxDepth || slices.Contains(e.path, node) {
		return false
	}
	e.path, e.fields = append(e.path, node), e.fields+fields
	return true
}

// Leave ends the node that was entered last.
func (e *Expansion[N]) Leave() { e.path = e.path[:len(e.path)-1] }
