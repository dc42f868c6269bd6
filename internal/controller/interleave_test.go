package controller

import (
	"slices"
	"testing"
)

// TestInterleave: the end of a reassignment leaves its target, and a cancellation the old order.
func TestInterleave(t *testing.T) {
	for _, c := range [][2][]int32{
		{{1, 2}, {3, 2}}, {{1, 2}, {2, 3}}, {{1, 2}, {3, 4}}, {{1, 2, 3}, {1, 4, 3}}, {{1, 2, 3}, {4, 2, 5}}, {{1, 2, 3}, {3, 4}}, {{1}, {2, 1}},
	} {
		old, target := c[0], c[1]
		removing, adding := without(old, target...), without(target, old...)
		during := interleave(target, old, removing)
		if !slices.Equal(without(during, removing...), target) || !slices.Equal(without(during, adding...), old) {
			t.Errorf("from %v to %v, the replicas are %v", old, target, during)
		}
	}
}
