// Package persistent has immutable maps that share memory with the maps they were made from. Many
// goroutines may use one.
//
// They are those of github.com/benbjohnson/immutable, behind interfaces. The compiler builds the
// methods of a generic struct again in every package that can reach it through a field, exported
// or not. For the maps of the metadata image, that would be a third of all code compiled.
package persistent

import (
	"cmp"
	"iter"

	"github.com/benbjohnson/immutable"
)

// A Map is a hash map that never changes. Two Maps are == if they are the same version.
type Map[K comparable, V any] interface {
	Len() int
	Get(key K) (value V, ok bool)
	// Set and Delete return another Map.
	Set(key K, value V) Map[K, V]
	Delete(key K) Map[K, V]
	// All yields the entries in no order. It is an [iter.Seq2].
	All(yield func(K, V) bool)
}

// A SortedMap is like a [Map], and ordered by key.
type SortedMap[K comparable, V any] interface {
	Len() int
	Get(key K) (value V, ok bool)
	Set(key K, value V) SortedMap[K, V]
	Delete(key K) SortedMap[K, V]
	All(yield func(K, V) bool)
	// From yields the entries whose keys are not below key.
	From(key K, yield func(K, V) bool)
}

// Values yields the values of entries.
func Values[K, V any](entries iter.Seq2[K, V]) iter.Seq[V] {
	return func(yield func(V) bool) {
		entries(func(_ K, value V) bool { return yield(value) })
	}
}

// NewMap returns a Map with a copy of entries, which may be nil. That is faster than a Set for
// each.
func NewMap[K comparable, V any](hash func(K) uint32, entries map[K]V) Map[K, V] {
	b := immutable.NewMapBuilder[K, V](hasher[K](hash))
	for k, v := range entries {
		b.Set(k, v)
	}
	return hashed[K, V]{b.Map()}
}

// NewSortedMap is like [NewMap], for keys in their natural order.
func NewSortedMap[K cmp.Ordered, V any](entries map[K]V) SortedMap[K, V] {
	return newSorted(natural[K]{}, entries)
}

// NewSortedMapFunc is like [NewSortedMap]. compare orders the keys, as [cmp.Compare] does.
func NewSortedMapFunc[K comparable, V any](compare func(a, b K) int, entries map[K]V) SortedMap[K, V] {
	return newSorted(comparer[K](compare), entries)
}

func newSorted[K comparable, V any](order immutable.Comparer[K], entries map[K]V) SortedMap[K, V] {
	b := immutable.NewSortedMapBuilder[K, V](order)
	for k, v := range entries {
		b.Set(k, v)
	}
	return sorted[K, V]{b.Map()}
}

type hasher[K comparable] func(K) uint32

func (h hasher[K]) Hash(key K) uint32 { return h(key) }
func (hasher[K]) Equal(a, b K) bool   { return a == b }

type natural[K cmp.Ordered] struct{}

func (natural[K]) Compare(a, b K) int { return cmp.Compare(a, b) }

type comparer[K any] func(a, b K) int

func (c comparer[K]) Compare(a, b K) int { return c(a, b) }

type hashed[K comparable, V any] struct{ *immutable.Map[K, V] }

func (m hashed[K, V]) Set(key K, value V) Map[K, V] { return hashed[K, V]{m.Map.Set(key, value)} }
func (m hashed[K, V]) Delete(key K) Map[K, V]       { return hashed[K, V]{m.Map.Delete(key)} }

func (m hashed[K, V]) All(yield func(K, V) bool) {
	it := m.Iterator()
	for k, v, ok := it.Next(); ok && yield(k, v); k, v, ok = it.Next() {
	}
}

type sorted[K comparable, V any] struct{ *immutable.SortedMap[K, V] }

func (m sorted[K, V]) Set(key K, value V) SortedMap[K, V] {
	return sorted[K, V]{m.SortedMap.Set(key, value)}
}
func (m sorted[K, V]) Delete(key K) SortedMap[K, V] { return sorted[K, V]{m.SortedMap.Delete(key)} }

func (m sorted[K, V]) All(yield func(K, V) bool) {
	it := m.Iterator()
	for k, v, ok := it.Next(); ok && yield(k, v); k, v, ok = it.Next() {
	}
}

func (m sorted[K, V]) From(key K, yield func(K, V) bool) {
	it := m.Iterator()
	it.Seek(key)
	for k, v, ok := it.Next(); ok && yield(k, v); k, v, ok = it.Next() {
	}
}
