package token

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/google/go-cmp/cmp"

	"ottla/internal/auth/sasl"
)

// An issuer signs tokens, and publishes its key.
type issuer struct {
	key     *rsa.PrivateKey
	id      string
	fetched atomic.Int32
}

func (i *issuer) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	i.fetched.Add(1)
	key := jose.JSONWebKey{Key: i.key.Public(), KeyID: i.id}
	b, err := key.MarshalJSON()
	if err != nil {
		panic(err)
	}
	_, _ = w.Write([]byte(`{"keys":[` + string(b) + `]}`)) // a client that has gone needs none
}

func (i *issuer) token(t *testing.T, claims map[string]any) string {
	t.Helper()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: jose.JSONWebKey{Key: i.key, KeyID: i.id}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	text, err := jwt.Signed(signer).Claims(claims).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func unsigned(head, claims string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(head)) + "." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + "."
}

func TestTokens(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	i := &issuer{key: key, id: "1"}
	web := httptest.NewServer(i)
	defer web.Close()
	now := time.Now().Truncate(time.Second)
	claims := func(change string, to any) map[string]any {
		c := map[string]any{"sub": "alice", "iss": "us", "aud": []string{"kafka", "x"}, "iat": now.Unix(), "exp": now.Add(time.Hour).Unix()}
		if c[change] = to; to == nil {
			delete(c, change)
		}
		return c
	}
	want := expectation{Audience: []string{"kafka"}, Issuer: "us", User: "sub", Skew: 30 * time.Second}
	server := signedTokens(newKeySet(web.URL, time.Hour, web.Client()), want)
	good := i.token(t, claims("sub", "alice"))
	who, err := server(t.Context(), good)
	if diff := cmp.Diff(who, &sasl.Identity{User: "alice", Expires: now.Add(time.Hour)}); err != nil || diff != "" {
		t.Fatalf("%v %s", err, diff)
	}
	stranger := &issuer{id: "1"}
	if stranger.key, err = rsa.GenerateKey(rand.Reader, 2048); err != nil {
		t.Fatal(err)
	}
	for name, token := range map[string]string{
		"of a stranger":   stranger.token(t, claims("sub", "alice")),
		"unsigned":        unsigned(`{"alg":"none"}`, `{"sub":"alice","exp":9999999999}`),
		"expired":         i.token(t, claims("exp", now.Add(-time.Minute).Unix())),
		"for ever":        i.token(t, claims("exp", nil)),
		"of no time":      i.token(t, claims("iat", nil)),
		"of nobody":       i.token(t, claims("sub", nil)),
		"for others":      i.token(t, claims("aud", "shop")),
		"by others":       i.token(t, claims("iss", "them")),
		"from the future": i.token(t, claims("nbf", now.Add(time.Hour).Unix())),
		"changed":         good[:len(good)-8] + "AAAAAAAA",
	} {
		if who, err := server(t.Context(), token); err == nil {
			t.Errorf("a token %s is taken: %+v", name, who)
		}
	}
	(&issuer{key: key, id: "2"}).token(t, claims("sub", "alice"))
	for range 10 { // anybody can name a key that is not there
		if _, err := server(t.Context(), (&issuer{key: key, id: "9"}).token(t, claims("sub", "alice"))); err == nil {
			t.Error("a token of an unknown key is taken")
		}
	}
	if n := i.fetched.Load(); n != 1 {
		t.Errorf("the keys were fetched %d times", n)
	}

	trial := unsignedTokens(expectation{User: "sub"})
	if who, err := trial(t.Context(), unsigned(`{"alg":"none"}`, `{"sub":"bob","exp":9999999999}`)); err != nil || who.User != "bob" {
		t.Errorf("%v, %v", who, err)
	}
	if _, err := trial(t.Context(), good); err == nil {
		t.Error("nobody has checked the signature of a token, and it is taken")
	}
}

// A direct is a client's way to a handler, without a network. Without a handler, requests fail.
type direct struct {
	to    http.Handler
	tries int
}

func (d *direct) RoundTrip(r *http.Request) (*http.Response, error) {
	if d.tries++; d.to == nil {
		return nil, errors.New("connection refused")
	}
	w := httptest.NewRecorder()
	d.to.ServeHTTP(w, r)
	return w.Result(), nil
}

// TestIssuerComesBack: the old keys stay while the issuer is away, and it is not asked for each
// login. Soon after it is back its new keys hold, also one that has the id of an old one.
func TestIssuerComesBack(t *testing.T) {
	for _, id := range []string{"old", "new"} {
		t.Run(id, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				way := new(direct)
				publish := func(id string, key ed25519.PrivateKey) {
					way.to = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
						if err := json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{KeyID: id, Key: key.Public()}}}); err != nil {
							t.Error(err)
						}
					})
				}
				keys := newKeySet("http://issuer", time.Hour, &http.Client{Transport: way})
				has := func(id string, key ed25519.PrivateKey) bool {
					_, err := signedTokens(keys, expectation{User: "sub"})(t.Context(), signedToken(t, jose.EdDSA, key, id))
					return err == nil
				}
				first, second := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{2}, ed25519.SeedSize)), ed25519.NewKeyFromSeed(bytes.Repeat([]byte{3}, ed25519.SeedSize))
				publish("old", first)
				has("old", first)
				way.to = nil
				time.Sleep(time.Hour)
				for range 3 {
					if !has("old", first) || way.tries != 2 {
						t.Errorf("the old key is gone, or there were %d tries and not 2", way.tries)
					}
				}
				publish(id, second)
				time.Sleep(strangers)
				if has("old", first) {
					t.Errorf("the issuer has replaced a key by one with the id %q, and it still holds", id)
				}
				if !has(id, second) {
					t.Errorf("the new key with the id %q does not hold", id)
				}
			})
		})
	}
}

// FuzzToken: no text passes for a signed token, and none crashes the check of unsigned ones.
func FuzzToken(f *testing.F) {
	signed := signedTokens(newKeySet("file:///dev/null", time.Hour, nil), expectation{User: "sub"})
	for _, algorithm := range []string{"none", "RS256", "HS256"} {
		f.Add(unsigned(`{"alg":"`+algorithm+`"}`, `{"sub":"bob","exp":9999999999}`))
	}
	f.Fuzz(func(t *testing.T, text string) {
		if who, err := signed(t.Context(), text); err == nil {
			t.Errorf("a stranger is taken for %s", who.User)
		}
		if who, err := unsignedTokens(expectation{User: "sub"})(t.Context(), text); err == nil && who.User == "" {
			t.Error("a token without a user is accepted")
		}
	})
}
