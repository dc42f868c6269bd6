//go:build browser

package browser

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/base/sleep"
	"ottla/test/testenv"
)

var screenshots = flag.String("screenshots", "", "folder that gets a picture of each page")

// startCluster starts three brokers with further settings. The first is also the controller.
func startCluster(t *testing.T, settings map[string]string) []*ottla.Broker {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	controller := l.Addr().String()
	l.Close()
	var brokers []*ottla.Broker
	for id := 1; id <= 3; id++ {
		properties := map[string]string{
			"node.id": fmt.Sprint(id), "process.roles": "broker", "listeners": "PLAINTEXT://127.0.0.1:0", "controller.listener.names": "CONTROLLER",
			"controller.quorum.bootstrap.servers": controller, "ottla.console.listener": "127.0.0.1:0", "offsets.topic.replication.factor": "3",
			"min.insync.replicas": "2", "ottla.acks.durable": "true",
		}
		maps.Copy(properties, settings)
		if id == 1 {
			properties["process.roles"], properties["listeners"] = "broker,controller", "PLAINTEXT://127.0.0.1:0,CONTROLLER://"+controller
		}
		brokers = append(brokers, start(t, properties))
	}
	return brokers
}

// TestBrowser looks at every page in a real browser, on narrow and wide screens, light and dark.
// Then it finds and changes things by the keyboard alone, and sees a broker stop.
func TestBrowser(t *testing.T) {
	if err := testenv.Debian(t.Context(), "nodejs", "npm"); err != nil {
		t.Fatal(err)
	}
	brokers := startCluster(t, nil)
	fillCluster(t, brokers[0].Addr())
	url := brokers[0].ConsoleURL()
	ctx := browse(t, url)

	t.Run("pages", func(t *testing.T) {
		for name, page := range map[string]struct{ path, shows string }{
			"overview": {"/", "Nothing is wrong."}, "topics": {"/topics", "shop.orders"}, "topic": {"/topics/shop.orders", "Every replica is in sync."},
			"records": {"/topics/shop.orders/records?when=3600&partition=3", "Searched 100 records of partition 3"}, "record": {"/topics/shop.orders/records?partition=3&offset=7", "Two records on each side"},
			"groups": {"/groups", "billing"}, "group": {"/groups/billing", "Committed"}, "brokers": {"/brokers", "All 3 brokers are in service."},
			"policies": {"/policies", "Rules for topics"},
			"events":   {"/events", "starts for the first time"},
			"usage":    {"/usage", "Topics, by prefix"},
			"settings": {"/settings", "offsets.topic.replication.factor"}, "missing": {"/topics/none", "There is no topic none"},
		} {
			look(t, ctx, url+page.path, page.shows, name)
		}
		do(t, ctx, chromedp.Navigate(url+"/brokers"), waitFor("Version "+ottla.Version+", up "))
	})

	// A topic is found by the keyboard alone.
	do(t, ctx, chromedp.EmulateViewport(1280, 900), chromedp.Navigate(url), waitFor("Nothing is wrong."),
		chromedp.KeyEvent("/"), chromedp.WaitVisible(chromedp.CSS("#find input")), chromedp.KeyEvent(kb.Backspace), // the driver types the slash there, too
		chromedp.KeyEvent("orders"), waitFor("shop.orders"), chromedp.KeyEvent("\r"),
		waitFor("Every replica is in sync."))

	t.Run("forms", func(t *testing.T) { lookAtForms(t, ctx, url) })
	t.Run("keyboard", func(t *testing.T) { changeByKeyboard(t, ctx, url) })

	// A tail shows what is written, and what came while it was stopped.
	do(t, ctx, chromedp.Navigate(url+"/topics/shop.orders"), loaded, chromedp.Click(chromedp.CSS(`nav.tabs a[href$="/records"]`)), waitFor("0 records since"), chromedp.Click(chromedp.CSS("input[name=text]")))
	produce(t, brokers[0].Addr(), "first")
	do(t, ctx, waitForIn(".records", "first"), chromedp.Click(chromedp.CSS("button[data-do=stop]")), waitFor("Stopped."))
	produce(t, brokers[0].Addr(), "second")
	do(t, ctx, chromedp.Click(chromedp.CSS("button[data-do=stop]")), waitFor("second"), waitFor("2 records since"))

	// A broker stops. What was typed before stays.
	filter := chromedp.CSS("input[name=topics]")
	do(t, ctx, chromedp.Click(chromedp.CSS(`header nav a[href="/topics"]`)), waitFor("Show 1 internal"), chromedp.SendKeys(filter, "shop"), waitFor("1 topic"))
	if err := brokers[2].Close(); err != nil {
		t.Fatal(err)
	}
	do(t, ctx, waitFor("under-replicated"))
	if typed, err := chromedp.Run(ctx, chromedp.Value(filter)); err != nil || typed != "shop" {
		t.Errorf("after updates the field has %q, not what was typed: %v", typed, err)
	}
	for name, page := range map[string]struct{ path, shows string }{
		"down-overview": {"/", "Critical"}, "down-topic": {"/topics/shop.orders", "Not in sync: broker 3"}, "down-brokers": {"/brokers", "Out of service: broker 3"},
	} {
		look(t, ctx, url+page.path, page.shows, name)
	}
}

// browse opens a page in a browser that ends with the test. The test fails if a page complains.
func browse(t *testing.T, url string, options ...chromedp.ExecAllocatorOption) context.Context {
	t.Helper()
	if err := testenv.Debian(t.Context(), "chromium", "fonts-inter"); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := chromedp.NewExecAllocator(t.Context(), slices.Concat(chromedp.DefaultExecAllocatorOptions[:], append(options,
		chromedp.Flag("disable-component-update", true), chromedp.Flag("disable-quic", true), chromedp.NoSandbox, chromedp.ExecPath("chromium")))...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	messages := chromedp.Console(ctx)
	do(t, ctx, chromedp.Navigate(url))
	go func() {
		for m, err := range messages {
			if err == nil && m.Source != "network" && (m.IsException() || m.Type == "error") { // tests ask for what is not there
				t.Errorf("the page complains: %s", m)
			}
		}
	}()
	return ctx
}

// look opens a page, which must show a text, and inspects it.
func look(t *testing.T, ctx context.Context, url, shows, name string) {
	t.Helper()
	do(t, ctx, chromedp.Navigate(url), waitFor(shows))
	inspect(t, ctx, name)
}

// picture keeps what the browser shows, if a folder for that is given.
func picture(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	if *screenshots == "" {
		return
	}
	picture, err := chromedp.Run(ctx, chromedp.FullScreenshot(100))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(*screenshots, name+".png"), picture, 0o644); err != nil {
		t.Fatal(err)
	}
}

// do takes steps in the browser, each for two minutes at most.
func do(t *testing.T, ctx context.Context, steps ...chromedp.Action[chromedp.Void]) {
	t.Helper()
	for i, step := range steps {
		limited, cancel := context.WithTimeout(ctx, 2*time.Minute)
		if i == 0 {
			limited = ctx // the browser ends with the context that it is started with
		}
		err := chromedp.Do(limited, step)
		cancel()
		if err != nil {
			text, _ := chromedp.Run(ctx, chromedp.Evaluate[string](`document.body.innerText`))
			t.Fatalf("step %d: %v; the page says %q", i, err, text)
		}
	}
}

// loaded waits until the page has drawn the responses to all its requests. Until then, a response
// may move an element between the moment that chromedp.Click locates it and the click.
var loaded = waitUntil("complete page",
	`['/visitor', '/cluster', screen().path, ...screen().more || []].every(path => facts.has(path)) && frame === null`)

// waitFor waits until the page has a text.
func waitFor(text string) chromedp.Action[chromedp.Void] { return waitForIn("body", text) }

// waitForIn waits until a part of the page has a text, for two minutes at most.
func waitForIn(selector, text string) chromedp.Action[chromedp.Void] {
	has := fmt.Sprintf(`(document.querySelector(%q)?.textContent || '').replaceAll('\u00a0', ' ').includes(%q)`, selector, text)
	return waitUntil(text, has)
}

// waitUntil waits until an expression is true, for two minutes at most.
func waitUntil(what, expression string) chromedp.Action[chromedp.Void] {
	return func(ctx context.Context, target *chromedp.Target) (none chromedp.Void, err error) {
		for deadline := time.Now().Add(2 * time.Minute); ; {
			found, err := chromedp.Evaluate[bool](expression)(ctx, target) // fails while a page replaces another
			if found {
				return none, nil
			}
			if time.Now().After(deadline) {
				page, _ := chromedp.Evaluate[string](`document.body.innerText`)(ctx, target) // it only helps
				return none, fmt.Errorf("no %q within two minutes; the page says: %.1000s", what, page)
			}
			if sleep.For(ctx, 50*time.Millisecond) != nil {
				return none, fmt.Errorf("wait for %q: %w", what, cmp.Or(err, ctx.Err()))
			}
		}
	}
}

// produce writes a record to shop.orders.
func produce(t *testing.T, address, value string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "shop.orders", Value: []byte(value)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// fillCluster makes topics, records and groups.
func fillCluster(t *testing.T, address string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	for topic, partitions := range map[string]int32{"shop.orders": 12, "logs.app": 40, "web.clicks": 6} {
		if _, err := admin.CreateTopic(t.Context(), partitions, 3, nil, topic); err != nil {
			t.Fatal(err)
		}
	}
	committed := kadm.Offsets{}
	for partition := range int32(12) {
		committed.AddOffset("shop.orders", partition, 0, -1)
	}
	for i := range 1000 {
		client.Produce(t.Context(), &kgo.Record{Topic: "shop.orders", Key: fmt.Append(nil, i), Value: fmt.Appendf(nil, `{"id":%d,"status":%q,"total":%d.50}`, 9007199254740993+i, []string{"created", "paid", "shipped"}[i%3], i%70)}, nil)
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, group := range []string{"billing", "a/group with <odd> name"} {
		if err := admin.CommitAllOffsets(t.Context(), group, committed); err != nil {
			t.Fatal(err)
		}
	}
}
