package queue

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/config"
)

// TestStaleResetSkipsNothing: the leader learns only at the barrier that the group is to begin at
// the log start.
func TestStaleResetSkipsNothing(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.produceN(3)
		f.configure(func(s *Settings) { s.Reset = 0 })
		f.barrier.call = func(context.Context) error {
			f.configure(func(s *Settings) { s.Reset = config.Earliest })
			return nil
		}
		f.equal("first fetch", ranges(f.join("a").fetch(5)), "0-2x1")
	})
}

// TestNewGroupWithoutControllers: a group that begins at the end waits for the controllers, and
// then gets what was written meanwhile. A group that skips nothing does not wait.
func TestNewGroupWithoutControllers(t *testing.T) {
	for reset, want := range map[time.Duration]string{0: "3-4x1 true", config.Earliest: "0-2x1 false"} {
		inBubble(t, func(f *fixture) {
			f.produceN(3)
			f.configure(func(s *Settings) { s.Reset = reset })
			back := time.Now().Add(2 * time.Second)
			f.barrier.call = func(context.Context) error {
				if time.Now().Before(back) {
					return errors.New("no quorum")
				}
				return nil
			}
			time.AfterFunc(time.Second, func() { f.produceN(2) })
			got := ranges(f.join("a").fetch(5))
			f.equal("first fetch, and whether it waited", []any{got, !time.Now().Before(back)}, "["+want+"]")
		})
	}
}

// TestSharedBarrier: goroutines that arrive during a call do not rely on it, and share the next.
func TestSharedBarrier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stale := errors.New("the first call")
		results := []error{stale, nil}
		b := newSharedBarrier(func(context.Context) (err error) {
			time.Sleep(time.Second)
			err, results = results[0], results[1:]
			return err
		})
		var all sync.WaitGroup
		for i := range 100 {
			all.Go(func() {
				if err := b.await(t.Context()); errors.Is(err, stale) != (i == 0) {
					t.Errorf("goroutine %d: %v", i, err)
				}
			})
			synctest.Wait()
		}
		all.Wait()
	})
}

// TestEmptyPartitionIsAnchored: the next leader gets a job before the member has fetched from it.
func TestEmptyPartitionIsAnchored(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.configure(func(s *Settings) { s.Reset = 0 })
		f.equal("first fetch", ranges(f.join("a").fetchWith(1, 1, time.Second)), "")
		f.change(func() { f.epoch++ })
		pass(time.Second)
		f.produceN(2)
		f.equal("from the next leader", ranges(f.join("b").fetch(5)), "0-1x1")
	})
}
