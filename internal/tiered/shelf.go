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
	// hold is how long something stays that is not taken yet, after it was loaded or last asked
	// for, but not beyond untaken. Without that, readers of more than there is room for would take
	// it from each other, and load it again and again.
	hold time.Duration
	mu   struct {
		sync.Mutex
		items map[K]*item[V]
		used  int64
		freed chan struct{} // closed when something may have made room
	}
}

type item[V any] struct {
	done   chan struct{} // closed when it is loaded, or that has failed
	value  V
	err    error
	size   int64
	asked  time.Time // for the last time
	loaded time.Time
	taken  bool // by a reader that needs it no more
}

func (it *item[V]) isDone() bool {
	select {
	case <-it.done:
		return true
	default:
		return false
	}
}

// peek returns the item's value, which stays held. The error is storage.ErrRemote while that is
// being loaded.
func (it *item[V]) peek() (v V, err error) {
	if !it.isDone() {
		return v, storage.ErrRemote
	}
	return it.value, it.err
}

// isEvictableLocked reports whether an item is loaded, and no reader is still to take it.
func (s *shelf[K, V]) isEvictableLocked(it *item[V]) bool {
	return it.isDone() && it.err == nil && (it.taken || time.Since(it.loaded) > untaken || min(time.Since(it.loaded), time.Since(it.asked)) > s.hold)
}

const (
	// untaken is how long a reader may take to come back for what it has asked for.
	untaken = 30 * time.Second
	// retryAfter is how long an error is the answer before the next try.
	retryAfter = time.Second
)

func newShelf[K comparable, V any](ctx context.Context, atATime func() int, size func() int64, drop func(V)) *shelf[K, V] {
	s := &shelf[K, V]{ctx: ctx, slots: slots{limit: atATime}, size: size, drop: drop, hold: untaken}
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
	if !it.taken {
		it.taken = true
		s.wakeLocked()
	}
	return it.value, it.err
}

// mayPrefetch reports whether a key is there, or its size and all that readers are still to take
// stay within a limit.
func (s *shelf[K, V]) mayPrefetch(key K, size, limit int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.items[key] != nil || s.mu.used+size <= limit {
		return true
	}
	since := time.Now().Add(-untaken)
	for _, it := range s.mu.items {
		if !it.taken && it.asked.After(since) {
			size += it.size
		}
	}
	return size <= limit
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

// evictOldest evicts the least recently used value that may go and matches, and reports whether
// there was one. It calls match under the lock.
func (s *shelf[K, V]) evictOldest(match func(V) bool) bool {
	s.mu.Lock()
	v, ok := s.removeOldestLocked(match)
	s.mu.Unlock()
	if ok {
		s.drop(v)
	}
	return ok
}

// expire evicts the loaded values that were last asked for before a time.
func (s *shelf[K, V]) expire(before time.Time) {
	s.evict(func(_ K, it *item[V]) bool { return s.isEvictableLocked(it) && it.asked.Before(before) })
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
			it.loaded = time.Now()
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
			v, ok := s.removeOldestLocked(func(V) bool { return true })
			if !ok {
				break
			}
			gone = append(gone, v)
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
		select {
		case <-freed:
		case <-time.After(time.Second): // something may have waited long enough to be taken
		case <-s.ctx.Done():
			return s.ctx.Err()
		}
	}
}

// removeOldestLocked removes the least recently used item that may go and matches. The caller drops
// its value. ok is false if there is none.
func (s *shelf[K, V]) removeOldestLocked(match func(V) bool) (v V, ok bool) {
	var oldestKey K
	var oldest *item[V]
	for key, it := range s.mu.items {
		if s.isEvictableLocked(it) && (oldest == nil || it.asked.Before(oldest.asked)) && match(it.value) {
			oldestKey, oldest = key, it
		}
	}
	if oldest == nil {
		return v, false
	}
	delete(s.mu.items, oldestKey)
	s.freeLocked(oldest)
	return oldest.value, true
}

func (s *shelf[K, V]) freeLocked(it *item[V]) {
	s.mu.used -= it.size
	s.wakeLocked()
}

// wakeLocked has the loads that wait for space look again.
func (s *shelf[K, V]) wakeLocked() {
	close(s.mu.freed)
	s.mu.freed = make(chan struct{})
}
