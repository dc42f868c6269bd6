package tiered

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlotsFollowTheirLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var limit, started atomic.Int32
		limit.Store(1)
		s := &slots{limit: func() int { return int(limit.Load()) }}
		ctx, cancel := context.WithCancel(t.Context())
		for range 5 {
			go func() {
				if s.acquire(ctx) == nil {
					started.Add(1)
				}
			}()
		}
		want := func(n int32, when string) {
			t.Helper()
			time.Sleep(limitRecheck)
			if synctest.Wait(); started.Load() != n {
				t.Fatalf("%s: %d tasks have started, want %d", when, started.Load(), n)
			}
		}
		want(1, "at first")
		limit.Store(3)
		want(3, "with a higher limit")
		limit.Store(2)
		s.release()
		want(3, "with a lower limit")
		s.release()
		want(4, "below the lower limit")
		cancel()
		want(4, "after the last has given up")
		if s.release(); s.acquire(t.Context()) != nil {
			t.Error("a task that gave up keeps a slot")
		}
	})
}
