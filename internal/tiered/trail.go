package tiered

import (
	"slices"
	"sync"
)

// A trail keeps a long read from filling the cache with extents that are read only once. The kernel
// would write them to the disk, so a consumer that catches up would run at the disk's write speed,
// and take that from the producers. Evicted early, they never leave the page cache.
//
// It lists the last extents that a consumer has read to their end. One that is read again while it
// is listed shows that caching it pays, so it is not evicted early a second time. The zero value is
// ready, and may be used by many goroutines.
type trail struct {
	mu   sync.Mutex
	keys []pieceKey // oldest first
}

// trailKept is how many of the newest extents of a trail stay cached, for consumers that follow
// closely.
const trailKept = 16

// add notes that an extent was read to its end, and returns the one to evict now, if any. capacity
// is how many extents the cache has room for.
func (t *trail) add(key pieceKey, capacity int) (old pieceKey, evict bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if slices.Contains(t.keys, key) {
		return old, false
	}
	t.keys = append(t.keys, key)
	if n := len(t.keys); n > trailKept {
		old, evict = t.keys[n-1-trailKept], true
		t.keys = t.keys[max(0, n-max(capacity, trailKept)):]
	}
	return old, evict
}
