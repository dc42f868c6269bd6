package console

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"go.uber.org/goleak"

	"ottla/internal/base/duty"
	"ottla/internal/base/sysinfo"
	"ottla/internal/observe/health"
	"ottla/test/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// A node has the problems and the state that a test gives it.
type node struct {
	mu       sync.Mutex
	problems []health.Problem
	live     error
	state    string
	desired  int
}

func (n *node) set(state string, live error, problems ...health.Problem) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.state, n.live, n.problems = state, live, problems
}

func (n *node) Problems() []health.Problem { n.mu.Lock(); defer n.mu.Unlock(); return n.problems }
func (n *node) Live() error                { n.mu.Lock(); defer n.mu.Unlock(); return n.live }
func (n *node) State() string              { n.mu.Lock(); defer n.mu.Unlock(); return n.state }
func (n *node) DesiredBrokers() int        { n.mu.Lock(); defer n.mu.Unlock(); return n.desired }

// Problems of both kinds: one that takes the node out of service, and one that does not.
var (
	fenced = health.Problem{Severity: health.Critical, What: "It is <fenced>", Means: "Nobody comes.", Kind: health.NotInService, Unready: true}
	behind = health.Problem{Severity: health.Critical, What: "A replica is behind", Means: "It lacks records.", Kind: health.UnderReplicated}
)

// serve starts a server that knows no node yet.
func serve(t *testing.T) *Server {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return Start(l, false, slog.New(slog.DiscardHandler))
}

func start(t *testing.T, n *node) (url string) {
	t.Helper()
	s := serve(t)
	err := s.Open(Options{
		Node: n, Registry: prometheus.NewPedanticRegistry(), Partitions: prometheus.NewRegistry(), Logger: slog.New(slog.DiscardHandler),
		Info: Info{Version: "0.1.0", NodeID: 3, Rack: "<rack & 1>", Roles: []string{"broker", "controller"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s.URL()
}

// client keeps no connection, so that none outlives a test.
var client = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 10 * time.Second}

func get(t *testing.T, url string) (status int, body string, header http.Header) {
	t.Helper()
	resp, err := client.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b), resp.Header
}

// TestHealth: /readyz lists every problem, and is 503 only for one that takes the node out of
// service; /livez is 503 only where a restart helps.
func TestHealth(t *testing.T) {
	n := &node{}
	url := start(t, n)
	for _, test := range []struct {
		live         error
		problems     []health.Problem
		ready, alive string
	}{
		{nil, nil, "200 ok\n", "200 ok\n"},
		{nil, []health.Problem{behind}, "200 ok\ncritical: A replica is behind. It lacks records.\n", "200 ok\n"},
		{nil, []health.Problem{fenced, behind},
			"503 not ok\ncritical: It is <fenced>. Nobody comes.\ncritical: A replica is behind. It lacks records.\n", "200 ok\n"},
		{errors.New("it has stopped"), nil, "200 ok\n", "503 not ok\nit has stopped\n"},
	} {
		n.set("running", test.live, test.problems...)
		for path, want := range map[string]string{"/readyz": test.ready, "/livez": test.alive} {
			if status, body, _ := get(t, url+path); fmt.Sprint(status, " ", body) != want {
				t.Errorf("%v: %s is %d %q, want %q", test.problems, path, status, body, want)
			}
		}
	}
}

func TestMetrics(t *testing.T) {
	stalled := health.Problem{Kind: health.WorkStalled, Duty: duty.Compaction, Severity: health.Warning, Since: time.Now().Add(-900 * time.Second)}
	n := &node{state: "controlled shutdown", problems: []health.Problem{behind, stalled}}
	url := start(t, n)
	status, body, _ := get(t, url+"/metrics")
	if status != 200 {
		t.Fatalf("status %d: %s", status, body)
	}
	for _, want := range []string{
		`ottla_build_info{goversion="go`,
		`ottla_broker_info{node_id="3",rack="<rack & 1>",roles="broker,controller"} 1`,
		`ottla_broker_state{state="controlled_shutdown"} 1`,
		`ottla_broker_state{state="running"} 0`,
		`ottla_problems{problem="under_replicated_partitions",severity="critical"} 1`,
		`ottla_problems{problem="under_replicated_partitions",severity="warning"} 0`,
		`ottla_problems{problem="work_stalled",severity="warning"} 1`,
		`ottla_duty_stalled_seconds{duty="compaction"} 9`, `ottla_duty_stalled_seconds{duty="commit"} 0`,
		"go_goroutines ", "process_resident_memory_bytes ", `ottla_pressure_ratio{resource="cpu"} `,
	} {
		if !strings.Contains(body, want) {
			t.Errorf("/metrics lacks %s", want)
		}
	}
	// Prometheus's own collectors break some of its rules; ours must not.
	problems, err := promlint.New(strings.NewReader(body)).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		if strings.HasPrefix(p.Metric, "ottla_") {
			t.Errorf("%s: %s", p.Metric, p.Text)
		}
	}
}

// TestSpare: after a second a node tells what the machine can spare, as JSON and as metrics.
func TestSpare(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	url := start(t, &node{})
	status, body, header := get(t, url+"/api/v1/spare")
	for deadline := time.After(time.Minute); status == http.StatusServiceUnavailable; status, body, header = get(t, url+"/api/v1/spare") {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-deadline:
			t.Fatal("nothing is known after a minute")
		}
	}
	var s sysinfo.Spare
	if err := json.Unmarshal([]byte(body), &s); status != 200 || err != nil || header.Get("Content-Type") != "application/json" {
		t.Fatalf("status %d, %v: %s", status, err, body)
	}
	if s.ExpectedCores > s.Cores || s.Memory <= 0 && runtime.GOOS == "linux" {
		t.Errorf("%+v", s)
	}
	_, body, _ = get(t, url+"/metrics?name[]=ottla_spare_cores&name[]=ottla_expected_spare_cores&name[]=ottla_spare_memory_bytes")
	if n := strings.Count(body, "\nottla_"); n != 3 {
		t.Errorf("%d metrics, want 3:\n%s", n, body)
	}
}

// TestPage: every page has the same document, which may load nothing but its own files. While the
// broker starts, the JSON says so.
func TestPage(t *testing.T) {
	url := start(t, &node{state: "running"})
	for _, path := range []string{"/", "/topics", "/topics/hello", "/groups", "/groups/a%2Fb", "/brokers", "/settings", "/schemas", "/schemas/subject?name=a", "/tables", "/mirrors", "/mirrors/dr"} {
		status, body, header := get(t, url+path)
		if status != 200 || !strings.HasPrefix(header.Get("Content-Type"), "text/html") || !strings.Contains(body, `src="/console.js"`) {
			t.Errorf("%s: status %d, type %s", path, status, header.Get("Content-Type"))
		}
		if policy := header.Get("Content-Security-Policy"); !strings.Contains(policy, "default-src 'none'; script-src 'self'") || strings.Contains(policy, "unsafe") {
			t.Errorf("policy %q", policy)
		}
	}
	for _, path := range []string{"/console.js", "/console.css", "/icon.svg"} {
		if status, body, _ := get(t, url+path); status != 200 || body == "" {
			t.Errorf("%s: status %d", path, status)
		}
	}
	if status, body, _ := get(t, url+"/api/v1/cluster"); status != 503 || !strings.Contains(body, "no broker in service") {
		t.Errorf("a node that knows of no broker answers %d %s", status, body)
	}
	if status, _, _ := get(t, url+"/nothing"); status != 404 {
		t.Errorf("an unknown path is %d", status)
	}
	resp, err := client.Post(url+"/metrics", "text/plain", strings.NewReader("x"))
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusMethodNotAllowed {
		t.Errorf("POST is %d", resp.StatusCode)
	}
}

func TestListen(t *testing.T) {
	var log bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&log, nil))
	taken, err := Listen("127.0.0.1:0", false, logger)
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	address := taken.Addr().String()
	if l, err := Listen(address, true, logger); l != nil || err != nil {
		t.Errorf("a default port in use: %v, %v", l, err)
	}
	if !strings.Contains(log.String(), "ottla.console.listener") {
		t.Errorf("the log does not say what to do: %s", &log)
	}
	if _, err := Listen(address, false, logger); err == nil || !strings.Contains(err.Error(), address) {
		t.Errorf("a configured port in use: %v", err)
	}
}

func TestCloseCutsOff(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	block := make(chan struct{})
	defer close(block)
	entered := make(chan struct{})
	s := serve(t)
	if err := s.Open(Options{Node: &blocked{entered, block}, Registry: prometheus.NewRegistry(), Logger: slog.New(slog.DiscardHandler)}); err != nil {
		t.Fatal(err)
	}
	failed := make(chan error)
	go func() {
		_, err := client.Get(s.URL() + "/readyz")
		failed <- err
	}()
	<-entered
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if err := <-failed; err == nil {
		t.Error("an answer came although the check never ended")
	}
}

type blocked struct{ entered, block chan struct{} }

func (b *blocked) Problems() []health.Problem { close(b.entered); <-b.block; return nil }
func (b *blocked) Live() error                { return nil }
func (b *blocked) State() string              { return "running" }
func (b *blocked) DesiredBrokers() int        { return 0 }

func TestRegistryUsedTwice(t *testing.T) {
	o := Options{Node: &node{}, Registry: prometheus.NewRegistry(), Logger: slog.New(slog.DiscardHandler)}
	if err := register(o.Registry, o.Node, o.Info, new(sysinfo.Watch)); err != nil {
		t.Fatal(err)
	}
	s := serve(t)
	if err := s.Open(o); err == nil {
		t.Error("no error")
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// Before the node is opened it is alive, and not ready.
func TestStarting(t *testing.T) {
	s := serve(t)
	defer s.Close()
	for path, want := range map[string]int{"/livez": 200, "/readyz": 503, "/metrics": 503, "/": 503} {
		if status, body, _ := get(t, s.URL()+path); status != want || want == 503 && !strings.Contains(body, "is starting") {
			t.Errorf("%s: status %d, %q", path, status, body)
		}
	}
}

// TestOnlyLocal: records are not shown to other machines.
func TestOnlyLocal(t *testing.T) {
	shown := onlyLocal(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for from, want := range map[string]int{"127.0.0.1:1": 200, "[::1]:1": 200, "[::ffff:127.0.0.1]:1": 200, "10.0.0.7:1": 403, "[fe80::1%eth0]:1": 403} {
		r, w := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
		r.RemoteAddr = from
		if shown.ServeHTTP(w, r); w.Code != want {
			t.Errorf("from %s: status %d, want %d", from, w.Code, want)
		}
	}
}
