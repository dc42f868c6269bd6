package admin_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/admin"
)

// TestHeldConnection: the connection counts as closed after a restart, although the address
// responds again.
func TestHeldConnection(t *testing.T) {
	start := func(address string) *ottla.Broker {
		b, err := ottla.Start(t.Context(), ottla.Config{Properties: map[string]string{"listeners": "PLAINTEXT://" + address + ",CONTROLLER://127.0.0.1:0"}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = b.Close() })
		return b
	}
	b := start("127.0.0.1:0")
	address := b.Addr()
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	held := admin.HoldConnection(t.Context(), client, address, time.Minute)
	if held == nil {
		t.Fatal("no connection")
	}
	defer held.Close()
	if held.Closed(t.Context()) {
		t.Error("the connection counts as closed while the node runs")
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	start(address)
	for range 2 {
		if !held.Closed(t.Context()) {
			t.Error("the connection counts as open after a restart")
		}
	}
}
