package segment

import (
	"math/rand/v2"
	"testing"
)

// No byte counts as verified unless a check has seen it since it was last added, also when ranges
// are joined and checks overlap.
func TestUnverifiedBytes(t *testing.T) {
	const size = 2000
	rng := rand.New(rand.NewPCG(1, 2))
	var u unverifiedBytes
	var addedAt [size]int // the step that has last added an unverified byte; 0 for a verified one
	running := map[*runningCheck]int{}
	var checks []*runningCheck
	for step := 1; step < 5000; step++ {
		from := rng.Int64N(size)
		to := min(size, from+1+rng.Int64N(20))
		switch rng.IntN(3) {
		case 0:
			u.add(from, to, nil)
			for i := from; i < to; i++ {
				addedAt[i] = step
			}
		case 1:
			c := u.beginCheck()
			checks, running[c] = append(checks, c), step
		}
		if len(checks) > rng.IntN(4) {
			u.endCheck(checks[0], from, to)
			for i := from; i < to; i++ {
				if addedAt[i] < running[checks[0]] {
					addedAt[i] = 0
				}
			}
			checks = checks[1:]
		}
		for i := max(0, from-30); i < min(size, to+30); i++ {
			if addedAt[i] > 0 && u.first(i, size) != i {
				t.Fatalf("after step %d, byte %d counts as verified", step, i)
			}
		}
		if n := len(u.mu.ranges); n > maxUnverified {
			t.Fatalf("there are %d ranges", n)
		}
	}
	u.endCheck(u.beginCheck(), 0, size)
	if first := u.first(0, size); first != size {
		t.Errorf("byte %d is unverified after a check of all", first)
	}
}

// Readers of the active segment may still load bytes after the seal.
func TestSealKeepsUnverifiedBytes(t *testing.T) {
	a := create(t, newMem(t), newCache(10), 0)
	fill(t, a, 0, 100)
	a.MarkUnverified(100, 200)
	sealed, err := a.Seal()
	if err != nil {
		t.Fatal(err)
	}
	a.MarkUnverified(300, 400)
	if before, after := sealed.unverified.first(0, 1000), sealed.unverified.first(200, 1000); before != 100 || after != 300 {
		t.Errorf("the unverified bytes begin at %d and %d, want 100 and 300", before, after)
	}
}
