package writer

import (
	"context"
	"io"
	"iter"
	"sync"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/objstore"
	"ottla/internal/schema"
	"ottla/internal/table"
)

const (
	// timeSlice is how long a goroutine computes before it offers its core to others. On a small
	// machine a request can wait that long, so it shows in the p99 of producers.
	timeSlice = time.Millisecond
	// Timers are too coarse for less than minRest. maxRest is for a process that was suspended.
	minRest, maxRest = time.Millisecond, 5 * time.Second
)

// A pacer keeps one goroutine within the budget's CPU time. The goroutine computes only while it
// holds one of the budget's cores, and does its I/O without. Work is measured by the clock, so
// tables get less when the machine is busy.
type pacer struct {
	budget *budget
	since  time.Time     // when it took a core; zero while it has none
	owed   time.Duration // rest
}

// compute calls work with a core. All I/O of work must go through wait.
func (p *pacer) compute(ctx context.Context, work func() error) error {
	p.take(ctx)
	defer p.give(ctx)
	return work()
}

// wait calls blocking without a core.
func (p *pacer) wait(ctx context.Context, blocking func()) {
	if p.give(ctx) {
		defer p.take(ctx)
	}
	blocking()
}

// request is wait for a request within the cluster.
func (p *pacer) request(ctx context.Context, send func(context.Context)) {
	p.wait(ctx, func() {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		send(ctx)
	})
}

// yield rests if the time slice is over.
func (p *pacer) yield(ctx context.Context) {
	if time.Since(p.since) >= timeSlice && p.give(ctx) {
		p.take(ctx)
	}
}

// take returns without a core if ctx ends. The work then fails at its next I/O.
func (p *pacer) take(ctx context.Context) {
	if p.budget.cores.acquire(ctx) == nil {
		p.since = time.Now()
	}
}

// give rests before it releases the core, so that no other table uses that meanwhile.
func (p *pacer) give(ctx context.Context) (held bool) {
	if p.since.IsZero() {
		return false
	}
	if p.owed += time.Duration(float64(time.Since(p.since)) * p.budget.rest); p.owed >= minRest {
		_ = sleep.For(ctx, min(p.owed, maxRest))
		p.owed = 0
	}
	p.since = time.Time{}
	p.budget.cores.release()
	return true
}

// A pacedStore is a store for the goroutine of a pacer.
type pacedStore struct {
	store objstore.Store
	pacer *pacer
}

func (s pacedStore) Put(ctx context.Context, name string, data io.ReaderAt, size int64) (err error) {
	s.pacer.wait(ctx, func() { err = s.store.Put(ctx, name, data, size) })
	return err
}

func (s pacedStore) Delete(ctx context.Context, name string) (err error) {
	s.pacer.wait(ctx, func() { err = s.store.Delete(ctx, name) })
	return err
}

func (s pacedStore) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		s.pacer.wait(ctx, func() { s.store.List(ctx, prefix)(yield) })
	}
}

// Get gives the core up until the body is closed. Tables read a body whole before they decode it.
func (s pacedStore) Get(ctx context.Context, name string, off, n int64) (io.ReadCloser, error) {
	if !s.pacer.give(ctx) {
		return s.store.Get(ctx, name, off, n)
	}
	body, err := s.store.Get(ctx, name, off, n)
	if err != nil {
		s.pacer.take(ctx)
		return nil, err
	}
	return pacedBody{body, sync.OnceFunc(func() { s.pacer.take(ctx) })}, nil
}

type pacedBody struct {
	io.ReadCloser
	closed func()
}

func (b pacedBody) Close() error {
	defer b.closed()
	return b.ReadCloser.Close()
}

// pacedSchemas is a registry for the goroutine of a pacer.
type pacedSchemas struct {
	schemas table.Schemas
	pacer   *pacer
}

func (s pacedSchemas) Schema(ctx context.Context, id schema.ID, subject string) (found schema.Schema, err error) {
	s.pacer.request(ctx, func(ctx context.Context) { found, err = s.schemas.Schema(ctx, id, subject) })
	return found, err
}

func (s pacedSchemas) Latest(ctx context.Context, subject string) (found schema.Schema, format schema.Type, err error) {
	s.pacer.request(ctx, func(ctx context.Context) { found, format, err = s.schemas.Latest(ctx, subject) })
	return found, format, err
}
