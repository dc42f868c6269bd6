package node_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth/sasl"
	"ottla/internal/host/security"
	"ottla/test/testnode"
)

// TestVisitorWithOldPassword: a password ends at the console as soon as it does at the listeners.
func TestVisitorWithOldPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := testnode.StartInBubble(t, testnode.NewDisk(t), nil)
		defer b.Close()
		for _, password := range []string{"old", "new"} {
			salt := []byte("salt")
			salted, err := sasl.SaltPassword(sasl.SCRAMSHA256, password, salt, sasl.MinIterations)
			if err != nil {
				t.Fatal(err)
			}
			testnode.Ask[*kmsg.AlterUserSCRAMCredentialsResponse](connect(), &kmsg.AlterUserSCRAMCredentialsRequest{
				Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
					{Name: "alice", Mechanism: 1, Iterations: sasl.MinIterations, Salt: salt, SaltedPassword: salted}}})
			time.Sleep(time.Second)
			if err := b.ConsoleUsers().Check(t.Context(), "alice", "old"); (err == nil) != (password == "old") {
				t.Errorf("the password is %s, and the old one is checked: %v", password, err)
			}
		}
	})
}

// TestVisitorsOfFile: the console takes no password of the node's file that the listener refuses.
func TestVisitorsOfFile(t *testing.T) {
	for _, mechanism := range []string{sasl.PLAIN, sasl.SCRAMSHA256} {
		b := testnode.Start(t, testnode.NewDisk(t), testnode.WithLogin(mechanism))
		if err := b.ConsoleUsers().Check(t.Context(), "eve", "secret"); (err == nil) != (mechanism == sasl.PLAIN) {
			t.Errorf("with only %s, a user of PLAIN is checked: %v", mechanism, err)
		}
		if err := b.ConsoleUsers().Check(t.Context(), "locked", ""); !errors.Is(err, security.ErrNotKnown) {
			t.Errorf("with %s, an empty password: %v", mechanism, err)
		}
	}
}
