package pages

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"ottla/internal/audit"
	"ottla/internal/auth"
)

// TestActingForSeveralPersons: changes at the same time each keep their own person, also in the
// clients that are made from their options. No name is too long for a client id.
func TestActingForSeveralPersons(t *testing.T) {
	s, err := Open(func() string { return "" }, nil, plain.Auth{User: "node", Pass: "secret"}.AsMechanism(), "", Served{Version: "1"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	acting := map[string]*Pages{}
	for _, name := range []string{"vera", "eve", "CN=" + strings.Repeat("ü", 200)} {
		person := &auth.Session{Principal: auth.Principal{Type: auth.UserType, Name: name}, Host: "2001:db8::7"}
		p, done, err := s.For(Unrestricted).ActingFor(person)
		if err != nil {
			t.Fatalf("%.10s: %v", name, err)
		}
		defer done()
		acting[audit.ClientIDFor(person)] = p
	}
	for want, p := range acting {
		client, err := kgo.NewClient(p.client.Opts()...)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if got := client.OptValue(kgo.ClientID); got != want || !strings.HasSuffix(want, " at 2001:db8::7") {
			t.Errorf("the client id is %q, want %q with the address", got, want)
		}
	}
}
