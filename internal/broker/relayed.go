package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/protocol/relay"
	"ottla/internal/transport"
)

// relayed returns the context of the client for which another broker sends a Produce request, or
// else ctx. It returns a response instead if the sender may not act for others.
func (b *Broker) relayed(ctx context.Context, r *transport.Request) (context.Context, transport.Response) {
	req, ok := r.Body.(*kmsg.ProduceRequest)
	if !ok || req.UnknownTags.Len() == 0 {
		return ctx, nil
	}
	switch client, err := relay.Client(req); {
	case err != nil:
		return ctx, transport.Close(err.Error())
	case client == nil:
		return ctx, nil
	case b.authorizer.AllowsCluster(ctx, auth.ClusterAction):
		return auth.With(ctx, client), nil
	case req.Acks == acksNone:
		return ctx, transport.Close("produce with acks=0: only a node may relay a request")
	}
	r.ErrorCode = kerr.ClusterAuthorizationFailed.Code
	return ctx, errcode.Response[*kmsg.ProduceResponse](req, kerr.ClusterAuthorizationFailed)
}
