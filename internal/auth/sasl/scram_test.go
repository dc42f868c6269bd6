package sasl

import (
	"errors"
	"strings"
	"testing"
)

// TestRepeatedNonce: a client with the fault of old librdkafka is told the remedy, whether or not
// its user exists. Other failures stay unexplained.
func TestRepeatedNonce(t *testing.T) {
	alice := hashed(t, SCRAMSHA256, "secret")
	server := &Scram{Mechanism: SCRAMSHA256, Secret: []byte("s"), User: func(user string) (ScramCredential, bool) { return alice, user == "alice" }}
	for _, user := range []string{"alice", "mallory"} {
		for nonce, wantRemedy := range map[string]bool{"clientNONCE": true, "NONCE": false, "client": false, "NONCEclient": false} {
			exchange := server.Begin()
			first, _, err := exchange.Step(t.Context(), []byte("n,,n="+user+",r=client"))
			if err != nil {
				t.Fatal(err)
			}
			final := "c=biws,r=" + strings.Replace(nonce, "NONCE", nonceOf(string(first)), 1) + ",p=" + strings.Repeat("A", 43) + "="
			_, _, err = exchange.Step(t.Context(), []byte(final))
			var denied *DeniedError
			if !errors.As(err, &denied) {
				t.Fatalf("%s with the nonce %s: %v, want a denial", user, nonce, err)
			}
			if strings.Contains(denied.Told, "librdkafka 2.6.1") != wantRemedy {
				t.Errorf("%s with the nonce %s is told %q", user, nonce, denied.Told)
			}
		}
	}
}
