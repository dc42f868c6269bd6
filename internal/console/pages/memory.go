package pages

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// freshFor is how long an answer is given again, and freshForEach by how much longer it is for
	// each partition of the cluster. So an open page costs no more than 1 % of a core.
	freshFor, freshForEach = time.Second, 2 * time.Millisecond
	freshAtMost            = 10 * time.Second
	forgetAfter            = 20 * time.Second // an answer that nobody asks for
)

// A memory has the last answers, by name. The zero value has none.
type memory struct {
	partitions atomic.Int64 // of the cluster, as far as is known
	mu         sync.Mutex
	answers    map[string]*remembered
}

// A costly answer may take so much work that it stays fresh for longer than others.
type costly interface{ freshAtLeast() time.Duration }

// isFresh reports whether an answer is given again. The caller has its turn.
func (m *memory) isFresh(r *remembered) bool {
	fresh := min(freshFor+freshForEach*time.Duration(m.partitions.Load()), freshAtMost)
	if answer, ok := r.value.(costly); ok {
		fresh = max(fresh, answer.freshAtLeast())
	}
	return time.Since(r.at) < fresh
}

type remembered struct {
	asked time.Time // guarded by memory.mu

	turn  chan struct{} // one slot, taken by the goroutine that reads or sets what follows
	at    time.Time
	value any
	err   error
}

// remember returns the answer called name. It asks if the last one is not fresh any more. Others
// who want the same wait for that answer. An error goes only to those who waited for it.
func remember[T any](ctx context.Context, m *memory, name string, ask func(context.Context) (T, error)) (T, error) {
	r, came := m.named(name), time.Now()
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return *new(T), ctx.Err()
	}
	if !m.isFresh(r) || r.err != nil && !came.Before(r.at) {
		value, err := ask(ctx)
		if ctx.Err() != nil {
			return value, err // who asked has gone, which says nothing about the cluster
		}
		r.value, r.err, r.at = value, err, time.Now()
	}
	return r.value.(T), r.err
}

// Forget has the next page ask the cluster anew, because something was changed.
func (s *Source) Forget() {
	s.memory.mu.Lock()
	defer s.memory.mu.Unlock()
	clear(s.memory.answers)
}

// expire drops the answers that nobody has asked for lately.
func (m *memory) expire() {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.answers, func(_ string, r *remembered) bool { return time.Since(r.asked) > forgetAfter })
}

func (m *memory) named(name string) *remembered {
	m.expire()
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.answers[name]
	if r == nil {
		r = &remembered{turn: make(chan struct{}, 1)}
		if m.answers == nil {
			m.answers = map[string]*remembered{}
		}
		m.answers[name] = r
	}
	r.asked = time.Now()
	return r
}
