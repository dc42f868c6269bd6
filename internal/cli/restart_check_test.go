package cli

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/base/uuid"
)

func TestRestartEvidence(t *testing.T) {
	first, second := uuid.UUID{1}, uuid.UUID{2}
	for _, test := range []struct {
		name string
		seen observation
		want string
	}{
		{"a restart", observation{before: first, now: second}, byIncarnation},
		{"no restart", observation{before: first, now: first, final: true}, ""},
		{"an upgrade from 0.9.0", observation{now: second, held: true, closed: true}, byIncarnation},
		{"a broker goes back to 0.9.0", observation{before: first}, byIncarnation},
		{"a restart of 0.9.0", observation{held: true, closed: true}, byConnection},
		{"no restart of 0.9.0", observation{held: true, final: true}, ""},
		{"a controller of 0.9.0 out of reach", observation{}, byNothing},
		{"a controller is yet to register", observation{before: first, now: first, held: true, closed: true}, ""},
		{"a controller goes back to 0.9.0", observation{before: first, now: first, held: true, closed: true, final: true}, byConnection},
		{"no restart of a controller", observation{before: first, now: first, held: true, final: true}, ""},
	} {
		if got := test.seen.evidence(); got != test.want {
			t.Errorf("%s: evidence %q, want %q", test.name, got, test.want)
		}
	}
}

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
	held := holdConnection(t.Context(), client, address, time.Minute)
	if held == nil {
		t.Fatal("no connection")
	}
	defer held.client.Close()
	if held.closed(t.Context()) {
		t.Error("the connection counts as closed while the node runs")
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	start(address)
	for range 2 {
		if !held.closed(t.Context()) {
			t.Error("the connection counts as open after a restart")
		}
	}
}
