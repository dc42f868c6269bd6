package arrival

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestAgainstModel compares the marks with a time for each offset.
func TestAgainstModel(t *testing.T) {
	const offsets, unknown = 30, math.MaxInt64
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var marks Marks
		model := slices.Repeat([]int64{unknown}, offsets)
		for range 20 {
			end, at, truncates := rng.Int64N(offsets+1), rng.Int64N(20), rng.IntN(4) == 0
			if truncates {
				marks = marks.TruncateEnd(end)
			} else {
				marks = marks.With(Mark{End: end, Time: at})
			}
			for offset := range int64(offsets) {
				if truncates && offset >= end {
					model[offset] = unknown
				} else if !truncates && offset < end {
					model[offset] = min(model[offset], at)
				}
				if m, ok := marks.Covering(offset + 1); ok != (model[offset] != unknown) || ok && m.Time != model[offset] {
					t.Fatalf("%v date offset %d at %d, want %d", marks, offset, m.Time, model[offset])
				}
			}
			if decoded, err := Decode(marks.Encode()); err != nil || !slices.Equal(decoded, marks) {
				t.Fatalf("%v are decoded as %v: %v", marks, decoded, err)
			}
		}
	}
}

func TestThinKeepsTheEndsOfSegments(t *testing.T) {
	marks := Marks{{5, 1}, {12, 2}, {15, 3}, {20, 4}, {22, 5}, {25, 6}, {28, 7}}
	if got, want := marks.Thin([]int64{10, 20}), (Marks{{12, 2}, {20, 4}, {22, 5}, {28, 7}}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestDecodeRefusesDisorder(t *testing.T) {
	for _, b := range [][]byte{{1}, Marks{{2, 1}, {1, 2}}.Encode(), Marks{{1, 2}, {2, 1}}.Encode(), Marks{{0, 1}}.Encode()} {
		if marks, err := Decode(b); err == nil {
			t.Errorf("%x is decoded as %v", b, marks)
		}
	}
}
