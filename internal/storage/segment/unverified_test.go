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
	readsSince := map[*runningCheck]int{}
	var checks []*runningCheck
	for step := 1; step < 5000; step++ {
		from := rng.Int64N(size)
		to := min(size, from+1+rng.Int64N(20))
		switch rng.IntN(3) {
		case 0:
			u.add(from, to)
			for i := from; i < to; i++ {
				addedAt[i] = step
			}
		case 1:
			if c, begun := u.beginCheck(from, to); begun {
				u.beginReading(c)
				checks, readsSince[c] = append(checks, c), step
			} else if c.to <= from || to <= c.from {
				t.Fatalf("a check of [%d, %d) waits for one of %v", from, to, c.byteRange)
			}
		}
		if len(checks) > rng.IntN(4) {
			c := checks[0]
			upTo := c.to - rng.Int64N(2) // it may fail before its end
			u.endCheck(c, upTo)
			for i := c.from; i < upTo; i++ {
				if addedAt[i] < readsSince[c] {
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
	for _, c := range checks {
		u.endCheck(c, c.from)
	}
	all, _ := u.beginCheck(0, size)
	u.beginReading(all)
	u.endCheck(all, size)
	if first := u.first(0, size); first != size {
		t.Errorf("byte %d is unverified after a check of all", first)
	}
}

// Readers of the active segment may still load bytes after the seal.
func TestSealKeepsUnverifiedBytes(t *testing.T) {
	a := create(t, newMem(t), newCache(10), 0)
	fill(t, a, 0, 100)
	a.MarkUnverified(100, 200)
	running, _ := a.unverified.beginCheck(100, 150)
	a.unverified.beginReading(running)
	sealed, err := a.Seal()
	if err != nil {
		t.Fatal(err)
	}
	a.MarkUnverified(300, 400)
	if before, after := sealed.unverified.first(0, 1000), sealed.unverified.first(200, 1000); before != 100 || after != 300 {
		t.Errorf("the unverified bytes begin at %d and %d, want 100 and 300", before, after)
	}
}
