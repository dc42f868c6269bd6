package journal

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"ottla/internal/base/vfs"
)

// TestGrowthPowerCuts cuts the power before every file operation while the file grows: by zeros, by
// commits that extend it themselves, and past the ends of extents. The disk is full in the middle
// of some of these writes. A longer file of the last process may come back, since its truncation
// is not synced.
func TestGrowthPowerCuts(t *testing.T) {
	for seed := range uint64(4) {
		rng, fsys := rand.New(rand.NewPCG(seed, 1)), vfs.NewMem()
		o := Options{MaxBytes: 6 * MinBytes}
		mustCommit(t, mustOpen(t, fsys, o), 3*blockBytes, 1000, 1001, 1002, 1003)
		j := mustOpen(t, fsys, o)
		var attempted uint64
		var committed []uint64
		check := func(op vfs.Op) error {
			for _, keep := range []float64{0, rng.Float64()} {
				tokens, corruption := read(t, fsys.Crash(keep, rng))
				lost := slices.ContainsFunc(committed, func(token uint64) bool { return !slices.Contains(tokens, token) })
				if corruption != "" || lost || len(tokens) > 0 && slices.Max(tokens) > attempted {
					t.Fatalf("seed %d, %+v: tokens %v, want %v; corruption %q", seed, op, tokens, committed, corruption)
				}
			}
			return nil
		}
		refused := 0
		for ; len(committed) < 16; attempted++ {
			fsys.Inject(nil)
			if fsys.SetCapacity(0); attempted%3 == 2 {
				fsys.SetCapacity(uint64(fileBytes(t, fsys)) + blockBytes)
			}
			fsys.Inject(check)
			c, err := begin(j, attempted, rng.IntN(5*blockBytes))
			if err == nil {
				err = c.Finish()
			}
			if err == nil {
				committed = append(committed, attempted)
				_, err = j.Grow(int64(rng.IntN(3)) * blockBytes)
			}
			if errors.Is(err, ErrFull) {
				refused++
			} else if err != nil {
				t.Fatal(err)
			}
		}
		if err := check(vfs.Op{}); err != nil || refused == 0 {
			t.Errorf("seed %d: %d writes have found the disk full; error %v", seed, refused, err)
		}
	}
}
