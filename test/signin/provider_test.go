// Package signin tests sign-in and the groups of an identity provider on whole nodes. Its plain
// tests have a model of a provider. Those with the tag signin run Keycloak, nginx and Apache Kafka.
package signin

import (
	"crypto/ed25519"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

type object = map[string]any

var providerKey = jose.JSONWebKey{Key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), KeyID: "k"}

// A provider signs its current user in without asking.
type provider struct {
	t      *testing.T
	issuer string

	mu   sync.Mutex
	user object
}

func startProvider(t *testing.T) *provider {
	p := &provider{t: t}
	server := httptest.NewUnstartedServer(p)
	p.issuer = "http://" + server.Listener.Addr().String()
	server.Start()
	t.Cleanup(server.Close)
	return p
}

// person returns the claims of a user with a verified address at example.test.
func person(name string, groups ...string) object {
	return object{"sub": name, "email": name + "@example.test", "email_verified": true, "groups": groups}
}

func (p *provider) setUser(claims object) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.user = claims
}

// token returns a signed token with the claims of a user.
func (p *provider) token(user object) string {
	claims := object{"iss": p.issuer, "aud": "ottla", "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(claims, user)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: providerKey}, nil)
	var token string
	if err == nil {
		token, err = jwt.Signed(signer).Claims(claims).Serialize()
	}
	if err != nil {
		p.t.Error(err)
	}
	return token
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var response any
	switch r.URL.Path {
	case "/auth":
		query := url.Values{"code": {r.FormValue("nonce")}, "state": {r.FormValue("state")}}
		http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+query.Encode(), http.StatusSeeOther)
		return
	case "/token":
		p.mu.Lock()
		claims := maps.Clone(p.user)
		p.mu.Unlock()
		claims["nonce"] = r.FormValue("code")
		response = object{"access_token": "a", "id_token": p.token(claims)}
	case "/keys":
		response = jose.JSONWebKeySet{Keys: []jose.JSONWebKey{providerKey.Public()}}
	default:
		response = object{"issuer": p.issuer, "authorization_endpoint": p.issuer + "/auth", "token_endpoint": p.issuer + "/token", "jwks_uri": p.issuer + "/keys",
			"id_token_signing_alg_values_supported": []string{"EdDSA"}}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(response) // the client has gone
}
