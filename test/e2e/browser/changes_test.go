//go:build browser

package browser

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"ottla/test/testenv"
)

// axe is the source of axe-core, which finds what people with a screen reader, a keyboard or weak
// eyes stumble over. Only this test uses it.
var axe = sync.OnceValues(func() (string, error) {
	const version = "axe-core@4.14.2"
	dir, err := testenv.Dir("axe-core", []byte(version), func(dir string) error {
		return testenv.Run(exec.Command("npm", "install", "--silent", "--no-fund", "--no-audit", "--ignore-scripts", "--prefix", dir, version))
	})
	if err != nil {
		return "", err
	}
	source, err := os.ReadFile(filepath.Join(dir, "node_modules", "axe-core", "axe.min.js"))
	return string(source), err
})

// inspect looks at what the browser shows on wide and narrow screens, light and dark. It fails the
// test if axe-core objects to something, or if that is wider than the screen.
func inspect(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	source, err := axe()
	if err != nil {
		t.Fatal(err)
	}
	do(t, ctx, chromedp.Evaluate[chromedp.Void](source))
	for _, width := range []int64{1280, 400, 320} {
		// The page draws itself anew in the frame after its width has changed.
		const twoFrames = `new Promise(done => requestAnimationFrame(() => requestAnimationFrame(() => done())))`
		do(t, ctx, chromedp.EmulateViewport(width, 900), chromedp.Evaluate[chromedp.Void](twoFrames, chromedp.EvalAwaitPromise))
		tooWide, err := chromedp.Run(ctx, chromedp.Evaluate[bool](`[document.documentElement, ...document.querySelectorAll('dialog[open]')].some(e => e.scrollWidth > e.clientWidth)`))
		if err != nil || tooWide {
			const overflowing = `[...document.querySelectorAll('main *, header *, dialog *')].filter(e => e.getBoundingClientRect().right > innerWidth).slice(0, 5).map(e => e.localName + ': ' + e.textContent.slice(0, 200))`
			elements, _ := chromedp.Run(ctx, chromedp.Evaluate[[]string](overflowing)) // only for the message
			t.Errorf("%s is wider than a screen of %d pixels: %q, %v", name, width, elements, err)
		}
		for _, theme := range []string{"light", "dark"} {
			media := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: theme}}}
			if _, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, media); err != nil {
				t.Fatal(err)
			}
			found, err := chromedp.Run(ctx, chromedp.Evaluate[[]string](
				`axe.run(document, { resultTypes: ['violations'] }).then(r => r.violations.flatMap(v => v.nodes.map(n => v.id + ': ' + v.help + ': ' + n.html.slice(0, 200))))`, chromedp.EvalAwaitPromise))
			if err != nil || len(found) > 0 {
				t.Errorf("%s, %d pixels, %s: %v\n%s", name, width, theme, err, strings.Join(found, "\n"))
			}
			picture(t, ctx, fmt.Sprintf("%s-%d-%s", name, width, theme))
		}
	}
}

// lookAtForms opens each form with its preview, and inspects it.
func lookAtForms(t *testing.T, ctx context.Context, url string) {
	for form, page := range map[string]struct{ path, typed, shows string }{
		"createTopic": {"/topics", "new", "Creates new"}, "addPartitions": {"/topics/shop.orders", "", "Gives topic shop.orders"}, "deleteTopic": {"/topics/shop.orders", "", "All its records are deleted"},
		"alter": {"/settings", "log.retention.ms\t1d", "Sets log.retention.ms of all brokers"}, "produce": {"/topics/shop.orders/records", "", "Writes a record"},
		"seek": {"/groups/billing", "", "The group skips nothing"}, "deleteGroup": {"/groups/billing", "", "Deletes 1 group"}, "pause": {"/brokers", "", "Pauses automatic balancing"},
	} {
		do(t, ctx, chromedp.Navigate(url+page.path), loaded, chromedp.Click(chromedp.CSS(fmt.Sprintf("[data-change=%s]", form))), waitFor("Close"), chromedp.KeyEvent(page.typed))
		do(t, ctx, chromedp.Evaluate[chromedp.Void](`document.querySelector('#change [data-part=fields]')?.requestSubmit()`), waitForIn("#change", page.shows))
		inspect(t, ctx, "form-"+form)
	}
}

// changeByKeyboard makes a topic, alters it, has a group go to the end, and deletes the topic,
// without a mouse.
func changeByKeyboard(t *testing.T, ctx context.Context, url string) {
	find := func(name string) {
		do(t, ctx, chromedp.KeyEvent("/"), chromedp.WaitVisible(chromedp.CSS("#find input")), chromedp.KeyEvent(kb.Backspace), chromedp.KeyEvent(name), waitForIn("#find", name), enter)
	}
	do(t, ctx, chromedp.EmulateViewport(1280, 900), chromedp.Navigate(url+"/topics"), waitFor("Create a topic"), tabTo("Create a topic"), enter, waitFor("Replication factor"),
		chromedp.KeyEvent("by.keyboard"), tabTo("Partitions"), chromedp.KeyEvent("3"), tabTo("Replication factor"), chromedp.KeyEvent("3"), enter, waitFor("Creates by.keyboard with 3 partitions, each on 3 brokers."), tabTo("Create it"), enter,
		waitForIn("h1", "by.keyboard"), waitFor("Every replica is in sync."))
	do(t, ctx, tabTo("Alter a setting"), enter, waitForIn("#change", "Value"), chromedp.KeyEvent("retention.ms"), tabTo("Value"), chromedp.KeyEvent("1h"), enter,
		waitFor("Sets retention.ms of topic by.keyboard to 1 hour"), tabTo("Alter it"), enter, waitFor("Set retention.ms"), waitForIn("table.settings", "retention.ms"))
	find("billing")
	do(t, ctx, waitForIn("h1", "billing"), tabTo("Reset offsets"), enter, waitForIn("#change", "an offset"), tabTo("To"), chromedp.KeyEvent(kb.ArrowDown), tabTo("Preview"), enter,
		waitFor("The group skips up to 1,000 records."), tabTo("Reset them"), enter, waitFor("Reset "), waitFor("of group billing."), waitFor("The group has no lag."))
	find("by.keyboard")
	do(t, ctx, waitForIn("h1", "by.keyboard"), tabTo("Delete"), enter, waitFor("Deletes 1 topic with 3 partitions: by.keyboard."),
		tabTo("To delete it, type by.keyboard"), chromedp.KeyEvent("by.keyboar"), enter, waitFor("nothing was changed"))
	do(t, ctx, chromedp.KeyEvent("d"), enter, waitFor("Deleted topic by.keyboard."), waitForIn("h1", "Topics"), waitForIn("main table", "web.clicks"))
	if left, err := chromedp.Run(ctx, chromedp.Evaluate[bool](`Boolean(document.querySelector('main a[href="/topics/by.keyboard"]'))`)); err != nil || left {
		t.Errorf("the topic is still listed: %v", err)
	}
}

// enter presses the enter key as a person does. chromedp.KeyEvent would send its character even if
// the page has taken the key, and so to whatever has the focus by then.
func enter(ctx context.Context, target *chromedp.Target) (none chromedp.Void, err error) {
	key := input.DispatchKeyEventParams{Type: kb.KeyDown, Key: "Enter", Code: "Enter", WindowsVirtualKeyCode: 13, Text: kb.Enter}
	if _, err = cdp.Call(ctx, target, input.DispatchKeyEvent, key); err != nil {
		return none, err
	}
	key.Type, key.Text = kb.KeyUp, ""
	_, err = cdp.Call(ctx, target, input.DispatchKeyEvent, key)
	return none, err
}

// tabTo presses the tab key until the focus is at the button, link or field of that name.
func tabTo(name string) chromedp.Action[chromedp.Void] {
	return func(ctx context.Context, target *chromedp.Target) (none chromedp.Void, err error) {
		at := `(e => (e.ariaLabel || e.labels?.[0]?.firstChild.textContent || e.textContent).trim())(document.activeElement)`
		for range 200 {
			is, err := chromedp.Evaluate[string](at)(ctx, target)
			if err != nil || is == name {
				return none, err
			}
			if _, err := chromedp.KeyEvent(kb.Tab)(ctx, target); err != nil {
				return none, err
			}
		}
		return none, fmt.Errorf("the tab key does not lead to %q", name)
	}
}
