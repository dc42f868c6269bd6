package tiered

import (
	"context"
	"sync"
	"time"

	"ottla/internal/storage"
)

// A shelf loads things when they are first asked for, and keeps as many as there is room for. Each
// is loaded once, however many ask, and to its end, also if nobody waits any more.
type shelf[K comparable, V any] struct {
	ctx     context.Context // ends the loading
	loading sync.WaitGroup
	slots   slots        // one for each thing that is being loaded
	size    func() int64 // how much there may be together, in the unit of get
	drop    func(V)      // takes back what is on the shelf no more
	mu      struct {
		sync.Mutex
		items map[K]*item[V]
		used  int64
		freed chan struct{} // closed when something may have made room
	}
}

type item[V any] struct {
	done  chan struct{} // closed when it is loaded, or that has failed
	value V
	err   error
	size  int64
	asked time.Time // for the last time
	taken bool      // by somebody who had asked for it
}

func (it *item[V]) isDone() bool {
	select {
	case <-it.done:
		return true
	default:
		return false
	}
}

// isEvictable reports whether an item is loaded, and no reader is still to take it. The shelf is
// locked.
func (it *item[V]) isEvictable() bool {
	return it.isDone() && it.err == nil && (it.taken || time.Since(it.asked) > untaken)
}

const (
	// untaken is how long something stays that was loaded and not taken yet. Without that, readers
	// of more than there is room for would take it from each other, and none would get on.
	untaken = 30 * time.Second
	// retryAfter is how long an error is the answer before the next try.
	retryAfter = time.Second
)

func newShelf[K comparable, V any](ctx context.Context, atATime func() int, size func() int64, drop func(V)) *shelf[K, V] {
	s := &shelf[K, V]{ctx: ctx, slots: slots{limit: atATime}, size: size, drop: drop}
	s.mu.items, s.mu.freed = map[K]*item[V]{}, make(chan struct{})
	return s
}

// get returns the item of a key. If there is none, load begins to make one of that size, and
// arrived is called when it is there or has failed, by a goroutine that may not be kept.
func (s *shelf[K, V]) get(key K, size int64, load func(context.Context) (V, error), arrived func()) *item[V] {
	s.mu.Lock()
	defer s.mu.Unlock()
	if it := s.mu.items[key]; it != nil {
		it.asked = time.Now()
		return it
	}
	it := &item[V]{done: make(chan struct{}), size: size, asked: time.Now()}
	s.mu.items[key] = it
	s.loading.Go(func() {
		s.load(key, it, load)
		arrived()
	})
	return it
}

// take returns the value of an item. The error is storage.ErrRemote while that is being loaded.
func (s *shelf[K, V]) take(it *item[V]) (v V, err error) {
	if !it.isDone() {
		return v, storage.ErrRemote
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	it.taken = true
	return it.value, it.err
}

// await returns the value of an item, once it is there.
func (s *shelf[K, V]) await(ctx context.Context, it *item[V]) (v V, err error) {
	select {
	case <-it.done:
		return s.take(it)
	case <-ctx.Done():
		return v, ctx.Err()
	}
}

// evict evicts the loaded values for which match reports true. It calls that under the lock.
func (s *shelf[K, V]) evict(match func(K, *item[V]) bool) {
	var gone []V
	s.mu.Lock()
	for key, it := range s.mu.items {
		if it.isDone() && it.err == nil && match(key, it) {
			delete(s.mu.items, key)
			s.freeLocked(it)
			gone = append(gone, it.value)
		}
	}
	s.mu.Unlock()
	for _, v := range gone {
		s.drop(v)
	}
}

// expire evicts the loaded values that were last asked for before a time.
func (s *shelf[K, V]) expire(before time.Time) {
	s.evict(func(_ K, it *item[V]) bool { return it.isEvictable() && it.asked.Before(before) })
}

// loaded returns all that is on the shelf.
func (s *shelf[K, V]) loaded() (all []V) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, it := range s.mu.items {
		if it.isDone() && it.err == nil {
			all = append(all, it.value)
		}
	}
	return all
}

func (s *shelf[K, V]) load(key K, it *item[V], load func(context.Context) (V, error)) {
	defer close(it.done)
	if it.err = s.makeRoom(it.size); it.err == nil {
		if it.err = s.slots.acquire(s.ctx); it.err == nil {
			it.value, it.err = load(s.ctx)
			s.slots.release()
		}
		if it.err != nil {
			s.mu.Lock()
			s.freeLocked(it)
			s.mu.Unlock()
		}
	}
	if it.err != nil {
		time.AfterFunc(retryAfter, func() {
			s.mu.Lock()
			delete(s.mu.items, key)
			s.mu.Unlock()
		})
	}
}

// makeRoom returns when there is room for so much, which then counts as used.
func (s *shelf[K, V]) makeRoom(size int64) error {
	for {
		var gone []V
		s.mu.Lock()
		for s.mu.used > 0 && s.mu.used+size > s.size() {
			key, it := s.oldestLocked()
			if it == nil {
				break
			}
			delete(s.mu.items, key)
			s.freeLocked(it)
			gone = append(gone, it.value)
		}
		fits := s.mu.used == 0 || s.mu.used+size <= s.size()
		if fits {
			s.mu.used += size
		}
		freed := s.mu.freed
		s.mu.Unlock()
		for _, v := range gone {
			s.drop(v)
		}
		if fits {
			return nil
		}
		patience := time.NewTimer(time.Second) // something may have waited long enough to be taken
		select {
		case <-freed:
		case <-patience.C:
		case <-s.ctx.Done():
			return s.ctx.Err()
		}
		patience.Stop()
	}
}

// oldestLocked returns the item that was not asked for for longest, of those that may go; nil if
// none may.
func (s *shelf[K, V]) oldestLocked() (oldest K, it *item[V]) {
	for key, i := range s.mu.items {
		if i.isEvictable() && (it == nil || i.asked.Before(it.asked)) {
			oldest, it = key, i
		}
	}
	return oldest, it
}

func (s *shelf[K, V]) freeLocked(it *item[V]) {
	s.mu.used -= it.size
	close(s.mu.freed)
	s.mu.freed = make(chan struct{})
}
