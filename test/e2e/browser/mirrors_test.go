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
	"ottla/internal/admin/mirrors"
	"ottla/internal/protocol"
)

// TestBrowserMirrors finds a mirror, pages and filters its partitions, pauses and resumes it
// without a mouse, and sees a partition stop.
func TestBrowserMirrors(t *testing.T) {
	source, b := start(t, nil), start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	there := connect(t, source.Addr())
	for topic, partitions := range map[string]int32{"clicks": 101, "orders": 1, "returns": 1} {
		_, err := kadm.NewClient(there).CreateTopic(t.Context(), partitions, 1, nil, topic)
		check(t, err)
	}
	check(t, there.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	ctx := browse(t, b.ConsoleURL())
	do(t, ctx, chromedp.Click(chromedp.CSS(`header nav a[href="/mirrors"]`)), waitFor("There are no mirrors."))

	client := mirrors.New(connect(t, b.Addr(), admin.ClientOptions(ottla.Version)...), time.Minute)
	check(t, client.Create(t.Context(), protocol.MirrorSpec{Name: "east", Source: source.Addr(), Topics: "clicks|orders|returns", Settings: true, SyncMs: 500}, false))
	do(t, ctx, waitFor("No mirror has a problem."), waitForIn("main table", "103"))
	inspect(t, ctx, "mirrors")
	do(t, ctx, chromedp.EmulateViewport(1280, 900), chromedp.Click(chromedp.CSS(`main a[href="/mirrors/east"]`)), waitFor("1 to 100 of 103 partitions"),
		tabTo("Pause"), enter, waitFor("Its lag grows meanwhile."), tabTo("Pause it"), enter, waitFor("The mirror is paused"), waitForIn("main table", "paused"),
		tabTo("Resume"), enter, waitFor("where it has paused"), tabTo("Resume it"), enter, waitFor("The mirror keeps up with its source."),
		tabTo("Next"), enter, waitFor("101 to 103 of 103 partitions"), chromedp.SendKeys(chromedp.CSS("input[name=mirrored]"), "r"), waitFor("2 partitions"))

	_, err := kadm.NewClient(there).DeleteTopic(t.Context(), "returns")
	check(t, err)
	do(t, ctx, waitFor("1 partition: source deleted"), waitFor("returns-0: The source no longer has the topic."), waitForIn("main tbody tr", "returns-0"))
	inspect(t, ctx, "mirror")
	do(t, ctx, chromedp.Navigate(b.ConsoleURL()), loaded, chromedp.Click(chromedp.CSS(`.problems a[href="/mirrors/east"]`)), waitFor("It has 1 problem."))
}
