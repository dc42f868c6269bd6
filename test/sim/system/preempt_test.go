//go:build slow

package system

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/sleep"
)

// In a bubble no time passes between two locks, so nothing that needs a disk or the network can
// happen there. On a busy machine a goroutine stands still at any point, for any time.

// A preemption holds some requests of a machine up. machine.mu guards it.
type preemption struct {
	delay time.Duration
	every int
	count int // of the requests so far
}

func drawPreempt(d *draw) string {
	return fmt.Sprintf("%s delay=%s every=%d", drawNodeFault(d), pick(d, "20ms", "300ms", "2s"), pick(d, 1, 3, 17))
}

// preemptRequests has requests to the partitions of a node stand still for a "delay", once they
// have checked its role and leader epoch. With "every", only each so many of them do.
func preemptRequests(r *run, s step) {
	m, p := r.target(s), &preemption{delay: s.duration("delay"), every: max(s.int("every"), 1)}
	m.update(func() { m.preempts = append(m.preempts, p) })
	r.sleep(s.duration("for"))
	m.update(func() {
		m.preempts = slices.DeleteFunc(m.preempts, func(other *preemption) bool { return other == p })
	})
	r.sleep(p.delay) // the last request goes on
}

// preempt is the node's option Preempt.
func (m *machine) preempt() {
	var delay time.Duration
	m.mu.Lock()
	for _, p := range m.preempts {
		if p.count++; p.count%p.every == 0 {
			delay += p.delay
		}
	}
	m.mu.Unlock()
	if delay > 0 {
		_ = sleep.For(context.Background(), delay) // this context does not end
	}
}

// outlastsClients reports whether the node's work advances, but too slowly for the test's clients.
// The first write of a transaction is preempted twice: at its coordinator, and at the partition.
func (m *machine) outlastsClients() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.preempts, func(p *preemption) bool { return p.every == 1 && 2*p.delay > requestTimeout })
}
