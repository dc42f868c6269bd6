//go:build browser

package browser

import (
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"
)

// TestBrowserPlans: a dialog confirms only the plan of what its form has, and outlives a request
// that never returns.
func TestBrowserPlans(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	adm := kadm.NewClient(connect(t, b.Addr()))
	_, err := adm.CreateTopic(t.Context(), 1, 1, nil, "orders")
	check(t, err)
	ctx := browse(t, b.ConsoleURL()+"/topics/orders")
	run := chromedp.Evaluate[chromedp.Void]
	// The response to a preview waits for letGo() while held is set.
	do(t, ctx, chromedp.EmulateViewport(1280, 800), waitFor("Alter a setting"), run(`{
		const real = fetch;
		window.fetch = async (url, options) => {
			const response = await real(url, options);
			if (window.held && url.includes('dry_run')) await new Promise(go => { window.letGo = go; });
			return response;
		};
		window.held = true;
	}`))
	do(t, ctx, tabTo("Alter a setting"), enter, waitForIn("#change", "Value"), chromedp.KeyEvent("retention.ms"), tabTo("Value"), chromedp.KeyEvent("36"), enter,
		waitForIn("#change", "Checking…"), waitUntil("the held preview", `Boolean(window.letGo)`), chromedp.KeyEvent("h"),
		chromedp.Evaluate[chromedp.Void](`(letGo(), new Promise(done => setTimeout(() => done(), 200)))`, chromedp.EvalAwaitPromise))
	expect(ctx, t, `document.querySelector('#change [data-part=outcome]').textContent`, "")

	do(t, ctx, enter, waitForIn("#change", "Checking…"), run(`window.held = false; document.getElementById('change').close()`),
		waitUntil("the end of the dialog", `document.getElementById('change').childNodes.length === 0`))
	do(t, ctx, tabTo("Alter a setting"), enter, waitForIn("#change", "Value"), chromedp.KeyEvent("retention.ms"), tabTo("Value"), chromedp.KeyEvent("36h"), enter,
		waitForIn("#change", "to 36 hours; it is 7 days."))
	_, err = adm.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new("777600000")}}, "orders")
	check(t, err)
	do(t, ctx, waitForIn("table.settings", "777600000"), tabTo("Alter it"), enter, waitForIn("#change", "the plan is out of date"), waitForIn("#change", "it is 9 days."),
		tabTo("Alter it"), enter, waitForIn("table.settings", "36 hours"))

	do(t, ctx, chromedp.Navigate(b.ConsoleURL()+"/topics/orders/records"), waitFor("Write a record"), tabTo("Write a record"), enter, waitForIn("#change", "Headers"),
		run(`document.querySelector('#change details').open = true`), tabTo("Partition"), chromedp.KeyEvent("9"), enter, waitForIn("#change", "no partition orders-9"))
	expect(ctx, t, `String(document.querySelector('#change [role=alert]').getBoundingClientRect().bottom <= document.getElementById('change').getBoundingClientRect().bottom)`, "true")
}
