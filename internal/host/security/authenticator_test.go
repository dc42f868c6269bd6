package security

import (
	"log/slog"
	"testing"

	"ottla/internal/config"
	"ottla/internal/host/view"
)

// TestMechanismSwitchedOnLater: a mechanism that a start would refuse is not offered later either.
// This one would take tokens that were made for any other service.
func TestMechanismSwitchedOnLater(t *testing.T) {
	c, err := config.Parse(config.Sources{Set: []string{"sasl.oauthbearer.jwks.endpoint.url=https://issuer.example"}})
	if err != nil {
		t.Fatal(err)
	}
	a := NewAuthenticator(view.New(c, ""), slog.New(slog.DiscardHandler))
	a.view.SetConfig(c.WithDynamic(map[string]string{
		"listener.name.clients.sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER",
		"listener.name.clients.plain.sasl.jaas.config":  `a.PlainLoginModule required user_a="a";`,
	}, nil))
	if offered := (&offer{authenticator: a, listener: "CLIENTS"}).current().mechanisms; len(offered) != 1 || offered["PLAIN"] == nil {
		t.Errorf("the listener offers %v, want PLAIN alone", offered)
	}
}
