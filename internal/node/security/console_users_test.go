package security_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth/sasl"
	"ottla/test/testnode"
)

// TestUnknownVisitor: the password of a user who does not exist is hashed, too. Passwords are
// checked one at a time, so with many at once a difference would outgrow the delay of the answer.
func TestUnknownVisitor(t *testing.T) {
	b := testnode.Start(t, testnode.NewDisk(t), nil)
	fastest := func(f func()) time.Duration {
		least := time.Hour
		for range 10 {
			began := time.Now()
			f()
			least = min(least, time.Since(began))
		}
		return least
	}
	known := sasl.ScramCredential{Iterations: sasl.MinIterations}
	hash, check := fastest(func() { known.Fits(sasl.SCRAMSHA256, "x") }), fastest(func() { b.ConsoleUsers().IsPassword("nobody", "x") })
	if check < hash/20 {
		t.Errorf("an unknown user is refused in %s, and a hash takes %s", check, hash)
	}
}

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
			if in, err := b.ConsoleUsers().Check(t.Context(), "alice", "old", "::1", true); in != (password == "old") {
				t.Errorf("the password is %s, and the old one lets in: %t, %v", password, in, err)
			}
		}
	})
}

// TestVisitorsOfFile: the console takes no password of the node's file that the listener refuses.
func TestVisitorsOfFile(t *testing.T) {
	for _, mechanism := range []string{sasl.PLAIN, sasl.SCRAMSHA256} {
		b := testnode.Start(t, testnode.NewDisk(t), testnode.WithLogin(mechanism))
		if in := b.ConsoleUsers().IsPassword("eve", "secret"); in != (mechanism == sasl.PLAIN) {
			t.Errorf("with only %s, a user of PLAIN is let in: %t", mechanism, in)
		}
		if b.ConsoleUsers().IsPassword("locked", "") {
			t.Errorf("with %s, an empty password lets in", mechanism)
		}
	}
}
