package transport

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
)

// Call has the handler serve a request that came by another protocol, as if the client of ctx's
// session had sent it on a connection of its own. The response, which must be a kmsg.Response, is
// valid only until read returns. The caller has to keep the client to its throttle time.
//
// After an error, which is ctx's or says why a connection would have been closed, the request may
// have taken effect.
func (s *Server) Call(ctx context.Context, req kmsg.Request, read func(kmsg.Response)) error {
	c := s.takeCaller()
	if c == nil {
		return ErrClosed
	}
	defer s.putCaller(c)
	client := auth.From(ctx)
	c.ctx, c.host, c.listener.Name = ctx, client.Host, client.Listener

	r := slots.Get().(*slot)
	r.req = Request{
		Header: protocol.RequestHeader{Key: req.Key(), Version: req.GetVersion(), ClientID: &client.ClientID},
		Body:   req, Received: time.Now(), Conn: &c.Conn, Wake: c.wake, slot: r,
	}
	r.req.API, _ = protocol.Lookup(req.Key())
	r.handling = r.req.Received
	r.response, r.pending = s.options.Handler.Handle(ctx, &r.req)
	r.req.Body, r.handled = nil, time.Now() // the request stays the caller's
	if r.pending == nil {
		r.answered(r.response, r.handled)
	} else if err := c.await(r); err != nil {
		r.abandon()
		return err
	}
	defer r.recycle()
	if end, closes := r.response.(closeResponse); closes {
		return fmt.Errorf("the broker refuses requests: %w", end.why)
	}
	resp := r.response.(kmsg.Response)
	s.noteResponse(&r.req, resp)
	s.answered(r, r.known)
	read(resp)
	return nil
}

// A caller is a connection without a socket, for one [Server.Call] at a time. The server keeps the
// idle ones: a new one costs more than a small Produce request does.
type caller struct {
	Conn
	woken   chan struct{}
	wake    func()
	timer   *time.Timer
	timerAt time.Time
}

// takeCaller has Close wait for putCaller. It returns nil if the server is closed already.
func (s *Server) takeCaller() *caller {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return nil
	}
	s.wait.Add(1)
	if n := len(s.mu.callers); n > 0 {
		c := s.mu.callers[n-1]
		s.mu.callers = s.mu.callers[:n-1]
		return c
	}
	c := &caller{Conn: Conn{server: s, listener: &listener{Listener: Listener{Kind: protocol.OnBroker}}}, woken: make(chan struct{}, 1)}
	c.wake = func() { sleep.Wake(c.woken) }
	return c
}

func (s *Server) putCaller(c *caller) {
	c.ctx = nil
	s.mu.Lock()
	s.mu.callers = append(s.mu.callers, c)
	s.mu.Unlock()
	s.wait.Done()
}

// await polls a pending response until it is known.
func (c *caller) await(r *slot) error {
	for now := r.handled; r.pending != nil; {
		c.wakeAt(r.pending.Deadline(), now)
		select {
		case <-c.woken:
			now = time.Now()
			r.poll(now, now)
		case <-c.ctx.Done():
			return c.ctx.Err()
		case <-c.server.ctx.Done():
			return ErrClosed
		}
	}
	return nil
}

// wakeAt has await poll at t at the latest, unless t is zero. See [answers.wakeAtLocked].
func (c *caller) wakeAt(t, now time.Time) {
	if t.IsZero() || c.timerAt.After(now) && !c.timerAt.After(t) {
		return
	}
	if c.timerAt = t; c.timer == nil {
		c.timer = time.AfterFunc(max(t.Sub(now), 1), c.wake)
	} else {
		c.timer.Reset(max(t.Sub(now), 1))
	}
}

// A Claim is what a request of another protocol holds of a [Budget]. The zero value holds nothing.
// One goroutine at a time may use it.
type Claim struct{ claim claim }

// Take takes n more bytes of a budget, and waits for them if need be. It fails when ctx ends.
func (c *Claim) Take(ctx context.Context, b *Budget, n int) error {
	return c.claim.take(ctx, &b.clients, int64(n))
}

// Release gives everything back.
func (c *Claim) Release() { c.claim.release() }
