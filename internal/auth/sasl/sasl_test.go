package sasl

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"strings"
	"testing"
	"time"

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
		OAuthBearer(func(context.Context, string) (*Identity, error) { return nil, errors.New("it is forged") }),
	}
	trial := OAuthBearer(func(context.Context, string) (*Identity, error) { return &Identity{User: "bob"}, nil }) // lets anybody in
	f.Add([]byte("\x00a\x00b"), []byte{})
	f.Add([]byte("n,,n=a,r=b,tokenauth=true"), []byte("c=biws,r=bc,p=YQ=="))
	f.Add([]byte("n,,n=alice,r=b"), []byte("c=biws,r=NONCE,p="+strings.Repeat("A", 43)+"="))
	f.Add([]byte("n,,n=alice,r=b"), []byte("c=biws,r=NONCE,p="))
	f.Add([]byte("n,a=x,\x01auth=Bearer a.b.c\x01\x01"), []byte("\x01"))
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
