//go:build browser

package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const rowKeys = `[...document.querySelectorAll('.record .k')].map(k => k.textContent).join()`

// TestBrowserOddRecords: every row shows a value, and each record can be found as it is shown.
func TestBrowserOddRecords(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	client := connect(t, b.Addr(), kgo.DefaultProduceTopic("logs"))
	admin := kadm.NewClient(client)
	_, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"retention.ms": new("-1")}, "logs")
	check(t, err)
	day := func(n int) time.Time { return time.Date(2021, 1, n, 12, 0, 0, 0, time.Local) }
	var records []*kgo.Record
	for i := range 6 {
		records = append(records, &kgo.Record{Key: fmt.Append(nil, "k", i), Timestamp: day(1 + i),
			Value: fmt.Appendf(nil, `{"level":%q,"ts":%d,"msg":"request %d from M\u00fcnchen has taken longer than it should"}`, []string{"WARN", "INFO"}[i%2], day(1+i).UnixMilli(), i)})
	}
	records = append(records, &kgo.Record{Key: []byte("late"), Timestamp: day(2), Value: []byte(`{"other":"shape"}`)},
		&kgo.Record{Key: []byte("deep"), Timestamp: day(8), Value: []byte(strings.Repeat("[", 6000) + strings.Repeat("]", 6000))},
		&kgo.Record{Key: []byte{0, 0, 0, 42}, Timestamp: day(9), Value: []byte("plain"), Headers: []kgo.RecordHeader{{Key: "raw", Value: []byte{0xff, 1}}}})
	check(t, client.ProduceSync(t.Context(), records...).FirstErr())
	for group, at := range map[string]int64{"ahead": 9, "behind": 8} {
		offsets := kadm.Offsets{}
		offsets.AddOffset("logs", 0, at, -1)
		check(t, admin.CommitAllOffsets(t.Context(), group, offsets))
	}
	page := b.ConsoleURL() + "/topics/logs/records"
	ctx := browse(t, page+"?when=start")
	search := chromedp.Click(chromedp.CSS("form.query .button"))

	do(t, ctx, chromedp.EmulateViewport(1280, 900), waitFor("Searched all 9 records"), waitForIn(".records", "request 5 from München"), waitForIn(".records", `{"other":"shape"}`), waitForIn(".records", "[[[["))
	expect(ctx, t, rowKeys, "k0,k1,k2,k3,k4,k5,late,deep,00 00 00 2a")
	expect(ctx, t, `String([...document.querySelectorAll('.record .f:not(.all, .rest)')].some(e => e.scrollWidth > e.clientWidth))`, "false")
	expect(ctx, t, `String([...document.querySelectorAll('.record summary')].every(e => e.getBoundingClientRect().right - e.lastChild.getBoundingClientRect().right < 2))`, "true")
	inspect(t, ctx, "records-shapes")

	do(t, ctx, chromedp.EmulateViewport(1280, 900), fill("when", "date"), waitForIn("form.query", "Local time, before"), fill("date", "2021-01-02T00:00"), fill("until", "2021-01-04T00:00"), search, waitFor("3 records found."))
	expect(ctx, t, rowKeys, "k1,k2,late")
	do(t, ctx, fill("text", "münchen"), fill("field", "level!=INFO"), search, waitFor("1 record found."), waitForIn("footer", `--field 'level!=INFO' --field '$ contains "münchen"' -e --read-committed`))
	expect(ctx, t, rowKeys, "k2")

	do(t, ctx, chromedp.Navigate(page+"?key=00+00+00+2a&header=raw"), waitFor("1 record found."), loaded, chromedp.Click(chromedp.CSS(".record summary")),
		waitForIn(".whole", "42 as an integer"), waitForIn(".whole", "Headersrawff 01 (binary, in hex)"), waitForIn(".whole", "2021-01-09 12:00:00.000 local"),
		waitForIn(".whole", "ahead has passed it"), waitForIn(".whole", "behind has not passed it"))
	inspect(t, ctx, "records-open")
}

// TestBrowserLiveViewGoesOn: after a proxy's 502, a burst, an added partition and a recreated
// topic.
func TestBrowserLiveViewGoesOn(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	admin := kadm.NewClient(connect(t, b.Addr()))
	create := func() {
		_, err := admin.CreateTopic(t.Context(), 1, 1, nil, "clicks")
		check(t, err)
	}
	write := func(partition int32, keys ...string) {
		var records []*kgo.Record
		for _, key := range keys {
			records = append(records, &kgo.Record{Topic: "clicks", Partition: partition, Key: []byte(key), Value: []byte("v")})
		}
		check(t, connect(t, b.Addr(), kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), records...).FirstErr())
	}
	node, err := url.Parse(b.ConsoleURL())
	check(t, err)
	var failing atomic.Bool
	forward := httputil.NewSingleHostReverseProxy(node)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if failing.Load() && strings.HasSuffix(r.URL.Path, "/read") {
			http.Error(w, "<h1>Bad Gateway</h1>", http.StatusBadGateway)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	create()
	write(0, "first")
	ctx := browse(t, proxy.URL+"/topics/clicks/records")
	stop := chromedp.Click(chromedp.CSS("button[data-do=stop]"))
	do(t, ctx, waitFor("Live."), waitForIn(".records", "first"), loaded, stop, waitFor("Stopped."))

	_, err = admin.CreatePartitions(t.Context(), 1, "clicks")
	check(t, err)
	write(1, "added")
	failing.Store(true)
	do(t, ctx, stop, waitFor("Interrupted."))
	failing.Store(false)
	do(t, ctx, waitFor("Live."), waitForIn(".records", "added"))

	var burst []string
	for i := range 500 {
		burst = append(burst, fmt.Sprint("b", i))
	}
	write(0, burst...)
	do(t, ctx, waitFor("501 records since"))
	expect(ctx, t, rowKeys+`.replace(/,.*,/, '…')`, "b499…b400")

	_, err = admin.DeleteTopic(t.Context(), "clicks")
	check(t, err)
	create()
	write(0, "new")
	do(t, ctx, waitFor("deleted and created again"), waitForIn(".records", "new"))
	expect(ctx, t, rowKeys, "new")
}

// TestBrowserRegistryFails: neither a search nor the form passes over a registry's errors.
func TestBrowserRegistryFails(t *testing.T) {
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }))
	t.Cleanup(registry.Close)
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0", "ottla.console.schema.registry.url": registry.URL})
	client := connect(t, b.Addr(), kgo.DefaultProduceTopic("orders"), kgo.AllowAutoTopicCreation())
	check(t, client.ProduceSync(t.Context(), kgo.StringRecord("\x00\x00\x00\x00\x01\x06Ada")).FirstErr())
	ctx := browse(t, b.ConsoleURL()+"/topics/orders/records?field=buyer%3DAda")
	do(t, ctx, waitFor("1 record could not be decoded or read"), waitFor("status 500"), waitFor("Nothing was found in what could be read."), waitFor("A download would be incomplete"),
		tabTo("Write a record"), enter, waitForIn("#change", "schemas are unknown"))
	expect(ctx, t, `String(document.querySelector('#change form').checkValidity())`, "false")
}
