package network

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ottla/internal/config/configtest"
	"ottla/internal/transport"
)

func TestConnectionLimits(t *testing.T) {
	got := connectionLimits(configtest.Parse(t, map[string]string{
		"listeners":       "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
		"max.connections": "100", "max.connections.per.ip": "10", "max.connections.per.ip.overrides": "10.0.0.1:20,[0:0::1]:30,app:40", "max.connection.creation.rate": "50",
		"listener.name.plaintext.max.connections": "7", "listener.name.controller.max.connection.creation.rate": "3",
	}), func(string) []netip.Addr { return []netip.Addr{netip.MustParseAddr("10.0.0.2")} })
	want := transport.Limits{
		MaxConnections: 100, MaxConnectionsPerIP: 10, PerIPOverrides: map[string]int{"10.0.0.1": 20, "::1": 30, "10.0.0.2": 40}, CreationRate: 50,
		Listeners: map[string]transport.ListenerLimits{"PLAINTEXT": {MaxConnections: 7}, "CONTROLLER": {CreationRate: 3}},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A rate of 0 is as little as possible in Kafka, and would be no limit in package transport.
func TestZeroCreationRate(t *testing.T) {
	if got := connectionLimits(configtest.Parse(t, map[string]string{"max.connection.creation.rate": "0"}), nil).CreationRate; got != 1 {
		t.Errorf("%d connections may begin in a second", got)
	}
}
