//go:build browser

package browser

import (
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestBrowserCharts chooses the week, which then holds for other pages, and finds the creation of a
// topic marked on its chart.
func TestBrowserCharts(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	client := connect(t, b.Addr())
	_, err := kadm.NewClient(client).CreateTopics(t.Context(), 1, 1, nil, "orders")
	check(t, err)
	check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr())

	ctx := browse(t, b.ConsoleURL(), chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"), chromedp.Flag("no-proxy-server", true))
	do(t, ctx, waitFor("Last hour"), chromedp.Click(chromedp.CSS(`button[data-span=week]`)), waitFor("Last week"), waitFor("Written to orders"))
	inspect(t, ctx, "charts-week")
	do(t, ctx, chromedp.Click(chromedp.CSS(`figcaption a[href="/topics/orders"]`)), waitFor("Last write"), waitFor("Last week"),
		waitUntil("an event is marked", `Boolean(document.querySelector('.chart path.events.info')?.getAttribute('d'))`))
	inspect(t, ctx, "topic-charts")
	do(t, ctx, chromedp.Click(chromedp.CSS(`header nav a[href="/brokers"]`)), waitFor("not known yet"), waitFor("use of each disk"))
	do(t, ctx, chromedp.Click(chromedp.CSS(`header nav a[href="/usage"]`)), chromedp.Click(chromedp.CSS(`button[data-do=usageSpan][data-span=day]`)),
		waitFor("Totals of the last"), waitFor("ottla cluster usage --last day"))
	inspect(t, ctx, "usage-day")
}
