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
	if !s.enter() {
		return ErrClosed
	}
	defer s.wait.Done()
	client, woken := auth.From(ctx), make(chan struct{}, 1)
	c := &Conn{server: s, listener: &listener{Listener: Listener{Name: client.Listener, Kind: protocol.OnBroker}}, host: client.Host, ctx: ctx}
	defer c.usage.Close()

	r := slots.Get().(*slot)
	r.req = Request{
		Header: protocol.RequestHeader{Key: req.Key(), Version: req.GetVersion(), ClientID: &client.ClientID},
		Body:   req, Received: time.Now(), Conn: c, Wake: func() { sleep.Wake(woken) }, slot: r,
	}
	r.req.API, _ = protocol.Lookup(req.Key())
	r.handling = r.req.Received
	r.response, r.pending = s.options.Handler.Handle(ctx, &r.req)
	r.req.Body, r.handled = nil, time.Now() // the request stays the caller's
	if r.pending == nil {
		r.answered(r.response, r.handled)
	} else if err := s.await(ctx, r, woken); err != nil {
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

// enter has Close wait for the caller, unless the server is closed already.
func (s *Server) enter() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	open := s.ctx.Err() == nil
	if open {
		s.wait.Add(1)
	}
	return open
}

// await polls a pending response until it is known.
func (s *Server) await(ctx context.Context, r *slot, woken <-chan struct{}) error {
	if deadline := r.pending.Deadline(); !deadline.IsZero() {
		defer time.AfterFunc(max(time.Until(deadline), 1), r.req.Wake).Stop() // see wakeAtLocked
	}
	for r.pending != nil {
		select {
		case <-woken:
			now := time.Now()
			r.poll(now, now)
		case <-ctx.Done():
			return ctx.Err()
		case <-s.ctx.Done():
			return ErrClosed
		}
	}
	return nil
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
