package examples

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/ottlatest"
)

// placeOrder is the application. Its producer is idempotent, as is franz-go's default, so the
// broker recognizes a retry.
func placeOrder(ctx context.Context, brokers []string, order string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		return err
	}
	defer client.Close()
	return client.ProduceSync(ctx, kgo.StringRecord(order)).FirstErr()
}

func TestRetryDoesNotDuplicate(t *testing.T) {
	t.Parallel()
	c := ottlatest.New(t, ottlatest.Config{Topics: []ottlatest.Topic{{Name: "orders"}}})
	c.Inject(ottlatest.Fault{API: "Produce", Topic: "orders", LoseResponse: true})

	if err := placeOrder(t.Context(), c.Addrs(), "a book"); err != nil {
		t.Fatal(err)
	}
	if orders := c.Records("orders"); len(orders) != 1 {
		t.Errorf("the order was stored %d times", len(orders))
	}
}
