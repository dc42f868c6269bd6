package sasl

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/google/go-cmp/cmp"
	client "github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// logIn has franz-go's client log in, and returns who the server takes it for.
func logIn(t *testing.T, server Mechanism, as client.Mechanism) (*Identity, error) {
	t.Helper()
	exchange := server()
	session, message, err := as.Authenticate(t.Context(), "b:9092")
	for range 5 {
		if err != nil {
			return nil, err
		}
		answer, who, err := exchange.Step(t.Context(), message)
		if err != nil {
			return nil, err
		}
		done, next, err := session.Challenge(answer)
		if done || err != nil {
			return who, err
		}
		message = next
	}
	t.Fatal("the login does not end")
	return nil, nil
}

func hashed(t *testing.T, mechanism, password string) ScramCredential {
	t.Helper()
	c, err := Hash(mechanism, password)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestLogins: with the right password a client is who it says it is, and with a wrong one it learns
// the same as if there were no such user.
func TestLogins(t *testing.T) {
	servers := map[string]Mechanism{PLAIN: Plain(func(user string) (string, bool) { return "p,=ß", user == "alice" })}
	for _, name := range []string{SCRAMSHA256, SCRAMSHA512} {
		alice, token := hashed(t, name, "p,=ß"), hashed(t, name, "hmac")
		servers[name] = (&Scram{
			Mechanism: name, Secret: []byte("s"),
			User:  func(user string) (ScramCredential, bool) { return alice, user == "alice" },
			Token: func(id string) (Token, bool) { return Token{token, "bob", nil, time.Unix(9, 0)}, id == "id" },
		}).Begin
	}
	clients := map[string]func(user, password string) client.Mechanism{
		PLAIN:       func(u, p string) client.Mechanism { return plain.Auth{User: u, Pass: p}.AsMechanism() },
		SCRAMSHA256: func(u, p string) client.Mechanism { return scram.Auth{User: u, Pass: p}.AsSha256Mechanism() },
		SCRAMSHA512: func(u, p string) client.Mechanism { return scram.Auth{User: u, Pass: p}.AsSha512Mechanism() },
	}
	for name, server := range servers {
		t.Run(name, func(t *testing.T) {
			who, err := logIn(t, server, clients[name]("alice", "p,=ß"))
			if diff := cmp.Diff(who, &Identity{User: "alice"}); err != nil || diff != "" {
				t.Errorf("%v %s", err, diff)
			}
			_, wrong := logIn(t, server, clients[name]("alice", "x"))
			_, unknown := logIn(t, server, clients[name]("mallory", "x"))
			var a, b *DeniedError
			if !errors.As(wrong, &a) || !errors.As(unknown, &b) || a.Told != b.Told {
				t.Errorf("a wrong password: %v; an unknown user: %v", wrong, unknown)
			}
			if name == PLAIN {
				return
			}
			token := scram.Auth{User: "id", Pass: "hmac", IsToken: true}
			as := token.AsSha256Mechanism()
			if name == SCRAMSHA512 {
				as = token.AsSha512Mechanism()
			}
			who, err = logIn(t, server, as)
			if diff := cmp.Diff(who, &Identity{User: "bob", Expires: time.Unix(9, 0), TokenID: "id"}); err != nil || diff != "" {
				t.Errorf("%v %s", err, diff)
			}
		})
	}
}

// TestUnknownUser: a salt that is made up looks like a real one, and stays the same.
func TestUnknownUser(t *testing.T) {
	s := &Scram{Mechanism: SCRAMSHA256, Secret: []byte("s"), User: func(string) (ScramCredential, bool) { return ScramCredential{}, false }}
	salt := func(user string) string {
		answer, _, err := s.Begin().Step(t.Context(), []byte("n,,n="+user+",r=x"))
		if err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(string(answer), ",s=")
		text, _, _ := strings.Cut(rest, ",")
		b, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	real, err := NewSalt()
	if err != nil {
		t.Fatal(err)
	}
	if a := salt("a"); a != salt("a") || a == salt("b") || len(a) < len(real)-4 || len(a) > len(real)+4 {
		t.Errorf("salts %q and %q; a real one is %q", a, salt("b"), real)
	}
}

// TestPlainMessages has Kafka's answers to clients that get it wrong.
func TestPlainMessages(t *testing.T) {
	server := Plain(func(string) (string, bool) { return "secret", true })
	for message, told := range map[string]string{
		"":                    "Invalid SASL/PLAIN response: expected 3 tokens",
		"\x00a\x00b\x00c":     "Invalid SASL/PLAIN response: expected 3 tokens",
		"\x00\x00secret":      "Authentication failed: username not specified",
		"\x00a\x00":           "Authentication failed: password not specified",
		"\x00a\x00secret\x00": "Invalid SASL/PLAIN response: expected 3 tokens",
		"b\x00a\x00secret":    "Authentication failed: Client requested an authorization id that is different from username",
	} {
		_, who, err := server().Step(t.Context(), []byte(message))
		var denied *DeniedError
		if !errors.As(err, &denied) || denied.Told != told || who != nil {
			t.Errorf("%q: %v, %v; want %q", message, who, err, told)
		}
	}
}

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
	want := Claims{Audience: []string{"kafka"}, Issuer: "us", User: "sub", Skew: 30 * time.Second}
	server := OAuthBearer(SignedTokens(NewKeySet(web.URL, time.Hour, web.Client()), want))
	try := func(server Mechanism, token string) (*Identity, error) {
		return logIn(t, server, oauth.Auth{Token: token}.AsMechanism())
	}
	good := i.token(t, claims("sub", "alice"))
	who, err := try(server, good)
	if diff := cmp.Diff(who, &Identity{User: "alice", Expires: now.Add(time.Hour)}); err != nil || diff != "" {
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
		if who, err := try(server, token); err == nil {
			t.Errorf("a token %s is taken: %+v", name, who)
		}
	}
	(&issuer{key: key, id: "2"}).token(t, claims("sub", "alice"))
	for range 10 { // anybody can name a key that is not there
		if _, err := try(server, (&issuer{key: key, id: "9"}).token(t, claims("sub", "alice"))); err == nil {
			t.Error("a token of an unknown key is taken")
		}
	}
	if n := i.fetched.Load(); n != 1 {
		t.Errorf("the keys were fetched %d times", n)
	}

	trial := OAuthBearer(UnsignedTokens(Claims{User: "sub"}))
	if who, err := try(trial, unsigned(`{"alg":"none"}`, `{"sub":"bob","exp":9999999999}`)); err != nil || who.User != "bob" {
		t.Errorf("%v, %v", who, err)
	}
	if _, err := try(trial, good); err == nil {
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
				keys := NewKeySet("http://issuer", time.Hour, &http.Client{Transport: way})
				has := func(id string, key ed25519.PrivateKey) bool {
					_, err := SignedTokens(keys, Claims{User: "sub"})(t.Context(), signedToken(t, jose.EdDSA, key, id))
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

// TestHugeToken: the tokens of users with many groups are large. Only
// sasl.server.max.receive.size bounds them, as in Apache Kafka.
func TestHugeToken(t *testing.T) {
	for _, size := range []int{60 << 10, 500 << 10} {
		checked := false
		server := OAuthBearer(func(context.Context, string) (*Identity, error) {
			checked = true
			return &Identity{User: "alice"}, nil
		})
		_, err := logIn(t, server, oauth.Auth{Token: strings.Repeat("a", size)}.AsMechanism())
		if !checked || err != nil {
			t.Errorf("a token of %d bytes: checked %t, error %v", size, checked, err)
		}
	}
}

// FuzzStep: whatever a stranger sends is answered or refused, and does not get it in. NONCE in its
// second message stands for the one that SCRAM has answered.
func FuzzStep(f *testing.F) {
	alice, err := Hash(SCRAMSHA256, "a password that nobody guesses")
	if err != nil {
		f.Fatal(err)
	}
	user := func(name string) (ScramCredential, bool) { return alice, name == "alice" }
	servers := []Mechanism{
		Plain(func(string) (string, bool) { return "", false }), (&Scram{Mechanism: SCRAMSHA256, User: user}).Begin,
		OAuthBearer(SignedTokens(NewKeySet("file:///dev/null", time.Hour, nil), Claims{User: "sub"})),
	}
	trial := OAuthBearer(UnsignedTokens(Claims{User: "sub"})) // lets anybody in
	f.Add([]byte("\x00a\x00b"), []byte{})
	f.Add([]byte("n,,n=a,r=b,tokenauth=true"), []byte("c=biws,r=bc,p=YQ=="))
	f.Add([]byte("n,,n=alice,r=b"), []byte("c=biws,r=NONCE,p="+strings.Repeat("A", 43)+"="))
	f.Add([]byte("n,,n=alice,r=b"), []byte("c=biws,r=NONCE,p="))
	for _, algorithm := range []string{"none", "RS256", "HS256"} {
		f.Add([]byte("n,a=x,\x01auth=Bearer "+unsigned(`{"alg":"`+algorithm+`"}`, `{"sub":"bob","exp":9999999999}`)+"\x01\x01"), []byte("\x01"))
	}
	f.Fuzz(func(t *testing.T, first, second []byte) {
		for i, server := range append(servers, trial) {
			exchange := server()
			answer, who, err := exchange.Step(t.Context(), first)
			if who == nil && err == nil {
				nonce, _, _ := bytes.Cut(bytes.TrimPrefix(answer, []byte("r=")), []byte(","))
				_, who, _ = exchange.Step(t.Context(), bytes.ReplaceAll(second, []byte("NONCE"), nonce))
			}
			if who != nil && i < len(servers) {
				t.Errorf("server %d takes a stranger for %s", i, who.User)
			}
		}
	})
}
