package security

import (
	"crypto/ed25519"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"ottla/internal/config/configtest"
	"ottla/internal/host/view"
)

// TestBearerTokenKeepsGroups: a listener that reads no groups does not free the bearer of a token
// from their denials.
func TestBearerTokenKeepsGroups(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	keys := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "k"}}})
	}))
	defer keys.Close()
	const module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;"
	v := view.New(configtest.Parse(t, map[string]string{
		"listeners":                      "PLAINTEXT://127.0.0.1:0,JOBS://127.0.0.1:0,APPS://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,JOBS:SASL_PLAINTEXT,APPS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"sasl.enabled.mechanisms":        "OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url": keys.URL,
		"sasl.oauthbearer.expected.issuer": "issuer", "sasl.oauthbearer.expected.audience": "kafka",
		"listener.name.jobs.oauthbearer.sasl.jaas.config": module, "listener.name.apps.oauthbearer.sasl.jaas.config": module,
		"listener.name.apps." + groupsClaim: "groups",
	}), "")
	tokens := &bearerTokens{authenticator: NewAuthenticator(v, slog.New(slog.DiscardHandler))}
	sign := func(claim string, value any) string {
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: jose.JSONWebKey{Key: key, KeyID: "k"}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		now := time.Now().Unix()
		token, err := jwt.Signed(signer).Claims(map[string]any{"iss": "issuer", "aud": "kafka", "sub": "eve", "iat": now, "exp": now + 3600, claim: value}).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	if who, err := tokens.user(t.Context(), sign("groups", "contractors")); err != nil || !slices.Equal(who.Groups, []string{"contractors"}) {
		t.Errorf("a member is %+v, with the error %v", who, err)
	}
	if who, err := tokens.user(t.Context(), sign("hasgroups", true)); err == nil {
		t.Errorf("a token whose groups were left out is accepted as %+v", who)
	}
}
