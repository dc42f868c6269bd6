package storage

import (
	"fmt"
	"slices"
	"testing"
)

// The first batch of a leader epoch is corrupt after a crash. If the epoch began later for that, a
// former leader would keep a diverging record at this offset.
func TestCorruptFirstBatchOfEpoch(t *testing.T) {
	for _, kinds := range []string{"pepp", "peep"} {
		for _, flushed := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s,flushed=%t", kinds, flushed), func(t *testing.T) {
				l := newRepairedLog(t, kinds)
				want := l.BatchEpochs()
				check := func(when string) {
					if got := l.BatchEpochs(); !slices.Equal(got, want) {
						t.Errorf("%s: the epochs are %v, want %v", when, got, want)
					}
				}
				if flushed { // so the checkpoint has the epoch
					l.ok(l.Flush(4))
				}
				l.corrupt(1)
				for range 2 {
					if l.kill(); flushed {
						check("before the repair")
					}
					l.ok(l.Flush(4))
				}
				l.repair()
				check("repaired")
				l.kill()
				check("repaired and killed")
			})
		}
	}
}
