package cli_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"ottla"
	"ottla/internal/cli"
)

// TestBrokerReady: the exit code is the verdict of the node's own probe.
func TestBrokerReady(t *testing.T) {
	b, err := ottla.Start(t.Context(), ottla.Config{Properties: map[string]string{"ottla.console.listener": "127.0.0.1:0"}})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	responding := func(status int, body string) *httptest.Server {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, body, status) }))
		t.Cleanup(s.Close)
		return s
	}
	address := func(url string) string { return strings.Trim(strings.TrimPrefix(url, "http:"), "/") }
	for _, c := range []struct {
		console string
		code    int
		output  string
	}{
		{address(b.ConsoleURL()), cli.ExitDone, "ready\n"},
		{address(responding(503, "not ok\nBroker 1 is not in service").URL), cli.ExitCondition, "not ready\n  Broker 1 is not in service\n"},
		{address(responding(200, "another server").URL), cli.ExitFailed, "not as ottla's /readyz does"},
		{"127.0.0.1:1", cli.ExitNoBroker, "no console responds at 127.0.0.1:1"},
		{b.ConsoleURL(), cli.ExitUsage, "is not host:port"},
	} {
		if code, stdout, stderr := tryCommand(t, "", "broker", "ready", "--console", c.console); code != c.code || !strings.Contains(stdout+stderr, c.output) {
			t.Errorf("%s: code %d, want %d and %q\n%s%s", c.console, code, c.code, c.output, stdout, stderr)
		}
	}
}
