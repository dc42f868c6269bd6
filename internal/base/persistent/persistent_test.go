package persistent

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"testing"
)

func keys(entries iter.Seq2[int, string]) (all []int) {
	for k := range entries {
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
	if v, _ := old.Get(1); v != "old" || !slices.Equal(slices.Sorted(slices.Values(keys(old.All))), slices.Sorted(maps.Keys(entries))) {
		t.Errorf("the old version has changed: 1 is %q, the keys are %v", v, keys(old.All))
	}
	_, found := next.Get(2)
	if v, _ := next.Get(1); v != "new" || found || next.Len() != 99 || next == old {
		t.Errorf("the new version has 1 = %q and %d entries, and has 2: %v", v, next.Len(), found)
	}
}

func TestSortedMap(t *testing.T) {
	old := NewSortedMapFunc(cmp.Compare, map[int]string{5: "a", 1: "b", 9: "c"})
	next := old.Set(7, "d").Delete(5)
	from := func(key int) iter.Seq2[int, string] {
		return func(yield func(int, string) bool) { next.From(key, yield) }
	}
	if got := slices.Collect(Values(next.All)); !slices.Equal(got, []string{"b", "d", "c"}) {
		t.Errorf("the values are %v", got)
	}
	for _, c := range []struct {
		name      string
		got, want []int
	}{
		{"the old version", keys(old.All), []int{1, 5, 9}},
		{"the new version", keys(next.All), []int{1, 7, 9}},
		{"from a key", keys(from(7)), []int{7, 9}},
		{"from between keys", keys(from(2)), []int{7, 9}},
		{"from after the last key", keys(from(10)), nil},
	} {
		if !slices.Equal(c.got, c.want) {
			t.Errorf("%s: keys %v, want %v", c.name, c.got, c.want)
		}
	}
}
