package storage

import (
	"sync"

	"ottla/internal/base/seqlock"
)

// A commitGate admits a log to commits of the journal, several at a time. They run beside appends,
// and beside a sync of the log's records. Whoever changes more than that closes the gate first, and
// so waits for them: to truncate, seal or close the log, or to sync the names of its files.
type commitGate struct {
	// end is how far the commits in flight reach; zero if there are none. It changes under mu.
	end seqlock.Value[Position]

	mu      sync.Mutex    // guards the rest
	inside  int           // commits
	closers int           // that keep the gate closed
	empty   chan struct{} // closed when the last commit leaves; nil if nobody waits for that
}

// enter reports whether the log may take part in another commit. If so, leave follows.
func (g *commitGate) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closers > 0 {
		return false
	}
	g.inside++
	return true
}

// noteInFlight says that a commit which the log has entered reaches up to a position.
func (g *commitGate) noteInFlight(end Position) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.end.Store(end)
}

func (g *commitGate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inside--
	if g.inside > 0 {
		return
	}
	g.end.Store(Position{})
	if g.empty != nil {
		close(g.empty)
		g.empty = nil
	}
}

// close waits for the log's commits, and admits no others until open. The flush lock is
// held. Calls may be nested.
func (g *commitGate) close() {
	g.mu.Lock()
	g.closers++
	if g.inside > 0 {
		g.empty = make(chan struct{})
	}
	empty := g.empty
	g.mu.Unlock()
	if empty != nil {
		<-empty
	}
}

func (g *commitGate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closers--
}

// submitted returns the position up to which a log is durable, or will be by a commit in flight.
func (g *commitGate) submitted(durableEnd *seqlock.Value[Position]) Position {
	inFlight, durable := g.end.Load(), durableEnd.Load() // in this order, as a commit leaves after it has counted
	if inFlight.Offset > durable.Offset {
		return inFlight
	}
	return durable
}
