package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/transport"
)

// changeDelegationToken has the controller make, renew or end a token.
func (b *Broker) changeDelegationToken(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	if refused := b.authorizer.RefuseTokenRequest(ctx, r.Body); refused != nil {
		return refused, nil
	}
	return b.forwarder.Forward(b.authorizer.ForToken(ctx), r.Body), nil
}

// describeDelegationToken lists the tokens that the client may see.
func (b *Broker) describeDelegationToken(ctx context.Context, req *kmsg.DescribeDelegationTokenRequest) *kmsg.DescribeDelegationTokenResponse {
	return b.authorizer.DescribeTokens(ctx, req)
}
