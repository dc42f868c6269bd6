package client

import (
	"reflect"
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

// TestGroupsInEnvelope: no groups differ from none that were looked for, and a malformed field is
// not taken for either.
func TestGroupsInEnvelope(t *testing.T) {
	for _, groups := range [][]string{nil, {}, {auth.UnknownGroup}, {"a", "b,c"}} {
		sent := seal(auth.With(t.Context(), &auth.Session{Groups: groups}), &kmsg.DeleteTopicsRequest{Version: 5})
		var e kmsg.EnvelopeRequest
		if err := e.ReadFrom(sent.AppendTo(nil)); err != nil {
			t.Fatal(err)
		}
		if _, _, session, err := OpenEnvelope(&e); err != nil || !reflect.DeepEqual(session.Groups, groups) {
			t.Errorf("the groups %#v arrive as %#v, %v", groups, session, err)
		}
		e.UnknownTags.Set(10160, []byte{9, 'a'})
		if _, _, _, err := OpenEnvelope(&e); err == nil {
			t.Error("truncated groups are accepted")
		}
	}
}
