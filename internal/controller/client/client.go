package broker

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/quorum"
	"ottla/internal/transport"
)

// controllers sends requests to the controllers. The active one may be in this process: then it is
// a function call, else it goes over TCP. Callers do not see the difference.
type controllers struct {
	quorum  quorum.Quorum
	nodeID  int32
	local   call // this node's own controller; nil if it has none
	nodes   *transport.Nodes
	timeout time.Duration // controller.socket.timeout.ms: how long forward goes on asking
}

// What this node asks other nodes for. Each purpose has a connection of its own.
const (
	forMetadata    = "metadata"     // the observer's fetches, which wait for news
	forHeartbeats  = "heartbeats"   // and registrations
	forClients     = "forward"      // requests that clients sent to this broker
	forPartitions  = "partitions"   // changes of ISRs and log directories
	forProducerIDs = "producer-ids" // blocks of them
	forRaft        = "raft"         // between controllers
	forFormation   = "formation"    // likewise, while a new cluster forms
	forLoads       = "loads"        // reports of this broker's load
	forWatching    = "watch"        // nothing: a controller notices when it ends
)

// attemptTimeout bounds one attempt to get an answer from the active controller. If that one has
// vanished, another may have been elected by then.
const attemptTimeout = 5 * time.Second

// controllerPause is how long forward waits before it asks again, while there is no active
// controller.
const controllerPause = 20 * time.Millisecond

// errNoController says that this node knows of no active controller.
var errNoController = errors.New("the active controller is not known: the metadata quorum has no leader, or it cannot be reached")

// active returns a function that sends a request to the active controller, once, on the connection
// for that purpose.
func (c *controllers) active(purpose string) call {
	return func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		leader, _ := c.quorum.Leader()
		if leader == c.nodeID && c.local != nil {
			return c.local(ctx, req)
		}
		endpoint, ok := c.quorum.LeaderEndpoint()
		if !ok {
			return nil, errNoController
		}
		return c.nodes.Call(ctx, endpoint.String(), purpose, req)
	}
}

// askControllerAt asks the controller at an endpoint for metadata, whether it leads or not.
func (n *Node) askControllerAt(ctx context.Context, endpoint quorum.Endpoint, req kmsg.Request) (kmsg.Response, error) {
	return n.quorumNodes.Call(ctx, endpoint.String(), forMetadata, req)
}

// forward has the active controller answer a request. A client's request travels in an Envelope,
// with the client's principal and address (KIP-590). One of this node itself goes as it is. While
// there is no active controller, forward asks again until the timeout, or until that of the request
// if it has a shorter one.
func (c *controllers) forward(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	sent, timeout := req, c.timeout
	if !auth.IsNode(ctx) {
		sent = seal(ctx, req)
	}
	if r, ok := req.(kmsg.TimeoutRequest); ok && r.Timeout() > 0 {
		timeout = min(timeout, time.Duration(r.Timeout())*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		asked, epoch := c.quorum.Leader()
		resp, err := c.attempt(ctx, forClients, sent)
		if err == nil {
			if resp, err = unseal(resp, req); err == nil {
				return resp, nil
			}
		}
		now, nowEpoch := c.quorum.Leader()
		vanished := errors.Is(err, context.DeadlineExceeded) && (now != asked || nowEpoch != epoch)
		if !vanished && !worthAskingAgain(err) {
			return nil, err
		}
		if sleep.For(ctx, controllerPause) != nil {
			return nil, fmt.Errorf("%w (last: %w)", ctx.Err(), err)
		}
	}
}

// attempt sends a request to the active controller, once, and waits up to attemptTimeout.
func (c *controllers) attempt(ctx context.Context, purpose string, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	return c.active(purpose)(ctx, req)
}

// worthAskingAgain reports whether an error says that there is no active controller just now.
func worthAskingAgain(err error) bool {
	var broken *transport.ConnectionError
	return errors.As(err, &broken) || errors.Is(err, errNoController) || errors.Is(err, kerr.NotController)
}

// seal returns the Envelope for a client's request.
func seal(ctx context.Context, req kmsg.Request) *kmsg.EnvelopeRequest {
	session := auth.From(ctx)
	e := kmsg.NewPtrEnvelopeRequest()
	e.RequestData = req.AppendTo(protocol.AppendRequestHeader(nil, req, 0, &session.ClientID))
	e.RequestPrincipal = records.AppendValue(nil, &records.DefaultPrincipalData{Type: session.Principal.Type, Name: session.Principal.Name, TokenAuthenticated: session.ByToken}, 0)
	if ip, err := netip.ParseAddr(session.Host); err == nil { // it may have a zone
		e.ClientHostAddress = ip.Unmap().AsSlice()
	}
	return e
}

// unseal returns the answer to req. That may be in the answer to its Envelope. The error is
// NOT_CONTROLLER if another controller must be asked.
func unseal(answer kmsg.Response, req kmsg.Request) (kmsg.Response, error) {
	e, sealed := answer.(*kmsg.EnvelopeResponse)
	switch {
	case !sealed && protocol.HasCode(answer, kerr.NotController.Code):
		return nil, kerr.NotController
	case !sealed:
		return answer, nil
	case e.ErrorCode != 0:
		return nil, kerr.ErrorForCode(e.ErrorCode)
	}
	_, resp, err := protocol.ParseResponse(e.ResponseData, req)
	if err != nil {
		return nil, fmt.Errorf("answer of the controller: %w", err)
	}
	return resp, nil
}
