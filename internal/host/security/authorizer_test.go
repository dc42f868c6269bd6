package security

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/auth"
	"ottla/internal/config"
	"ottla/internal/config/configtest"
	"ottla/internal/host/view"
)

// TestGuard: before the ACLs are loaded only super users get through, and the node itself. The
// audit log has a line for each refusal, but not for ever more.
func TestGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		c := configtest.Parse(t, map[string]string{"authorizer.class.name": config.StandardAuthorizer, "super.users": "User:admin", "allow.everyone.if.no.acl.found": "true"})
		g := NewAuthorizer(view.New(c, ""), slog.New(slog.NewTextHandler(&log, nil)))
		may := func(ctx context.Context) bool { return g.Allows(ctx, auth.Read, auth.Topic, "t") }
		if may(as(t, "alice")) || !may(as(t, "admin")) || !may(auth.AsNode(as(t, "alice"))) || may(t.Context()) {
			t.Error("before the ACLs are loaded, others than super users get through, or these do not")
		}
		g.loaded.Store(true)
		if !may(as(t, "alice")) {
			t.Error("alice is refused although nothing forbids it")
		}
		g.loaded.Store(false)
		may(auth.Quietly(as(t, "quiet")))
		for range 1000 {
			may(as(t, "bob"))
		}
		time.Sleep(time.Second)
		may(as(t, "bob"))
		lines := log.String()
		if !strings.Contains(lines, "msg=denied principal=User:alice host=10.0.0.1 operation=READ resourceType=TOPIC resource=t") || strings.Contains(lines, "quiet") {
			t.Errorf("the audit log says %s", lines)
		}
		if n := strings.Count(lines, "User:bob"); n != auditLines-1 || !strings.Contains(lines, "count=902") {
			t.Errorf("%d lines for 1001 refusals of bob: %s", n, lines)
		}
	})
}

// TestGuardDoesNotAllocate: it is asked for each topic of each Produce and Fetch.
func TestGuardDoesNotAllocate(t *testing.T) {
	c := configtest.Parse(t, map[string]string{"authorizer.class.name": config.StandardAuthorizer, "allow.everyone.if.no.acl.found": "true"})
	g := NewAuthorizer(view.New(c, ""), slog.New(slog.DiscardHandler))
	g.loaded.Store(true)
	ctx := as(t, "alice")
	if n := testing.AllocsPerRun(100, func() { g.Allows(ctx, auth.Write, auth.Topic, "t") }); n > 0 {
		t.Errorf("a decision takes %v allocations", n)
	}
}

// TestLongNameInAuditLog: a client chooses the names, and must not fill the disk with them.
func TestLongNameInAuditLog(t *testing.T) {
	var log strings.Builder
	c := configtest.Parse(t, map[string]string{"authorizer.class.name": config.StandardAuthorizer})
	g := NewAuthorizer(view.New(c, ""), slog.New(slog.NewTextHandler(&log, nil)))
	g.Allows(as(t, "eve"), auth.Read, auth.Group, strings.Repeat("\x00", 32767))
	if log.Len() == 0 || log.Len() > 2000 {
		t.Errorf("a refusal takes %d bytes of the audit log", log.Len())
	}
}

// as returns a context for the requests of a user.
func as(t *testing.T, user string) context.Context {
	return auth.With(t.Context(), &auth.Session{Principal: auth.Principal{Type: auth.UserType, Name: user}, Host: "10.0.0.1"})
}
