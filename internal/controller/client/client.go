// Package client is how a node sends requests to the active controller. [Client] finds it and
// forwards the requests of clients, and [Contact] knows whether it still responds.
package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/sleep"
	"ottla/internal/errcode"
	"ottla/internal/quorum"
	"ottla/internal/transport"
)

// A Call sends a request, directly or over TCP, and returns the response.
type Call func(ctx context.Context, req kmsg.Request) (kmsg.Response, error)

// A Client sends requests to the active controller. That may be in this process: then it is a
// function call, else it goes over TCP. Callers do not see the difference.
//
// Callers name a purpose. Each purpose has a connection of its own, so that a slow request holds up
// no others.
type Client struct {
	Quorum  quorum.Quorum
	NodeID  int32
	Local   Call // this node's own controller; nil if it has none
	Nodes   *transport.Nodes
	Timeout time.Duration // controller.socket.timeout.ms: how long Forward keeps trying
	lanes   lanes
}

// Purposes of connections.
const (
	ForHeartbeats = "heartbeats" // and registrations
	forClients    = "forward"    // requests that clients sent to this broker; see lanes
)

// AttemptTimeout bounds one attempt to get an answer from the active controller. If that one has
// vanished, another may have been elected by then.
const AttemptTimeout = 5 * time.Second

// controllerPause is how long Forward waits before it asks again, while there is no active
// controller.
const controllerPause = 20 * time.Millisecond

// errNoController says that this node knows of no active controller.
var errNoController = errcode.New(kerr.NotController, "the active controller is not known: the metadata quorum has no leader, or it cannot be reached")

// Active returns a function that sends a request to the active controller, once, on the connection
// for that purpose. If that has to be made first, and another controller becomes active meanwhile,
// the function fails at once: the address of a controller that has stopped may hang.
func (c *Client) Active(purpose string) Call {
	return func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		leader, epoch := c.Quorum.Leader()
		if leader == c.NodeID && c.Local != nil {
			return c.Local(ctx, req)
		}
		endpoint, ok := c.Quorum.LeaderEndpoint()
		if !ok {
			return nil, errNoController
		}
		connecting, stop := c.duringEpoch(ctx, epoch)
		_, err := c.Nodes.Connect(connecting, endpoint.String(), purpose)
		stop()
		if err != nil {
			return nil, err
		}
		return c.Nodes.Call(ctx, endpoint.String(), purpose, req)
	}
}

// leaderCheck is how often a request that waits checks which controller is active.
const leaderCheck = 100 * time.Millisecond

// Urgent is [Client.Active] for requests that may be repeated. It stops waiting as soon as another
// controller is active: the old one may be frozen.
func (c *Client) Urgent(purpose string) Call {
	return func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		_, epoch := c.Quorum.Leader()
		ctx, stop := c.duringEpoch(ctx, epoch)
		defer stop()
		return c.Active(purpose)(ctx, req)
	}
}

// duringEpoch returns a context that also ends when the quorum has left an epoch. The caller must
// call stop.
func (c *Client) duringEpoch(ctx context.Context, epoch int32) (_ context.Context, stop func()) {
	var watcher sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	watcher.Go(func() {
		for sleep.For(ctx, leaderCheck) == nil {
			if _, now := c.Quorum.Leader(); now != epoch {
				cancel()
			}
		}
	})
	return ctx, func() {
		cancel()
		watcher.Wait()
	}
}

// Forward has the active controller answer a request. A client's request travels in an Envelope,
// with the client's principal and address (KIP-590). One of this node itself goes as it is. While
// there is no active controller, Forward asks again until the timeout, or until that of the request
// if it has a shorter one.
func (c *Client) Forward(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	sent, timeout := req, c.Timeout
	if !auth.IsNode(ctx) {
		defer withoutLegacyVersion(req)()
		sent = seal(ctx, req)
	}
	if r, ok := req.(kmsg.TimeoutRequest); ok && r.Timeout() > 0 {
		timeout = min(timeout, time.Duration(r.Timeout())*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	lane, release, err := c.lanes.take(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	for {
		asked, epoch := c.Quorum.Leader()
		resp, err := c.Attempt(ctx, lane, sent)
		if err == nil {
			if resp, err = unseal(resp, req); err == nil {
				return resp, nil
			}
		}
		now, nowEpoch := c.Quorum.Leader()
		vanished := errors.Is(err, context.DeadlineExceeded) && (now != asked || nowEpoch != epoch)
		if !vanished && !IsUnavailable(err) {
			return nil, err
		}
		if sleep.For(ctx, controllerPause) != nil {
			return nil, fmt.Errorf("%w (last: %w)", ctx.Err(), err)
		}
	}
}

// Attempt sends a request to the active controller, once, and waits up to AttemptTimeout.
func (c *Client) Attempt(ctx context.Context, purpose string, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, AttemptTimeout)
	defer cancel()
	return c.Active(purpose)(ctx, req)
}

// IsUnavailable reports whether an error says that there is no active controller just now.
func IsUnavailable(err error) bool {
	var broken *transport.ConnectionError
	return errors.As(err, &broken) || errors.Is(err, kerr.NotController)
}
