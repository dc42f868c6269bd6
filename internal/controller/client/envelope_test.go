package client

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
)

// TestHostInEnvelope: the controller learns the client's address, or an ACL that denies this
// address would not hold there. A link-local one has a zone.
func TestHostInEnvelope(t *testing.T) {
	for host, want := range map[string]string{"10.0.0.1": "10.0.0.1", "2001:db8::1": "2001:db8::1", "fe80::1%eth0": "fe80::1"} {
		ctx := auth.With(t.Context(), &auth.Session{Principal: auth.Anonymous, Host: host})
		_, _, session, err := OpenEnvelope(seal(ctx, &kmsg.DeleteTopicsRequest{Version: 5}))
		if err != nil || session.Host != want {
			t.Errorf("a client at %s is %+v to the controller, %v", host, session, err)
		}
	}
}
