package client

import (
	"context"
	"slices"
	"strconv"
	"sync"
)

// maxLanes is how many requests a node forwards at a time.
const maxLanes = 32

// lanes gives each forwarded request a connection of its own. A controller handles the requests of
// a connection one at a time. On a shared one, each would wait for the commits of all before it,
// also of those whose clients have given up. The zero value is ready for use by many goroutines.
type lanes struct {
	mu    sync.Mutex
	taken [maxLanes]bool
	slots chan struct{} // has an element for each lane that is taken
}

// take waits for a free lane, and returns the purpose of its connection. It prefers the lowest, so
// that further connections are only made for concurrent requests. The error is that of ctx.
func (l *lanes) take(ctx context.Context) (purpose string, release func(), err error) {
	l.mu.Lock()
	if l.slots == nil {
		l.slots = make(chan struct{}, maxLanes)
	}
	l.mu.Unlock()
	select {
	case l.slots <- struct{}{}:
	case <-ctx.Done():
		return "", nil, ctx.Err()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	lane := slices.Index(l.taken[:], false)
	l.taken[lane] = true
	if purpose = forClients; lane > 0 {
		purpose += "-" + strconv.Itoa(lane)
	}
	return purpose, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.taken[lane] = false
		<-l.slots
	}, nil
}
