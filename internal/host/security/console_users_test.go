package security

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/auth/sasl"
	"ottla/internal/config/configtest"
	"ottla/internal/host/view"
)

// TestUnknownVisitor: the password of a user who does not exist is hashed, too. Passwords are
// checked one at a time, so with many at once a difference would outgrow the delay of the answer.
func TestUnknownVisitor(t *testing.T) {
	v, logger := view.New(configtest.Parse(t, nil), ""), slog.New(slog.DiscardHandler)
	users := NewConsoleUsers(v, NewAuthenticator(v, logger), NewAuthorizer(v, logger))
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
	hash, check := fastest(func() { known.Fits(sasl.SCRAMSHA256, "x") }), fastest(func() { users.isPassword("nobody", "x") })
	if check < hash/20 {
		t.Errorf("an unknown user is refused in %s, and a hash takes %s", check, hash)
	}
}

// TestImpatientGuess: a refusal is late, so a client that guesses need not wait for it. It must
// still be a refusal, or the audit trail would lack it.
func TestImpatientGuess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, logger := view.New(configtest.Parse(t, nil), ""), slog.New(slog.DiscardHandler)
		users := NewConsoleUsers(v, NewAuthenticator(v, logger), NewAuthorizer(v, logger))
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := users.Check(ctx, "vera", "guess"); !errors.Is(err, ErrNotKnown) {
			t.Errorf("the error is %v", err)
		}
	})
}
