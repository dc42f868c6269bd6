package tiered

import (
	"context"
	"sync"
	"time"
)

// A pass is one look at all replicas. Its goroutines choose deletions, and share one barrier.
type pass struct {
	claimed bool // the store is this cluster's; else nothing is copied or deleted
	barrier func(context.Context) error
	chosen  chan struct{} // closed when all goroutines have chosen

	mu       sync.Mutex
	choosing int            // goroutines that have yet to call done
	next     *sharedBarrier // has not begun; nil if no goroutine waits for one
}

// A sharedBarrier is one call of Options.Barrier.
type sharedBarrier struct {
	ended chan struct{}
	err   error // set before ended is closed
}

// gatherTimeout is how long a chosen deletion waits for the choices of other partitions. One that
// takes longer, as it copies much, gets a later barrier.
const gatherTimeout = time.Second

// newPass returns a pass. The caller calls done when it has added all goroutines.
func newPass(barrier func(context.Context) error, claimed bool) *pass {
	return &pass{barrier: barrier, claimed: claimed, chosen: make(chan struct{}), choosing: 1}
}

// add announces a goroutine that will call confirm once.
func (p *pass) add() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.choosing++
}

func (p *pass) done() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.choosing--; p.choosing == 0 {
		close(p.chosen)
	}
}

// confirm ends the choosing of a goroutine. If that has chosen something, confirm reports whether a
// barrier has passed that began after the call. Else it returns false at once.
func (p *pass) confirm(ctx context.Context, hasChosen bool) bool {
	if !hasChosen {
		p.done()
		return false
	}
	p.mu.Lock()
	first := p.next == nil
	if first {
		p.next = &sharedBarrier{ended: make(chan struct{})}
	}
	shared := p.next
	p.mu.Unlock()
	p.done()
	if first {
		p.run(ctx, shared)
	}
	<-shared.ended
	return shared.err == nil
}

// run waits for the other goroutines, and then calls the barrier for all that have joined.
func (p *pass) run(ctx context.Context, shared *sharedBarrier) {
	select {
	case <-p.chosen:
	case <-time.After(gatherTimeout):
	case <-ctx.Done():
	}
	p.mu.Lock()
	p.next = nil
	p.mu.Unlock()
	shared.err = p.barrier(ctx)
	close(shared.ended)
}
