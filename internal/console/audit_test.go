package console_test

import (
	"fmt"
	"net/http"
	neturl "net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	cluster "ottla/internal/admin"
	"ottla/internal/audit"
	"ottla/internal/console"
	"ottla/internal/console/pages"
)

// expectAudited checks that the newest change of the audit trail is vera's, by the console.
func (s *secured) expectAudited(action string, kind audit.Type) {
	s.t.Helper()
	page := ask[pages.Audit](s.t, s.admin+"/api/v1/audit?user=vera")
	if len(page.Entries) == 0 {
		s.t.Fatalf("no entry for %s %s", action, kind)
	}
	if e := page.Entries[0]; e.Action != action || e.Type != kind || e.Address != "127.0.0.1" || e.ClientID != "ottla-console" {
		s.t.Errorf("the newest entry is %+v, want %s %s", e, action, kind)
	}
}

// auditedElsewhere are the routes whose change needs a set-up, with the test that checks its entry.
var auditedElsewhere = map[string]string{
	"transactions/{name}/abort": "TestTransactions", "mirrors/{name}/pause": "TestMirrors", "groups/{name}/replay": "TestReplayDeadLetters",
	"topics/{name}/reassignments": "TestReassignmentIsAudited in test/signin",
}

// TestEveryChangeNamesThePerson fails for a new route of a change, until it has a step.
func TestEveryChangeNamesThePerson(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.grant("ALLOW ALL CLUSTER", "ALLOW ALL TOPIC *", "ALLOW ALL GROUP *")
	const acls = `{"acls":[{"principal":"User:eve","host":"*","operation":"READ","permission":"ALLOW","resource_type":"TOPIC","resource":"t","pattern_type":"LITERAL"}]}`
	untested := slices.DeleteFunc(console.ChangeRoutes(), func(route string) bool { return auditedElsewhere[route] != "" })
	for _, step := range []struct {
		route, name, body, action string
		kind                      audit.Type
	}{
		{"topics", "", `{"name":"t","partitions":1}`, "create", audit.Topic},
		{"topics/{name}/partitions", "t", `{"partitions":2}`, "add-partitions", audit.Topic},
		{"topics/{name}/configs", "t", `{"configs":{"retention.ms":"1d"}}`, "alter", audit.Topic},
		{"topics/{name}/records", "t", `{"value":"x"}`, "produce", audit.Topic},
		{"topics/{name}/delete", "t", `{"name":"t"}`, "delete", audit.Topic},
		{"groups/{name}/seek", "billing", `{"to":"latest"}`, "seek", audit.Group},
		{"groups/{name}/delete", "billing", `{"name":"billing"}`, "delete", audit.Group},
		{"configs", "", `{"configs":{"log.retention.ms":"1d"}}`, "alter", audit.Broker},
		{"users", "", `{"name":"eve","password":"secret of eve"}`, "alter", audit.User}, // by its second mechanism
		{"users/{name}/password", "eve", `{"password":"another secret"}`, "alter", audit.User},
		{"balance", "", `{"paused":true}`, "alter", audit.Broker},
		{"acls", "", acls, "create", audit.ACL},
		{"acls/delete", "", acls, "delete", audit.ACL},
		{"quotas", "", `{"user":"eve","key":"producer_byte_rate","value":"1M"}`, "create", audit.Quota},
		{"users/{name}/delete", "eve", `{"name":"eve"}`, "delete", audit.User},
	} {
		made[any](t, s.vera+"/api/v1/"+strings.Replace(step.route, "{name}", step.name, 1), step.body)
		s.expectAudited(step.action, step.kind)
		awaitChanges(t, s.broker)
		untested = slices.DeleteFunc(untested, func(route string) bool { return route == step.route })
	}
	if len(untested) > 0 {
		t.Errorf("no step shows an entry of the audit trail for %q", untested)
	}
}

// TestNoOtherRouteChanges keeps new changes in changeRoutes, whose requests name the person.
func TestNoOtherRouteChanges(t *testing.T) {
	// The POST in console.go only reads records. sign_in.go records its own entries.
	want := map[string]int{"changes.go": 1, "console.go": 1, "sign_in.go": 1}
	files, err := filepath.Glob("*.go")
	check(t, err)
	for _, name := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		source, err := os.ReadFile(name)
		check(t, err)
		if got := len(regexp.MustCompile(`Handle(Func)?\("(POST|PUT|PATCH|DELETE)`).FindAll(source, -1)); got != want[name] {
			t.Errorf("%s has %d routes that may change something, want %d", name, got, want[name])
		}
	}
}

func TestAuditPage(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.grant("ALLOW ALL TOPIC orders")
	for i := range 12 {
		made[any](t, s.admin+"/api/v1/topics/orders/configs", fmt.Sprintf(`{"configs":{"retention.ms":"%dh"}}`, i+1))
	}
	var acls []cluster.ACL
	for i := range 250 { // more than a page, which vera does not see
		acls = append(acls, cluster.ACL{Permission: "ALLOW", Principal: "User:eve", Operation: "READ", Type: "TOPIC", Resource: fmt.Sprint("other", i), Pattern: "LITERAL", Host: "*"})
	}
	_, err := cluster.New(s.client, cluster.Wait).CreateACLs(t.Context(), acls)
	check(t, err)

	own := ask[pages.Audit](t, s.vera+"/api/v1/audit")
	if len(own.Entries) != 13 || own.More || slices.ContainsFunc(own.Entries, func(e audit.Entry) bool { return e.Resource != "orders" }) {
		t.Errorf("vera sees %+v", own)
	}
	if page := ask[cluster.AuditPage](t, s.vera+"/api/v1/topics/orders/audit"); len(page.Entries) != 10 || !page.More || *page.Entries[0].Changes[0].Old != "39600000" {
		t.Errorf("the topic's page has %+v", page)
	}
	first := ask[pages.Audit](t, s.admin+"/api/v1/audit?resource=other*")
	until, _ := first.Entries[len(first.Entries)-1].Time.MarshalText()
	second := ask[pages.Audit](t, s.admin+"/api/v1/audit?resource=other*&until="+neturl.QueryEscape(string(until)))
	if len(first.Entries) != 200 || !first.More || len(second.Entries) != 50 || second.More {
		t.Errorf("the pages have %d and %d entries", len(first.Entries), len(second.Entries))
	}
	refusedQuery(t, s.vera+"/api/v1/topics/salaries/audit", http.StatusForbidden, "DESCRIBE")
	refusedQuery(t, s.vera+"/api/v1/audit?since=yesterday", http.StatusBadRequest, "must be a time")

	// A password where the name belongs.
	refusedQuery(t, strings.Replace(s.vera, "vera:", "geheim:", 1)+"/api/v1/audit", http.StatusUnauthorized, "no user")
	var signIns []string
	for _, e := range ask[pages.Audit](t, s.admin+"/api/v1/audit?sign_ins=true").Entries {
		signIns = append(signIns, e.Action+" "+e.Principal)
	}
	if want := []string{"refuse-sign-in ", "sign-in User:vera", "sign-in User:admin"}; !slices.Equal(signIns, want) {
		t.Errorf("the sign-ins are %q, want %q", signIns, want)
	}
	if page := ask[pages.Audit](t, s.vera+"/api/v1/audit?sign_ins=true"); len(page.Entries) > 0 {
		t.Errorf("vera sees %+v", page)
	}
}
