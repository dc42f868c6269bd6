package broker

import (
	"log/slog"
	"testing"

	"ottla/internal/config"
)

// TestMechanismSwitchedOnLater: a mechanism that a start would refuse is not offered later either.
// This one would take tokens that were made for any other service.
func TestMechanismSwitchedOnLater(t *testing.T) {
	c, err := config.Parse(config.Sources{Set: []string{"sasl.oauthbearer.jwks.endpoint.url=https://issuer.example"}})
	if err != nil {
		t.Fatal(err)
	}
	n := &Node{logger: slog.New(slog.DiscardHandler)}
	n.effective.Store(c.WithDynamic(map[string]string{
		"listener.name.clients.sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER",
		"listener.name.clients.plain.sasl.jaas.config":  `a.PlainLoginModule required user_a="a";`,
	}, nil))
	if offered := (&offer{node: n, listener: "CLIENTS"}).mechanisms(); len(offered) != 1 || offered["PLAIN"] == nil {
		t.Errorf("the listener offers %v, want PLAIN alone", offered)
	}
}
