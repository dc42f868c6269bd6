package topiccopy

import (
	"math"
	"testing"

	"pgregory.net/rapid"

	_ "ottla/test/rapidseed"
)

// TestCheckpoint: wherever a round is interrupted, its stored checkpoint names the first record
// that is not written.
func TestCheckpoint(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := checkpoint{Version: checkpointVersion, Base: 77, From: rapid.Int64Range(0, 1<<50).Draw(t, "from")}
		var offsets []int64
		next := c.From
		for _, gap := range rapid.SliceOf(rapid.SampledFrom([]int64{0, 0, 1, 300, 1 << 33})).Draw(t, "gaps") {
			offsets, next = append(offsets, next+gap), next+gap+1
		}
		c.Next = next + 5
		if n := c.setOffsets(offsets); n != len(offsets) {
			t.Skip("they need two rounds")
		}
		stored, err := decodeCheckpoint(c.Base, c.encode())
		if err != nil {
			t.Fatal(err)
		}
		for written, want := range append(offsets, c.Next) {
			if got, ok := stored.position(c.Base + int64(written)); !ok || got != want {
				t.Fatalf("after %d records: offset %d, %t; want %d", written, got, ok, want)
			}
		}
		for _, end := range []int64{c.Base - 1, c.Base + int64(len(offsets)) + 1} {
			if _, ok := stored.position(end); ok {
				t.Fatalf("the end offset %d is accepted", end)
			}
		}
	})
}

// TestCheckpointSize: a round of a sparse partition ends where its checkpoint is full.
func TestCheckpointSize(t *testing.T) {
	const most = math.MaxInt64
	c := checkpoint{checkpointVersion, "4L6g3nShT-eMCtK--X86sw", most, 1 << 62, most, nil, most, math.MaxInt16, most, true, map[string]string{}}
	for key := range restrictions {
		c.Suspended[key] = "9223372036854775806"
	}
	offsets := make([]int64, 5000)
	for i := range offsets {
		offsets[i] = c.From + 2*int64(i)
	}
	if n := c.setOffsets(offsets); n < 1000 || n == len(offsets) || len(c.encode()) > 4096 {
		t.Errorf("%d offsets take %d bytes", n, len(c.encode()))
	}
}
