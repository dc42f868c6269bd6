//go:build browser

package browser

import (
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/admin"
)

// TestBrowserAudit filters the audit trail, in which a client's id stays text, and finds a topic's
// changes on its page.
func TestBrowserAudit(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	client := connect(t, b.Addr(), append(admin.ClientOptions(ottla.Version), kgo.ClientID("<b>deploy</b>"))...)
	adm := kadm.NewClient(client)
	_, err := adm.CreateTopics(t.Context(), 1, 1, nil, "orders", "clicks")
	check(t, err)
	_, err = adm.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new("86400000")}}, "orders")
	check(t, err)
	_, err = admin.New(client, time.Minute).DeleteTopics(t.Context(), "clicks")
	check(t, err)

	ctx := browse(t, b.ConsoleURL(), chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"), chromedp.Flag("no-proxy-server", true))
	do(t, ctx, chromedp.Click(chromedp.CSS(`header nav a[href="/audit"]`)), waitFor("delete topic clicks"), waitFor("<b>deploy</b>"))
	inspect(t, ctx, "audit")
	do(t, ctx, chromedp.SendKeys(chromedp.CSS("input[name=resource]"), "ord*\r"), waitFor("The newest entry is “alter topic orders”"), waitFor("ottla audit --resource 'ord*'"),
		waitUntil("clicks is filtered out", `!document.querySelector('main').textContent.includes('clicks')`))
	do(t, ctx, chromedp.Navigate(b.ConsoleURL()+"/topics/orders"), waitForIn("table.audit", "retention.ms: 86400000"))
	inspect(t, ctx, "topic-changes")
}
