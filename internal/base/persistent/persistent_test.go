package persistent

import (
	"cmp"
	"maps"
	"slices"
	"testing"
)

func keys(c Cursor[int, string]) (all []int) {
	for k, _, ok := c.Next(); ok; k, _, ok = c.Next() {
		all = append(all, k)
	}
	return all
}

func TestMap(t *testing.T) {
	entries := map[int]string{}
	for k := range 100 {
		entries[k] = "old"
	}
	old := NewMap(func(k int) uint32 { return uint32(k % 10) }, entries) // hashes collide
	next := old.Set(1, "new").Delete(2)
	if v, _ := old.Get(1); v != "old" || !slices.Equal(slices.Sorted(slices.Values(keys(old.Cursor()))), slices.Sorted(maps.Keys(entries))) {
		t.Errorf("the old version has changed: 1 is %q, the keys are %v", v, keys(old.Cursor()))
	}
	_, found := next.Get(2)
	if v, _ := next.Get(1); v != "new" || found || next.Len() != 99 || next == old {
		t.Errorf("the new version has 1 = %q and %d entries, and has 2: %v", v, next.Len(), found)
	}
}

func TestSortedMap(t *testing.T) {
	old := NewSortedMap(cmp.Compare, map[int]string{5: "a", 1: "b", 9: "c"})
	next := old.Set(7, "d").Delete(5)
	for _, c := range []struct {
		name      string
		got, want []int
	}{
		{"the old version", keys(old.Cursor()), []int{1, 5, 9}},
		{"the new version", keys(next.Cursor()), []int{1, 7, 9}},
		{"from a key", keys(next.CursorAt(7)), []int{7, 9}},
		{"from between keys", keys(next.CursorAt(2)), []int{7, 9}},
		{"from after the last key", keys(next.CursorAt(10)), nil},
	} {
		if !slices.Equal(c.got, c.want) {
			t.Errorf("%s: keys %v, want %v", c.name, c.got, c.want)
		}
	}
}
