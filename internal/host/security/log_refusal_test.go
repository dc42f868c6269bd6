package security

import (
	"log/slog"
	"strings"
	"testing"

	"ottla/internal/auth"
)

func TestRefusalNamesClientAndRemedy(t *testing.T) {
	var log strings.Builder
	var a Authorizer
	a.audit.to = slog.New(slog.NewTextHandler(&log, nil))
	ctx := auth.With(t.Context(), &auth.Session{ClientID: strings.Repeat("x", 1000)})
	a.LogRefusal(ctx, "denied", "ask")
	if want := "clientId=" + strings.Repeat("x", auditName) + " remedy=ask"; !strings.Contains(log.String(), want) {
		t.Errorf("the log lacks %s:\n%s", want, &log)
	}
}
