package ingest

import (
	"slices"
	"strconv"
	"sync"
	"time"
)

// relays are the connections to other leaders. Each carries one request at a time: responses come
// in order, and a quota mutes the whole connection, so a shared one would let one partition or user
// hold up the others.
type relays struct {
	mu sync.Mutex
	// free has for each leader when its connections may be used again.
	free map[int32][]time.Time
}

// use calls send with the purpose of a connection that is free. send returns for how much longer
// the leader will not read from it.
func (r *relays) use(leader int32, send func(purpose string) (busy time.Duration, err error)) error {
	i := r.take(leader)
	busy, err := send("http-" + strconv.Itoa(i))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.free[leader][i] = time.Now().Add(busy)
	return err
}

func (r *relays) take(leader int32) int {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.free == nil {
		r.free = map[int32][]time.Time{}
	}
	i := slices.IndexFunc(r.free[leader], func(t time.Time) bool { return !t.After(now) })
	if i < 0 {
		i, r.free[leader] = len(r.free[leader]), append(r.free[leader], now)
	}
	r.free[leader][i] = now.Add(2 * Timeout) // until use has returned
	return i
}
