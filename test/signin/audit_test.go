package signin

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
	"ottla/internal/audit"
	"ottla/test/testnode"
)

// expectEntries waits for as many entries of the audit trail as are wanted, the oldest first, and
// checks that each begins with its text.
func (c *cluster) expectEntries(f audit.Filter, want ...string) {
	c.t.Helper()
	var page admin.AuditPage
	testnode.Await(c.t, "the entries", func() bool {
		var err error
		page, err = admin.New(c.root, time.Minute).Audit(c.t.Context(), f, 0)
		check(c.t, err)
		return len(page.Entries) >= len(want)
	})
	var got []string
	for _, e := range slices.Backward(page.Entries) {
		text := fmt.Sprintf("%s %s %q by %q at %s:", e.Action, e.Type, e.Resource, e.Principal, e.Address)
		for _, change := range e.Changes {
			text += fmt.Sprintf(" %s=%s", change.Name, *change.New)
		}
		got = append(got, text)
	}
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		c.t.Errorf("the trail has\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestSignInsAreAudited(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	c, b := startCluster(t, 1, p.issuer, map[string]string{"ottla.schema.registry.listener": "127.0.0.1:0"}), newBrowser(t)
	site := c.nodes[0].ConsoleURL()
	p.setUser(object{"sub": "7", "email": "boss@example.test", "email_verified": false})
	b.get(site+"/sign-in").want(t, http.StatusForbidden, "")
	p.setUser(person("vera"))
	b.get(site+"/sign-in?next=/api/v1/visitor").want(t, http.StatusOK, "vera")
	for range 2 { // the second has no session to end
		b.post(site+"/sign-out", "").want(t, http.StatusNoContent, "")
	}
	program := newBrowser(t)
	program.bearer = p.token(object{"sub": "vera", "aud": "another"})
	program.get(c.nodes[0].SchemaRegistryURL()+"/subjects").want(t, http.StatusUnauthorized, "")
	c.expectEntries(audit.Filter{SignIns: true},
		`refuse-sign-in console "" by "User:boss@example.test" at 127.0.0.1: method=oidc reason=`,
		`sign-in console "" by "User:vera@example.test" at 127.0.0.1: method=oidc`,
		`sign-out console "" by "User:vera@example.test" at 127.0.0.1:`,
		`refuse-sign-in registry "" by "" at 127.0.0.1: method=token reason=`)
	if c.hasLogged(program.bearer) {
		t.Error("the log has the token")
	}
}

func TestReassignmentIsAudited(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	c, b := startCluster(t, 2, p.issuer, map[string]string{"super.users": "User:ANONYMOUS;User:vera@example.test"}), newBrowser(t)
	c.createTopics(1, "t")
	topics, err := kadm.NewClient(c.root).ListTopics(t.Context(), "t")
	check(t, err)
	from := topics["t"].Partitions[0].Replicas[0]
	site := c.nodes[0].ConsoleURL()
	p.setUser(person("vera"))
	b.get(site+"/sign-in").want(t, http.StatusOK, "")
	b.post(site+"/api/v1/topics/t/reassignments", fmt.Sprintf(`{"partitions":[0],"brokers":[%d]}`, 3-from)).want(t, http.StatusOK, "")
	c.expectEntries(audit.Filter{User: "vera@example.test"}, fmt.Sprintf(`reassign topic "t" by "User:vera@example.test" at 127.0.0.1: t:0=%d`, 3-from))
}
