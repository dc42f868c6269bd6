package console

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"ottla/internal/audit"
)

// TestRefusalOfClientThatLeft: a wrong password is recorded although its client has hung up. A
// check that was interrupted is not.
func TestRefusalOfClientThatLeft(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for refusal, want := range map[error]int{errors.New("wrong password"): 1, context.Canceled: 0} {
		got := 0
		g := &gate{audit: func(_ context.Context, entries ...audit.Entry) { got += len(entries) }}
		if g.noteCredentials(httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil), "", refusal); got != want {
			t.Errorf("%v: %d entries, want %d", refusal, got, want)
		}
	}
}
