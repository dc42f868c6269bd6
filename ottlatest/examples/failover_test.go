package examples

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/ottlatest"
)

// bill is the application. It writes an invoice for each order, and then commits. It repeats a
// commit that fails, as one may while the group moves to another coordinator.
func bill(ctx context.Context, client *kgo.Client) {
	for ctx.Err() == nil {
		for _, order := range client.PollFetches(ctx).Records() {
			if client.ProduceSync(ctx, &kgo.Record{Topic: "invoices", Value: order.Value}).FirstErr() != nil {
				return
			}
		}
		for client.CommitUncommittedOffsets(ctx) != nil && ctx.Err() == nil {
			<-time.After(100 * time.Millisecond)
		}
	}
}

func TestConsumerThroughFailover(t *testing.T) {
	t.Parallel()
	c := ottlatest.New(t, ottlatest.Config{Nodes: 3, Topics: []ottlatest.Topic{{Name: "orders"}, {Name: "invoices"}}})
	c.MoveLeader("orders", 0, 2)
	c.MoveCoordinator("billing", 2)
	run(t, c, "billing", bill)

	order(t, c, "first")
	c.AwaitGroup("billing", "orders")
	c.Inject(ottlatest.Fault{API: "OffsetCommit", Error: "REBALANCE_IN_PROGRESS"})
	c.Kill(2)
	order(t, c, "second")
	c.AwaitGroup("billing", "orders")

	if invoices := c.Records("invoices"); len(invoices) != 2 {
		t.Errorf("two orders have %d invoices", len(invoices))
	}
}
