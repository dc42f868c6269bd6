// Package lists has the few functions on slices that package slices lacks.
package lists

import (
	"slices"
	"strings"
)

// Distinct returns a copy of a list with only the first of equal elements.
func Distinct[T comparable](list []T) []T {
	return DistinctFunc(slices.Clone(list), func(e T) T { return e })
}

// DistinctFunc deletes each element that has the key of an earlier one, as [slices.DeleteFunc]
// does.
func DistinctFunc[T any, K comparable](list []T, key func(T) K) []T {
	seen := make(map[K]bool, len(list))
	return slices.DeleteFunc(list, func(e T) bool {
		k := key(e)
		again := seen[k]
		seen[k] = true
		return again
	})
}

// NonNil returns an empty list for nil, which Kafka's protocol and JSON would encode as null.
func NonNil[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// Split returns the items of a text with commas, without surrounding space and without empty ones.
func Split(text string) (items []string) {
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}
