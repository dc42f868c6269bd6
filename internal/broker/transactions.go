package broker

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/transport"
)

// transaction passes a request about transactions to their coordinator, which may answer later.
func (b *Broker) transaction(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	return answerLater(r, func(req kmsg.Request, done func(kmsg.Response)) { b.Transactions.Handle(ctx, req, done) })
}

// The purposes of the connections between coordinators and partitions. Producers do not wait for
// markers, which are answered when they are replicated.
const (
	forTransactions = "transactions"
	forMarkers      = "transaction markers"
)

// CallForTransactions sends a request of the transaction coordinator to a broker, which may be this
// one.
func (b *Broker) CallForTransactions(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error) {
	if broker != b.view.NodeID {
		purpose := forTransactions
		if _, ok := req.(*kmsg.WriteTxnMarkersRequest); ok {
			purpose = forMarkers
		}
		return b.peers.CallBroker(ctx, broker, purpose, req)
	}
	ctx = auth.AsNode(ctx)
	answer := make(chan kmsg.Response, 1)
	done := func(resp kmsg.Response) { answer <- resp }
	switch req := req.(type) {
	case *kmsg.AddPartitionsToTxnRequest:
		b.Transactions.Handle(ctx, req, done)
	case *kmsg.WriteTxnMarkersRequest:
		b.writeMarkers(ctx, req, done)
	default:
		panic(fmt.Sprintf("broker: the transaction coordinator sent a %T", req))
	}
	select {
	case resp := <-answer:
		return resp, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
