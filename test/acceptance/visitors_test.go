//go:build slow

package acceptance

import (
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	byPassword "github.com/twmb/franz-go/pkg/sasl/plain"

	"ottla"
	"ottla/internal/config"
)

// TestVisitors: once clients have to log in, so has who opens the console.
func TestVisitors(t *testing.T) {
	properties := closedProperties()
	properties["ottla.console.listener"] = "127.0.0.1:0"
	b := start(t, ottla.Config{Properties: properties})
	get := func(path, user, password string) (int, string) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, b.ConsoleURL()+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		if user != "" {
			req.SetBasicAuth(user, password)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, string(body)
	}
	await(t, "200", func() string { code, _ := get("/api/v1/topics", "alice", "a"); return words(code) }) // the pages have logged in, too
	for _, row := range []struct {
		path, user, password string
		want                 int
	}{
		{"/", "", "", 401}, {"/", "alice", "b", 401}, {"/", "eve", "a", 401}, {"/", "alice", "a", 200},
		{"/metrics", "", "", 401}, {"/metrics", "alice", "a", 200}, {"/api/v1/cluster", "", "", 401}, {"/debug/log", "", "", 401},
		{"/livez", "", "", 200}, {"/readyz", "", "", 200},
	} {
		code, body := get(row.path, row.user, row.password)
		if code != row.want || code == 401 && strings.Contains(body, "topic") {
			t.Errorf("%+v: status %d, %s", row, code, body)
		}
	}
}

// TestRightsOfVisitors: the console asks the cluster with the rights of its node. So it has to
// check those of the visitor by itself, and only its log can tell who has changed what.
func TestRightsOfVisitors(t *testing.T) {
	properties := closedProperties()
	properties["ottla.console.listener"] = "127.0.0.1:0"
	properties["authorizer.class.name"], properties["super.users"] = config.StandardAuthorizer, "User:node"
	log := new(logText)
	b := start(t, ottla.Config{Properties: properties, Logger: slog.New(slog.NewTextHandler(log, nil))})
	status := func(user, request, body string) string {
		method, path, _ := strings.Cut(request, " ")
		req, err := http.NewRequestWithContext(t.Context(), method, b.ConsoleURL()+path, strings.NewReader(body))
		must(t, err)
		req.Header.Set("Origin", b.ConsoleURL())
		if user != "" {
			req.SetBasicAuth(user, user[:1])
		}
		resp, err := http.DefaultClient.Do(req)
		must(t, err)
		resp.Body.Close()
		return words(resp.StatusCode)
	}
	await(t, "200", func() string { return status("node", "POST /api/v1/topics", `{"name":"t"}`) })
	if !strings.Contains(log.String(), "principal=User:node address=127.0.0.1 clientId=ottla-console action=create resourceType=topic resource=t ") {
		t.Errorf("the log does not say who has created a topic:\n%s", log)
	}
	equal(t, "metrics without rights", status("alice", "GET /metrics", ""), "403")
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.SASL(byPassword.Auth{User: "node", Pass: "n"}.AsMechanism()))
	must(t, err)
	defer cl.Close()
	_, err = kadm.NewClient(cl).CreateACLs(t.Context(), kadm.NewACLs().Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:alice").Operations(kadm.OpDescribe))
	must(t, err)
	await(t, "200", func() string { return status("alice", "GET /metrics", "") })
	for _, request := range []string{
		"GET /debug/log", "GET /debug/pprof/heap", "GET /api/v1/configs", "GET /api/v1/topics/t/records?offset=0",
		"POST /api/v1/topics/t/records", "POST /api/v1/topics/t/delete", "POST /api/v1/groups/g/seek", "POST /api/v1/configs",
		"POST /api/v1/users", "POST /api/v1/acls", "POST /api/v1/quotas",
		"GET /metrics/../api/v1/configs", "GET /apis/../api/v1/configs",
	} {
		equal(t, request, status("", request, "{}")+" "+status("alice", request, "{}"), "401 403")
	}
}
