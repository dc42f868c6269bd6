package faults

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/transport"
)

// Wrap returns a handler that applies the faults to the requests at one listener. image returns the
// node's current metadata.
func (in *Injector) Wrap(next transport.Handler, listener string, image func() *metadata.Image) transport.Handler {
	return handler{in, next, listener, image}
}

type handler struct {
	injector *Injector
	next     transport.Handler
	listener string
	image    func() *metadata.Image
}

// Handle implements [transport.Handler].
func (h handler) Handle(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	if r.Conn.Listener().Name != h.listener {
		return h.next.Handle(ctx, r)
	}
	var clientID string
	if r.Header.ClientID != nil {
		clientID = *r.Header.ClientID
	}
	fetch, isFetch := r.Body.(*kmsg.FetchRequest)
	if isFetch && fetch.SessionEpoch > 0 && h.injector.needsPartitions(r.Header.Key, clientID) {
		// A fetch in a session names only what has changed. If the session is gone, as after an
		// eviction, the client repeats it at once with all its partitions (KIP-227).
		return protocol.ErrorAnswer(fetch, kerr.FetchSessionIDNotFound.Code), nil
	}
	fault := h.injector.take(r.Header.Key, clientID, topicsOf(r.Body, h.image()))
	if fault == nil {
		return h.next.Handle(ctx, r)
	}
	if err := sleep.For(ctx, fault.Delay); err != nil {
		return transport.Close(err.Error()), nil
	}
	if fault.code != 0 {
		return fail(r.Body, fault.code), nil
	}
	response, pending := h.next.Handle(ctx, r)
	switch {
	case !fault.LoseResponse:
		return response, pending
	case pending != nil:
		return nil, losing{pending}
	}
	return lose(response), nil
}

// fail returns the response to a request that fails with an error code.
func fail(req kmsg.Request, code int16) transport.Response {
	switch req := req.(type) {
	case *kmsg.ProduceRequest:
		if req.Acks == 0 {
			return transport.Close("an injected fault fails a Produce with acks=0")
		}
	case *kmsg.FetchRequest:
		return protocol.FetchErrors(req, code) // at the top, clients expect only errors of sessions
	}
	return protocol.ErrorAnswer(req, code)
}

// lose closes the connection instead of sending a response.
func lose(response transport.Response) transport.Response {
	if w, ok := response.(transport.FrameWriter); ok {
		w.Abandon()
	}
	return transport.Close("an injected fault loses a response")
}

// losing waits until a request has had its whole effect, and then loses the response.
type losing struct{ transport.Pending }

func (l losing) Poll(now time.Time) (transport.Response, bool) {
	response, ok := l.Pending.Poll(now)
	if !ok {
		return nil, false
	}
	return lose(response), true
}
