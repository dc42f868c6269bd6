package record

import (
	"slices"
	"testing"
)

func TestFindGap(t *testing.T) {
	pairAt := func(offset int64) []byte {
		b := NewBuilder(nil, BatchOptions{})
		b.Append(Record{Key: []byte("a")})
		b.Append(Record{Key: []byte("b")})
		raw := b.Bytes()
		SetBaseOffset(raw, offset)
		return raw
	}
	thinned, err := AppendRemainder(nil, pairAt(10), []bool{false, true}, NoTimestamp)
	if err != nil {
		t.Fatal(err)
	}
	last := pairAt(13)
	for name, c := range map[string]struct {
		batches []byte
		want    bool
	}{
		"nothing":                    {nil, false},
		"contiguous":                 {slices.Concat(pairAt(10), pairAt(12)), false},
		"before the first":           {pairAt(11), true},
		"between two":                {slices.Concat(pairAt(10), last), true},
		"within one":                 {thinned, true},
		"before an incomplete batch": {slices.Concat(pairAt(10), last[:len(last)-1]), false},
	} {
		if _, got := FindGap(c.batches, 10); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
