package clientconfig

import (
	"testing"

	"ottla/internal/auth/oidc"
	"ottla/internal/auth/oidc/token"
	"ottla/internal/auth/sasl"
	"ottla/internal/config"
)

func init() { oidc.Register(token.Library{}) }

// unsignedTokens returns how a broker without an issuer checks tokens.
func unsignedTokens(t *testing.T) sasl.TokenCheck {
	t.Helper()
	c, err := config.Parse(config.Sources{})
	if err != nil {
		t.Fatal(err)
	}
	check, err := oidc.Check(c.Listener("PLAINTEXT"), nil)
	if err != nil {
		t.Fatal(err)
	}
	return check
}
