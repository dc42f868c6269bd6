package broker

import (
	"context"
	"sync"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/transport"
)

// group passes a request about groups to their coordinator, which may answer much later.
func (b *Broker) group(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	return answerLater(r, func(req kmsg.Request, done func(kmsg.Response)) { b.Groups.Handle(ctx, req, done) })
}

// answerLater has handle answer a request, at once or later. handle keeps the request.
func answerLater(r *transport.Request, handle func(req kmsg.Request, done func(kmsg.Response))) (transport.Response, transport.Pending) {
	a := &awaited{wake: r.Wake}
	handle(r.Body, a.done)
	if resp, ok := a.Poll(time.Time{}); ok {
		return resp, nil
	}
	return nil, a
}

// An awaited is a request whose answer another goroutine brings. It is a
// transport.Pending until then.
type awaited struct {
	wake func()
	mu   struct {
		sync.Mutex
		resp    kmsg.Response
		decided func(kmsg.Response) // see whenDecided
	}
}

func (a *awaited) done(resp kmsg.Response) {
	a.mu.Lock()
	if decided := a.mu.decided; decided != nil { // first: once it is polled, the transport changes resp
		a.mu.Unlock()
		decided(resp)
		a.mu.Lock()
	}
	a.mu.resp = resp
	a.mu.Unlock()
	a.wake()
}

// whenDecided implements decision.
func (a *awaited) whenDecided(f func(kmsg.Response)) {
	a.mu.Lock()
	resp := a.mu.resp
	a.mu.decided = f
	a.mu.Unlock()
	if resp != nil {
		f(resp)
	}
}

// Poll implements transport.Pending.
func (a *awaited) Poll(time.Time) (transport.Response, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.resp, a.mu.resp != nil
}

// Deadline implements transport.Pending. The coordinator has its own timeouts.
func (a *awaited) Deadline() time.Time { return time.Time{} }

// Bytes implements transport.Pending. The coordinator limits the memory of members.
func (a *awaited) Bytes() int64 { return int64(unsafe.Sizeof(*a)) }

// Cancel implements transport.Pending. The coordinator notices by itself that a member is silent.
func (a *awaited) Cancel() {}
