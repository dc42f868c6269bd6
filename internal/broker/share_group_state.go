package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/transport"
)

// shareGroupState passes a request of another broker to the share coordinator, which answers later.
func (b *Broker) shareGroupState(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	return answerLater(r, func(req kmsg.Request, done func(kmsg.Response)) { b.Shares.Handle(ctx, req, done) })
}
