//go:build browser

package browser

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"

	"ottla"
	"ottla/internal/admin"
	"ottla/internal/admin/mirrors"
	"ottla/internal/admin/schemas"
	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
)

var wideScreen = chromedp.EmulateViewport(1280, 900)

// tells fails unless a part of the page has a text within ten seconds.
func tells(ctx context.Context, t *testing.T, selector, text string) {
	t.Helper()
	began := time.Now()
	do(t, ctx, waitForIn(selector, text))
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("the page took %v to say %q", took, text)
	}
}

// lacks fails if the page has one of the texts.
func lacks(ctx context.Context, t *testing.T, texts ...string) {
	t.Helper()
	page, err := chromedp.Run(ctx, chromedp.Evaluate[string](`document.body.textContent`))
	check(t, err)
	for _, text := range texts {
		if strings.Contains(page, text) {
			t.Errorf("the page has %q: %s", text, page)
		}
	}
}

// TestLostNode: a page does not call a node healthy that is frozen or killed. That holds also for a
// page that polls seldom.
func TestLostNode(t *testing.T) {
	node := startProcess(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	ctx := browse(t, node.Console)
	do(t, ctx, wideScreen, waitFor("Nothing is wrong."), waitFor("Running"))
	node.freeze(t)
	tells(ctx, t, "main", "This node does not respond.")
	lacks(ctx, t, "ealthy", "Nothing is wrong", "Running")
	inspect(t, ctx, "lost-node")
	node.thaw(t)
	do(t, ctx, wideScreen, waitFor("Running"), waitForIn("#health", "Healthy"), chromedp.Click(chromedp.CSS(`header nav a[href="/audit"]`)), waitFor("You see the changes"))
	check(t, node.Kill())
	tells(ctx, t, "main", "This node does not respond.")
	lacks(ctx, t, "ealthy", "You see the changes")
}

// A faultyProxy passes requests on to a console, except at the paths that have a fault.
type faultyProxy struct {
	http.Handler
	faults sync.Map // path → http.HandlerFunc
}

func startFaultyProxy(t *testing.T, console string) (p *faultyProxy, url string) {
	p = &faultyProxy{Handler: &httputil.ReverseProxy{Transport: &http.Transport{DisableKeepAlives: true}, ErrorLog: log.New(io.Discard, "", 0), Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host = "http", strings.TrimPrefix(console, "http://")
	}}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if fault, ok := p.faults.Load(r.URL.Path); ok {
			fault.(http.HandlerFunc)(w, r)
		} else {
			p.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return p, server.URL
}

func (p *faultyProxy) at(path string, fault http.HandlerFunc) { p.faults.Store("/api/v1"+path, fault) }

func hang(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func badGateway(w http.ResponseWriter, _ *http.Request) {
	http.Error(w, "<h1>Bad Gateway</h1>", http.StatusBadGateway)
}

// TestSlowAndFailedResponses: the node responds, but not to the request for a page's data.
func TestSlowAndFailedResponses(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	_, err := kadm.NewClient(connect(t, b.Addr())).CreateTopic(t.Context(), 1, 1, nil, "orders")
	check(t, err)
	proxy, url := startFaultyProxy(t, b.ConsoleURL())
	ctx := browse(t, url+"/topics")
	current := waitUntil("current page", `$('outdated').textContent === '' && $('health').textContent === 'Healthy'`)
	do(t, ctx, wideScreen, waitFor("1 topic"), current, chromedp.SendKeys(chromedp.CSS("input[name=topics]"), "ord"))

	// A request that never returns times out, and the next one is sent. The visitor's focus stays.
	var hung atomic.Bool
	proxy.at("/topics", func(w http.ResponseWriter, r *http.Request) {
		if hung.Swap(true) {
			proxy.ServeHTTP(w, r)
		} else {
			hang(w, r)
		}
	})
	tells(ctx, t, "#outdated", "This page is out of date")
	lacks(ctx, t, "does not respond")
	do(t, ctx, current)
	expect(ctx, t, `document.activeElement.value`, "ord")

	proxy.at("/topics", badGateway)
	proxy.at("/cluster", badGateway)
	tells(ctx, t, "#outdated", "This page is out of date")
	tells(ctx, t, "#health", "Health unknown")
	inspect(t, ctx, "outdated")

	proxy.at("/topics", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error":"no broker is in service"}`, http.StatusServiceUnavailable)
	})
	tells(ctx, t, "main", "No broker is in service.")
	lacks(ctx, t, "orders", "out of date")

	// A response that takes longer than a page may be old still arrives.
	proxy.faults.Clear()
	proxy.at("/topics", func(w http.ResponseWriter, r *http.Request) {
		if sleep.For(r.Context(), 9*time.Second) == nil {
			proxy.ServeHTTP(w, r)
		}
	})
	do(t, ctx, wideScreen, waitFor("1 topic"), current)

	// A visitor who returns to a page does not get what it showed long ago.
	proxy.at("/topics", hang)
	do(t, ctx, chromedp.Click(chromedp.CSS(`header nav a[href="/groups"]`)), waitUntil("forgotten topics", `!facts.has('/topics')`),
		chromedp.Click(chromedp.CSS(`header nav a[href="/topics"]`)), waitFor("Loading…"))
	lacks(ctx, t, "orders")
}

// TestRestartBehindNginx: a signed-in user's page tells of the restart, and goes on after it
// without a reload and without a prompt.
func TestRestartBehindNginx(t *testing.T) {
	config := ottla.Config{Dir: t.TempDir(), Properties: map[string]string{
		"ottla.console.listener": freeAddress(t), "super.users": "User:ANONYMOUS;User:admin", "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	}}
	run := func() (*ottla.Broker, func() error) {
		b, err := ottla.Start(t.Context(), config)
		check(t, err)
		stop := sync.OnceValue(b.Close)
		t.Cleanup(func() { check(t, stop()) })
		return b, stop
	}
	b, stop := run()
	client := connect(t, b.Addr())
	_, err := admin.New(client, time.Minute).SetPassword(t.Context(), "admin", "secret")
	check(t, err)
	_, err = kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "orders")
	check(t, err)
	url := startNginx(t, b.ConsoleURL())
	ctx, prompt := browseWithPrompt(t, url)
	prompt.answer("admin", "secret")
	do(t, ctx, wideScreen, chromedp.Navigate(url+"/topics"), waitFor("1 topic"))

	check(t, stop())
	tells(ctx, t, "main", "This node does not respond.")
	expect(ctx, t, `fetch('/livez').then(r => String(r.status))`, "502")
	lacks(ctx, t, "orders", "Healthy")
	b, _ = run()
	_, err = kadm.NewClient(connect(t, b.Addr())).CreateTopic(t.Context(), 1, 1, nil, "returns")
	check(t, err)
	tells(ctx, t, "main", "2 topics")
	prompt.expect(t, 1)
}

// TestOutsideRegistryFails: the pages say that another registry is frozen or gone, and do not show
// its subjects meanwhile.
func TestOutsideRegistryFails(t *testing.T) {
	outside := startProcess(t, map[string]string{"ottla.schema.registry.listener": "127.0.0.1:0"})
	registry := schemas.BuiltIn(connect(t, outside.Broker, admin.ClientOptions(ottla.Version)...), time.Minute)
	_, err := registry.Register(t.Context(), "orders-value", schemas.Content{Text: `{"type":"record","name":"Order","fields":[{"name":"unit","type":"string","default":"EUR"}]}`}, false)
	check(t, err)
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0", "ottla.console.schema.registry.url": outside.Registry})
	_, err = kadm.NewClient(connect(t, b.Addr())).CreateTopic(t.Context(), 1, 1, nil, "orders")
	check(t, err)
	ctx := browse(t, b.ConsoleURL()+"/schemas")
	do(t, ctx, wideScreen, waitFor("The registry has 1 subject."), waitFor("ottla schema register"))
	expect(ctx, t, `fetch('/api/v1/topics/orders/sample').then(r => r.json()).then(sample => sample.value)`, `{"unit":"EUR"}`)
	picture(t, ctx, "outside-registry")

	outside.freeze(t)
	do(t, ctx, waitFor("The request failed."), waitForIn("main .lead", "registry"))
	lacks(ctx, t, "The registry has", "does not respond.")
	picture(t, ctx, "outside-registry-frozen")
	outside.thaw(t)
	do(t, ctx, waitFor("The registry has 1 subject."), chromedp.Navigate(b.ConsoleURL()+"/topics/orders"), waitForIn("table.subjects", "orders-value"))

	check(t, outside.Kill())
	tells(ctx, t, "main", "Its schemas are unknown")
	expect(ctx, t, `String(document.querySelector('table.subjects'))`, "null")
	do(t, ctx, waitFor("Every replica is in sync."))
	inspect(t, ctx, "outside-registry-gone")
}

// TestMirrorSourceAndPromotion: the open page of a mirror follows an outage of the source, and a
// promotion.
func TestMirrorSourceAndPromotion(t *testing.T) {
	source, b := startProcess(t, nil), start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	_, err := kadm.NewClient(connect(t, source.Broker)).CreateTopic(t.Context(), 1, 1, nil, "shop.orders")
	check(t, err)
	for i := range 3 {
		produce(t, source.Broker, fmt.Sprint("order ", i))
	}
	client := mirrors.New(connect(t, b.Addr(), admin.ClientOptions(ottla.Version)...), time.Minute)
	check(t, client.Create(t.Context(), protocol.MirrorSpec{Name: "east", Source: source.Broker, Topics: "shop.orders", Settings: true, SyncMs: 500}, false))
	ctx := browse(t, b.ConsoleURL()+"/mirrors/east")
	do(t, ctx, wideScreen, waitFor("The mirror keeps up with its source."), waitForIn(`td[data-title="End offset"]`, "3"))

	source.freeze(t)
	tells(ctx, t, "main .answer", "behind its source")
	picture(t, ctx, "mirror-source-frozen")
	source.thaw(t)
	do(t, ctx, waitFor("The mirror keeps up with its source."))

	plan, err := client.PlanPromotion(t.Context(), "east", mirrors.PromoteOptions{Quiet: time.Second})
	check(t, err)
	_, err = client.Promote(t.Context(), plan, func(mirrors.Progress) {})
	check(t, err)
	tells(ctx, t, "main", "The mirror has stopped, and its topics are writable.")
	do(t, ctx, waitFor("Promoted since"))
	expect(ctx, t, `String(document.querySelectorAll('[data-do=change]').length)`, "0")
	inspect(t, ctx, "mirror-promoted")
	produce(t, b.Addr(), "after the promotion")
	do(t, ctx, wideScreen, chromedp.Click(chromedp.CSS(".path a")), waitForIn("main table", "Promoted"),
		chromedp.Navigate(b.ConsoleURL()+"/topics/shop.orders/records"), waitFor("order 2"), waitFor("after the promotion"))
}
