package console

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"ottla/internal/observe/health"
)

// TestOnlyWhoMayChange: other machines change nothing, by whatever name, and neither does anybody
// if the console only shows things. Each refusal says why, and what to do.
func TestOnlyWhoMayChange(t *testing.T) {
	for _, test := range []struct {
		from, host string
		readOnly   bool
		why        string // empty: allowed
	}{
		{"127.0.0.1:1", "localhost:9644", false, ""}, {"[::1]:1", "[::1]:9644", false, ""}, {"[::ffff:127.0.0.1]:1", "127.0.0.1:9644", false, ""},
		{"10.0.0.7:1", "localhost:9644", false, "ssh -L"}, {"[fe80::1%eth0]:1", "localhost", false, "ssh -L"}, {"10.0.0.7:1", "10.0.0.8:9644", false, "ssh -L"},
		{"127.0.0.1:1", "10.0.0.8:9644", false, "opened as localhost"}, {"127.0.0.1:1", "evil.example", false, "opened as localhost"}, {"127.0.0.1:1", "", false, "opened as localhost"},
		{"127.0.0.1:1", "localhost:9644", true, "ottla.console.readonly"},
	} {
		r, w := httptest.NewRequest(http.MethodPost, "/", nil), httptest.NewRecorder()
		r.RemoteAddr, r.Host = test.from, test.host
		onlyWhoMayChange(test.readOnly, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
		if allowed := w.Code == http.StatusOK; allowed != (test.why == "") || !strings.Contains(w.Body.String(), test.why) {
			t.Errorf("from %s at %q, read-only %t: status %d, %s", test.from, test.host, test.readOnly, w.Code, w.Body)
		}
	}
}

// TestOnlyFromHere: a page at http://HOST cannot make changes at https://HOST, to which the browser
// sends its user's certificate or password.
func TestOnlyFromHere(t *testing.T) {
	for _, test := range []struct {
		origin, site string
		want         int
	}{
		{"https://kafka.example", "same-origin", http.StatusOK}, {"https://kafka.example", "", http.StatusOK},
		{"http://kafka.example", "cross-site", http.StatusForbidden}, {"http://kafka.example", "same-site", http.StatusForbidden},
	} {
		r, w := httptest.NewRequest(http.MethodPost, "https://kafka.example/", nil), httptest.NewRecorder()
		r.Header.Set("Origin", test.origin)
		r.Header.Set("Sec-Fetch-Site", test.site)
		onlyFromHere(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
		if w.Code != test.want {
			t.Errorf("%+v: status %d", test, w.Code)
		}
	}
}

// TestSize: the pages stay small enough to read as they are written, and to load at once.
func TestSize(t *testing.T) {
	const budget = 120_000 // bytes
	size := 0
	for _, name := range []string{"index.html", "console.js", "charts.js", "access.js", "changes.js", "console.css", "changes.css", "icon.svg"} {
		body, err := assets.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		size += len(body)
	}
	if size > budget {
		t.Errorf("the pages have %d bytes, which is more than %d", size, budget)
	}
}

// TestRebinding: a browser that was led here by the name of a web site learns no name of a topic
// from metrics and probes. Machines may use any name.
func TestRebinding(t *testing.T) {
	n := &node{}
	n.set("running", errors.New("write /data/salaries-0: input/output error"), health.Problem{Kind: health.UnderReplicated, Means: "See salaries-0."})
	url := start(t, n)
	for _, test := range []struct {
		host, header, value string
		rebound             bool
	}{
		{"evil.example", "User-Agent", "Mozilla/5.0", true}, {"evil.example:9644", "Accept-Language", "", true},
		{"localhost", "User-Agent", "Mozilla/5.0", false}, {"10.1.2.3:9644", "Accept-Language", "en", false},
		{"ottla-0.ottla.kafka.svc", "User-Agent", "Prometheus/3.5.0", false}, {"ottla.example.com", "User-Agent", "kube-probe/1.33", false},
	} {
		for path, shows := range map[string]string{"/metrics": "ottla_problems", "/metrics/kafka": "kafka_broker_info", "/readyz": "salaries", "/livez": "salaries"} {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Host = test.host
			req.Header.Set(test.header, test.value)
			resp, err := client.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(resp.Body)
			if err := errors.Join(err, resp.Body.Close()); err != nil {
				t.Fatal(err)
			}
			if strings.Contains(string(body), shows) == test.rebound || path == "/readyz" && resp.StatusCode != http.StatusOK {
				t.Errorf("%s, %+v: status %d: %.200s", path, test, resp.StatusCode, body)
			}
		}
	}
}
