package storage

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/topicpartition"
)

// A heldLog has twenty records of one key, and a reader that needs them from offset 10 on.
type heldLog struct {
	*Log
	needed  atomic.Int64
	short   atomic.Bool
	barrier atomic.Pointer[func()] // runs during the next barriers
}

func newHeldLog(t *testing.T, x deleter) *heldLog {
	t.Helper()
	h := new(heldLog)
	h.needed.Store(10)
	o := DirOptions{FS: newMem(t), Path: root, NodeID: 1, RetentionInterval: time.Minute, Confirmer: &Confirmer{
		LeaderEpoch: standalone.LeaderEpoch,
		Needed:      func(*Log) (int64, bool) { return h.needed.Load(), true },
		Barrier: func(context.Context) error {
			if f := h.barrier.Load(); f != nil {
				(*f)()
			}
			return nil
		},
	}}
	o.Space = func() SpaceConfig {
		if h.short.Load() {
			return SpaceConfig{Reserve: 1 << 60}
		}
		return SpaceConfig{}
	}
	c := testConfig()
	c.SegmentBytes, c.Retention, c.MinDirtyRatio = 300, -1, 0
	x.configure(&o, &c)
	d := loaded(t, o)
	t.Cleanup(func() { _ = d.Close(context.Background(), 1, false) })
	synctest.Wait()
	h.Log = created(t, d, "a", topicID, c)
	d.SetHighWatermarks(func() map[topicpartition.ByName]int64 { return map[topicpartition.ByName]int64{h.tp: 20} })
	grow(t, h.Log)
	return h
}

// cleanedTo waits for a pass, and returns the offset below which records may be gone.
func (h *heldLog) cleanedTo(wait time.Duration) int64 {
	time.Sleep(wait)
	synctest.Wait()
	return max(h.LocalStart(), h.Compaction().CompactedTo())
}

func TestHoldStopsOnlyAgeAndCompaction(t *testing.T) {
	waits := map[string]Cleanup{"retention by time": Retention, "compaction": Compaction}
	for _, x := range deleters[:4] {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHeldLog(t, x)
				cleanup, isHeld := waits[x.name]
				if to := h.cleanedTo(90 * time.Second); to == 0 || isHeld != (to <= 10) {
					t.Fatalf("cleaned up to offset %d", to)
				}
				if !isHeld {
					return
				}
				first := h.HeldBack(cleanup)
				if h.cleanedTo(time.Hour); first.Goal <= 10 || h.HeldBack(cleanup).Since != first.Since {
					t.Errorf("the wait was %+v, and is %+v an hour later", first, h.HeldBack(cleanup))
				}
				h.needed.Store(20)
				if to := h.cleanedTo(time.Minute); to <= 10 || h.HeldBack(cleanup) != (HeldBack{}) {
					t.Errorf("after the reader has caught up: cleaned up to offset %d, with %+v", to, h.HeldBack(cleanup))
				}
			})
		})
	}
}

func TestHoldThatIsLoweredDuringTheBarrier(t *testing.T) {
	for _, x := range []deleter{deleters[0], deleters[3]} {
		synctest.Test(t, func(t *testing.T) {
			h := newHeldLog(t, x)
			h.barrier.Store(new(func() { h.needed.Store(0) }))
			if to := h.cleanedTo(time.Hour); to != 0 {
				t.Errorf("%s has cleaned up to offset %d by a stale hold", x.name, to)
			}
		})
	}
}

func TestShortDiskOverridesHoldAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHeldLog(t, deleters[0])
		h.cleanedTo(61 * time.Second)
		h.short.Store(true)
		to := h.cleanedTo(2 * spaceInterval)
		if o := h.HeldBack(Retention).Override; to != 20 || o.From != 10 || o.To != 20 {
			t.Errorf("cleaned up to offset %d, with %+v", to, o)
		}
	})
}
