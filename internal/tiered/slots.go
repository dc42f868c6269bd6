package tiered

import (
	"context"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/duty"
)

// slots bound how many tasks run at a time, by a limit that may change. Waiting tasks start in the
// order of their arrival.
type slots struct {
	limit func() int
	mu    struct {
		sync.Mutex
		used    int
		waiting []chan struct{} // each is closed when its task has a slot
	}
}

// limitRecheck is how soon waiting tasks notice a higher limit while no slot is released.
const limitRecheck = time.Second

// acquire waits for a slot. If it returns ctx's error, the caller has none.
func (s *slots) acquire(ctx context.Context) error {
	defer duty.Queue(ctx)()
	granted := make(chan struct{})
	s.update(func() { s.mu.waiting = append(s.mu.waiting, granted) })
	recheck := time.NewTicker(limitRecheck)
	defer recheck.Stop()
	for {
		select {
		case <-granted:
			return nil
		case <-recheck.C:
			s.update(func() {})
		case <-ctx.Done():
			s.update(func() {
				if i := slices.Index(s.mu.waiting, granted); i >= 0 {
					s.mu.waiting = slices.Delete(s.mu.waiting, i, i+1)
				} else {
					s.mu.used--
				}
			})
			return ctx.Err()
		}
	}
}

func (s *slots) release() { s.update(func() { s.mu.used-- }) }

// update runs change under the lock, and then grants the slots that are free.
func (s *slots) update(change func()) {
	limit := s.limit()
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	for ; s.mu.used < limit && len(s.mu.waiting) > 0; s.mu.used++ {
		close(s.mu.waiting[0])
		s.mu.waiting = s.mu.waiting[1:]
	}
}
