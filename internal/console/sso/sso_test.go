package sso

import (
	"context"
	"crypto/ed25519"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"ottla/internal/config"
)

const issuerURL = "https://id.test"

type object = map[string]any

// A fakeIssuer responds in memory. It takes an authorization code for the ID token to issue.
// test/e2e/browser has a real one.
type fakeIssuer struct {
	down bool
	info object // of the UserInfo endpoint
}

var issuerKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

func (f *fakeIssuer) RoundTrip(r *http.Request) (*http.Response, error) {
	if f.down {
		return nil, errors.New("connection refused")
	}
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	err := json.NewEncoder(w).Encode(object{
		"/.well-known/openid-configuration": object{"issuer": issuerURL, "authorization_endpoint": issuerURL + "/auth", "token_endpoint": issuerURL + "/token",
			"jwks_uri": issuerURL + "/keys", "userinfo_endpoint": issuerURL + "/me", "id_token_signing_alg_values_supported": []string{"EdDSA"}},
		"/keys":  jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: issuerKey.Public()}}},
		"/token": object{"access_token": "a", "id_token": r.FormValue("code")},
		"/me":    f.info,
	}[r.URL.Path])
	return w.Result(), err
}

// fakeSignOuts are those of a cluster.
type fakeSignOuts struct {
	mu             sync.Mutex
	ended          map[string]bool
	down, starting bool
}

func (f *fakeSignOuts) Loaded() bool { return !f.starting }

func (f *fakeSignOuts) Has(id string, _ time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.ended[id]
}

func (f *fakeSignOuts) Add(_ context.Context, id string, _ time.Time, _ time.Duration) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.down {
		return errors.New("no controller")
	}
	f.ended[id] = true
	return nil
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newNode returns the provider of a node with further settings.
func newNode(t *testing.T, settings ...string) *Provider {
	t.Helper()
	c, err := config.Parse(config.Sources{Set: settings, Properties: map[string]string{
		"ottla.console.oidc.issuer": issuerURL, "ottla.console.oidc.client.id": "console", "ottla.console.oidc.user.claim": "email",
		"ottla.console.session.secret": strings.Repeat("s", 32), "ottla.security.accepted.risks": "any-console-account"}})
	check(t, err)
	p, err := New(c, &fakeSignOuts{ended: map[string]bool{}})
	check(t, err)
	if p.issuer == issuerURL {
		p.http.Transport = new(fakeIssuer)
	}
	return p
}

// begin begins a sign-in, and returns the response for an ID token with some claims changed.
func begin(t *testing.T, p *Provider, changed object) (sealed string, response url.Values) {
	t.Helper()
	begun, err := p.Begin(t.Context(), "https://console.test/callback", "/topics", false)
	check(t, err)
	to, err := url.Parse(begun.URL)
	check(t, err)
	claims := object{"iss": issuerURL, "aud": "console", "sub": "7", "email": "vera@example.test", "email_verified": true, "exp": time.Now().Add(time.Hour).Unix(), "nonce": to.Query().Get("nonce")}
	maps.Copy(claims, changed)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: issuerKey}, nil)
	check(t, err)
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	check(t, err)
	return begun.Sealed, url.Values{"state": to.Query()["state"], "code": {token}}
}

// TestClaims has the tokens of providers as their documents describe them.
func TestClaims(t *testing.T) {
	const vera = "vera@example.test[]"
	var many []string
	for i := range maxGroups + 1 {
		many = append(many, fmt.Sprint(i))
	}
	for _, test := range []struct {
		name, settings string // settings follow ottla.console.oidc.
		token, info    object
		user, refusal  string
	}{
		{"verified", "", nil, nil, vera, ""},
		{"verified, as text", "", object{"email_verified": "true"}, nil, vera, ""},
		{"only at UserInfo", "", object{"email": nil}, object{"email": "info@example.test", "email_verified": true}, "info@example.test[]", ""},
		{"verified without an address", "", object{"email": nil}, object{"email": "info@example.test"}, "", "email.trusted"},
		{"another address is verified", "", object{"email_verified": nil}, object{"email": "other@example.test", "email_verified": true}, "", "email.trusted"},
		{"UserInfo of another user", "", object{"email": nil}, object{"sub": "8"}, "", "another user"},
		{"no name", "", object{"email": 7}, nil, "", "user.claim"},
		{"reserved name", "", object{"email": "ANONYMOUS"}, nil, "", "user.prefix"},
		{"nonce", "", object{"nonce": "old"}, nil, "", "nonce"},
		{"audience", "", object{"aud": "mail"}, nil, "", "audience"},
		{"issuer", "", object{"iss": "https://other.test"}, nil, "", "different provider"},
		{"expired", "", object{"exp": 1}, nil, "", "expired"},

		{"Okta", "groups.claim=groups", object{"email_verified": nil}, object{"email": "vera@example.test", "email_verified": true, "groups": []string{"shop"}}, "vera@example.test[shop]", ""},
		{"Okta, unverified", "", object{"email_verified": nil}, object{"email": "vera@example.test", "email_verified": false}, "", "email.trusted"},
		{"authentik", "", object{"email_verified": false}, nil, "", "email.trusted"},
		{"authentik, trusted", "email.trusted=true", object{"email_verified": false}, nil, vera, ""},
		{"the address is not used", "user.claim=sub", object{"email_verified": false}, nil, "7[]", ""},
		{"Entra ID", "user.lowercase=true", object{"email": "Vera@Example.test", "email_verified": nil, "xms_edov": true}, nil, vera, ""},
		{"Entra ID, without xms_edov", "", object{"email_verified": nil}, nil, "", "email.trusted"},
		{"Entra ID, overage", "groups.claim=groups", object{"_claim_names": object{"groups": "src1"}, "_claim_sources": object{"src1": object{}}}, nil, "", "assigned to this application"},
		{"Kelvin sign", "user.lowercase=true", object{"email": "\u212aim@example.test"}, nil, "\u212aim@example.test[]", ""},
		{"Keycloak's roles", "groups.claim=realm_access.roles", object{"realm_access": object{"roles": []string{"shop"}}}, nil, "vera@example.test[shop]", ""},

		{"domain", "allowed.domains=other.test,Example.test", nil, nil, vera, ""},
		{"subdomain", "allowed.domains=example.test", object{"email": "eve@a.example.test"}, nil, "", "allowed.domains"},
		{"domain in the name", "allowed.domains=example.test", object{"email": `"a@example.test"@other.test`}, nil, "", "allowed.domains"},
		{"domain, unverified", "user.claim=sub allowed.domains=example.test", object{"email_verified": false}, nil, "", "email.trusted"},
		{"group", "groups.claim=groups allowed.groups=ops,shop", object{"groups": []string{"shop"}}, nil, "vera@example.test[shop]", ""},
		{"other group", "groups.claim=groups allowed.groups=ops", object{"groups": []string{"shop"}}, nil, "", "allowed.groups"},
		{"no group", "groups.claim=groups allowed.groups=ops", nil, nil, "", "allowed.groups"},
		{"groups are off", "", object{"groups": []string{"shop"}}, nil, vera, ""},
		{"too many groups", "groups.claim=groups", object{"groups": many}, nil, "", "assigned to this application"},
	} {
		var settings []string
		for setting := range strings.FieldsSeq(test.settings) {
			settings = append(settings, "ottla.console.oidc."+setting)
		}
		first, second, info := newNode(t, settings...), newNode(t, settings...), object{"sub": "7"}
		maps.Copy(info, test.info)
		second.http.Transport = &fakeIssuer{info: info}
		sealed, response := begin(t, first, test.token)
		u, next, err := second.Finish(t.Context(), sealed, response)
		var refusal *RefusedError
		switch {
		case next != "/topics":
			t.Errorf("%s: the page is lost", test.name)
		case test.refusal == "" && (err != nil || fmt.Sprint(u.Name, u.Groups) != test.user):
			t.Errorf("%s: %v, %v", test.name, u, err)
		case test.refusal != "" && (u.Name != "" || !errors.As(err, &refusal) || !strings.Contains(fmt.Sprint(err, refusal.Cause), test.refusal) || refusal.Remedy == ""):
			t.Errorf("%s: %v, %#v", test.name, u, err)
		}
	}
}

// TestGoogle: a private account can have a verified address at a company's domain.
func TestGoogle(t *testing.T) {
	a := newNode(t, "ottla.console.oidc.issuer="+googleIssuer, "ottla.console.oidc.allowed.domains=example.test").admission
	for _, hd := range []any{"example.test", "other.test", nil} {
		if _, refusal := a.admit(object{"email": "vera@example.test", "email_verified": true, "hd": hd}); (refusal == nil) != (hd == "example.test") {
			t.Errorf("with hd=%v: %v", hd, refusal)
		}
	}
}

func TestAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newNode(t, "ottla.console.oidc.user.prefix=sso-")
		p.http.Transport = &fakeIssuer{down: true}
		if _, err := p.Begin(t.Context(), "", "", false); err == nil {
			t.Error("a sign-in begins while the provider is down")
		}
		p.http.Transport = new(fakeIssuer)
		sealed, response := begin(t, p, nil)
		if user, next, err := p.Finish(t.Context(), sealed, response); user.Name != "sso-vera@example.test" || next != "/topics" {
			t.Errorf("user %q at %q: %v", user, next, err)
		}
		refused := func(what, sealed string) {
			if _, _, err := p.Finish(t.Context(), sealed, response); !errors.As(err, new(*RefusedError)) {
				t.Errorf("%s: %v", what, err)
			}
		}
		other, _ := begin(t, p, nil)
		refused("another browser's", other)
		refused("no cookie", "")
		time.Sleep(AttemptLifetime + time.Second)
		refused("too late", sealed)
	})
}

func TestSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, other := newNode(t), newNode(t)
		cluster := p.Sessions.signOuts.(*fakeSignOuts)
		other.Sessions.signOuts = cluster
		expect := func(what string, at *Provider, sealed string, want error) {
			t.Helper()
			if user, _, err := at.Sessions.User(sealed); !errors.Is(err, want) || (user == "vera") != (want == nil) {
				t.Errorf("%s: user %q, %v", what, user, err)
			}
		}
		desk, err := p.Sessions.Start(User{Name: "vera"})
		check(t, err)
		laptop, err := p.Sessions.Start(User{Name: "vera"})
		check(t, err)
		attempt, _ := begin(t, p, nil)
		expect("another node", other, desk, nil)
		expect("another secret", newNode(t, "ottla.console.session.secret="+strings.Repeat("t", 32)), desk, ErrNoSession)
		for _, setting := range []string{"user.claim=sub", "groups.claim=groups", "allowed.domains=other.test"} {
			expect(setting, newNode(t, "ottla.console.oidc."+setting), desk, ErrNoSession)
		}
		expect("truncated", p, desk[:len(desk)-4], ErrNoSession)
		expect("an attempt", p, attempt, ErrNoSession)
		cluster.starting = true
		expect("while the node starts", p, desk, ErrStarting)

		cluster.starting, cluster.down = false, true
		if user, err := p.Sessions.End(t.Context(), desk); user != "vera" || err == nil {
			t.Errorf("a sign-out without a controller: user %q, %v", user, err)
		}
		expect("signed out", p, desk, ErrNoSession)
		cluster.down = false
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		p.Sessions.Share(ctx, slog.New(slog.DiscardHandler))
		expect("signed out at another node", other, desk, ErrNoSession)
		if n := len(p.Sessions.unshared); n > 0 {
			t.Errorf("the node keeps %d sign-outs that the cluster has", n)
		}
		expect("another browser", p, laptop, nil)
		time.Sleep(8 * time.Hour)
		expect("expired", p, laptop, ErrNoSession)
	})
}

// TestManyGroups: the longest session fits a cookie, and a response's headers at nginx.
func TestManyGroups(t *testing.T) {
	s, u := newNode(t).Sessions, User{Name: "vera@example.test"}
	for i := range maxGroups {
		u.Groups = append(u.Groups, fmt.Sprintf("%036d", i))
	}
	sealed, err := s.Start(u)
	check(t, err)
	_, member, err := s.User(sealed)
	check(t, err)
	if len(sealed) > 3400 || member("other") || !member(u.Groups[0]) || !member(u.Groups[maxGroups-1]) {
		t.Errorf("the session has %d bytes, or other groups", len(sealed))
	}
}

// TestPrivateCA: a provider's certificate is verified, by the configured trust store.
func TestPrivateCA(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(object{"issuer": "https://" + r.Host})
	}))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "ca.pem")
	check(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	for _, trusted := range []string{"", file} {
		p := newNode(t, "ottla.console.oidc.issuer="+server.URL, "ottla.console.oidc.truststore.location="+trusted)
		if _, err := p.discover(t.Context()); (err == nil) != (trusted != "") {
			t.Errorf("with the trust store %q: %v", trusted, err)
		}
	}
}
