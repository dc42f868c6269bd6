package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/transport"
)

// initProducerID returns a producer id: for a transactional id that of its last producer, with a
// new epoch, otherwise one that no other producer has.
func (b *Broker) initProducerID(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	req := r.Body.(*kmsg.InitProducerIDRequest)
	if req.TransactionalID != nil {
		return b.transaction(ctx, r)
	}
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	// Who may write to any topic may also write idempotently (KIP-679).
	if !b.authorizer.AllowsCluster(auth.Quietly(ctx), auth.IdempotentWrite) && !b.authorizer.AllowsAny(ctx, auth.Write, auth.Topic) {
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return resp, nil
	}
	id, err := b.ProducerIDs.Next(ctx)
	if err != nil {
		b.logger.Warn("no producer id is available", "error", err)
		resp.ErrorCode = kerr.CoordinatorLoadInProgress.Code // clients retry it (KAFKA-10305)
		return resp, nil
	}
	resp.ProducerID, resp.ProducerEpoch = id, 0
	return resp, nil
}
