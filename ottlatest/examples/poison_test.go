package examples

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/ottlatest"
)

// ship is the application. It sets aside an order that it cannot parse, and goes on.
func ship(ctx context.Context, client *kgo.Client) {
	for ctx.Err() == nil {
		for _, order := range client.PollFetches(ctx).Records() {
			topic := "shipments"
			if !json.Valid(order.Value) {
				topic = "dead-letters"
			}
			if client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: order.Value}).FirstErr() != nil {
				return
			}
		}
		if client.CommitUncommittedOffsets(ctx) != nil {
			return
		}
	}
}

func TestPoisonRecord(t *testing.T) {
	t.Parallel()
	c := ottlatest.New(t, ottlatest.Config{Topics: []ottlatest.Topic{{Name: "orders"}, {Name: "shipments"}, {Name: "dead-letters"}}})
	order(t, c, `{"id": 1}`, `{"id":`, `{"id": 3}`)
	run(t, c, "shipping", ship)
	c.AwaitGroup("shipping", "orders")

	if shipped := c.Records("shipments"); len(shipped) != 2 {
		t.Errorf("%d of the 2 good orders were shipped", len(shipped))
	}
	if dead := c.Records("dead-letters"); len(dead) != 1 || string(dead[0].Value) != `{"id":` {
		t.Errorf("the dead letters are %v", dead)
	}
}
