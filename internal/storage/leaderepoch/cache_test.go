package leaderepoch

import (
	"math"
	"slices"
	"testing"
)

var three = Cache{{1, 10}, {3, 20}, {4, 30}}

// The results are those of Kafka's LeaderEpochFileCache.endOffsetFor.
func TestEnd(t *testing.T) {
	for requested, want := range map[int32]Start{-1: {-1, -1}, 0: {0, 10}, 1: {1, 20}, 2: {1, 20}, 3: {3, 30}, 4: {4, 99}, 5: {-1, -1}} {
		if epoch, end := three.End(requested, 99); (Start{epoch, end}) != want {
			t.Errorf("epoch %d: got %d and %d, want %v", requested, epoch, end, want)
		}
	}
}

func TestLookups(t *testing.T) {
	for offset, want := range map[int64]int32{9: Unknown, 10: 1, 19: 1, 20: 3, 99: 4} {
		if got := three.At(offset); got != want {
			t.Errorf("offset %d has epoch %d, want %d", offset, got, want)
		}
	}
	if got := three.Between(15, 30); !slices.Equal(got, []Start{{1, 15}, {3, 20}}) {
		t.Errorf("offsets 15 to 29 have the epochs %v", got)
	}
	if three.Skips(0) || !three.Skips(2) || three.Skips(3) || three.FirstAbove(1) != 20 || three.FirstAbove(4) != math.MaxInt64 {
		t.Error("epoch 2 is not the only one that is skipped")
	}
}

func TestChangesLeaveTheOriginal(t *testing.T) {
	for name, c := range map[string]struct {
		change func(Cache) (Cache, bool)
		want   Cache
	}{
		"a new epoch":            {func(c Cache) (Cache, bool) { return c.Assign(5, 40) }, Cache{{1, 10}, {3, 20}, {4, 30}, {5, 40}}},
		"the same epoch later":   {func(c Cache) (Cache, bool) { return c.Assign(4, 40) }, three},
		"an epoch without batch": {func(c Cache) (Cache, bool) { return c.Assign(5, 30) }, Cache{{1, 10}, {3, 20}, {5, 30}}},
		"an older epoch":         {func(c Cache) (Cache, bool) { return c.Assign(2, 40) }, Cache{{1, 10}, {2, 40}}},
		"a lower end":            {func(c Cache) (Cache, bool) { return c.TruncateEnd(30) }, Cache{{1, 10}, {3, 20}}},
		"a higher start":         {func(c Cache) (Cache, bool) { return c.TruncateStart(25) }, Cache{{3, 25}, {4, 30}}},
		"the same start":         {func(c Cache) (Cache, bool) { return c.TruncateStart(10) }, three},
		"compaction":             {func(c Cache) (Cache, bool) { return c.Forget(30, nil) }, Cache{{1, 10}, {4, 30}}},
	} {
		original := slices.Clone(three)
		got, changed := c.change(original)
		if !slices.Equal(got, c.want) || changed == slices.Equal(got, three) || !slices.Equal(original, three) {
			t.Errorf("%s: got %v, changed %t, and the original is %v; want %v", name, got, changed, original, c.want)
		}
	}
}
