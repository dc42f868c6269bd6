package sasl

import (
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"strings"
	"testing"
)

// A scramScript is an exchange whose client messages the test writes.
type scramScript struct {
	Exchange
	mechanism              string
	salt                   []byte
	firstBare, serverFirst string
}

func beginScript(t *testing.T, server *Scram, user string) *scramScript {
	t.Helper()
	c, _ := server.User("alice")
	s := &scramScript{Exchange: server.Begin(), mechanism: server.Mechanism, salt: c.Salt, firstBare: "n=" + user + ",r=client"}
	first, _, err := s.Step(t.Context(), []byte("n,,"+s.firstBare))
	if err != nil {
		t.Fatal(err)
	}
	s.serverFirst = string(first)
	return s
}

// final adds the proof to a final message, in which NONCE stands for the server's. It also returns
// the response that the client expects.
func (s *scramScript) final(message, password string) (final, response string) {
	message = strings.Replace(message, "NONCE", nonceOf(s.serverFirst), 1)
	salted, _ := SaltPassword(s.mechanism, password, s.salt, MinIterations)
	c, signed := NewScramCredential(s.mechanism, salted, s.salt, MinIterations), s.firstBare+","+s.serverFirst+","+message
	proof := sign(s.mechanism, salted, "Client Key")
	subtle.XORBytes(proof, proof, sign(s.mechanism, c.StoredKey, signed))
	return message + ",p=" + base64.StdEncoding.EncodeToString(proof), "v=" + base64.StdEncoding.EncodeToString(sign(s.mechanism, c.ServerKey, signed))
}

func (s *scramScript) mustDeny(t *testing.T, what, final string) {
	t.Helper()
	_, who, err := s.Step(t.Context(), []byte(final))
	if denied, ok := errors.AsType[*DeniedError](err); !ok || who != nil || denied.Told != "" {
		t.Errorf("%s: %+v, %v; want a denial that explains nothing", what, who, err)
	}
}

func serverOfAlice(t *testing.T, mechanism string) *Scram {
	alice := hashed(t, mechanism, "secret")
	return &Scram{Mechanism: mechanism, Secret: []byte("s"), User: func(user string) (ScramCredential, bool) { return alice, user == "alice" }}
}

func TestLegacyNonce(t *testing.T) {
	for _, mechanism := range []string{SCRAMSHA256, SCRAMSHA512} {
		server := serverOfAlice(t, mechanism)
		for message, legacy := range map[string]bool{"c=biws,r=NONCE": false, "c=biws,r=clientNONCE": true} {
			s := beginScript(t, server, "alice")
			final, want := s.final(message, "secret")
			got, who, err := s.Step(t.Context(), []byte(final))
			if err != nil || string(got) != want || who.User != "alice" || who.LegacyScram != legacy {
				t.Errorf("%s, %s: %q, %+v, %v; want %q", mechanism, message, got, who, err, want)
			}
			s.mustDeny(t, "a second final message", final)
		}
		for _, test := range []struct{ user, message, password string }{
			{"alice", "c=biws,r=clientNONCE", "wrong"},
			{"mallory", "c=biws,r=clientNONCE", "secret"},
			{"alice", "c=biws,r=client", "secret"},
			{"alice", "c=biws,r=clientclient", "secret"},
			{"alice", "c=biws,r=NONCEclient", "secret"},
			{"alice", "c=eSws,r=clientNONCE", "secret"},
		} {
			s := beginScript(t, server, test.user)
			final, _ := s.final(test.message, test.password)
			s.mustDeny(t, test.user+" with "+test.message, final)
		}
	}
}

// TestLegacyReplayFails: an eavesdropper repeats a client's messages, also with the new nonce of
// the server in the place of the old one, or after it.
func TestLegacyReplayFails(t *testing.T) {
	server := serverOfAlice(t, SCRAMSHA256)
	first := beginScript(t, server, "alice")
	recorded, _ := first.final("c=biws,r=clientNONCE", "secret")
	if _, who, err := first.Step(t.Context(), []byte(recorded)); who == nil {
		t.Fatal(err)
	}
	old := nonceOf(first.serverFirst)
	for _, nonce := range []string{"OLD", "NEW", "OLDNEW"} {
		s := beginScript(t, server, "alice")
		s.mustDeny(t, nonce, strings.Replace(recorded, old, strings.NewReplacer("OLD", old, "NEW", nonceOf(s.serverFirst)).Replace(nonce), 1))
	}
}
