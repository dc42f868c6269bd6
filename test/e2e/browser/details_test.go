//go:build browser

package browser

import (
	"crypto/rand"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/admin"
)

// TestMoveProgressAndEnd: a topic's page shows how far a move is, and that it has ended. The page
// Brokers agrees at once that the balancer is paused.
func TestMoveProgressAndEnd(t *testing.T) {
	brokers := startCluster(t, nil)
	client := connect(t, brokers[0].Addr(), admin.ClientOptions(ottla.Version)...)
	cluster := admin.New(client, time.Minute)
	ctx := browse(t, brokers[0].ConsoleURL()+"/brokers")
	do(t, ctx, wideScreen, waitFor("Balance"), tabTo("Pause"), enter, waitFor("Pauses automatic balancing"), tabTo("Pause it"), enter, waitFor("Automatic balancing is paused."))
	confirmed := time.Now()
	do(t, ctx, waitForIn(".next", "Paused"), waitForIn("main", "Resume"))
	if took := time.Since(confirmed); took > 5*time.Second {
		t.Errorf("the page has contradicted its confirmation for %v", took)
	}

	_, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 2, nil, "orders")
	check(t, err)
	move := func(o admin.ReassignOptions, to ...int32) {
		_, err := admin.Reassign(t.Context(), cluster, []admin.Reassignment{{Topic: "orders", From: []int32{1, 2}, To: to}}, o)
		check(t, err)
	}
	wholly, begin := admin.ReassignOptions{}, admin.ReassignOptions{NoWait: true}
	move(wholly, 1, 2)
	value := make([]byte, 500_000)
	rand.Read(value)
	for range 20 {
		check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: value}).FirstErr())
	}
	const ended = `[...document.querySelectorAll('td[data-title^="Brokers"]')].map(e => e.textContent).join(' → ')`
	do(t, ctx, chromedp.Navigate(brokers[0].ConsoleURL()+"/topics/orders"), loaded)
	lacks(ctx, t, "Reassignments")
	move(admin.ReassignOptions{NoWait: true, Throttle: 200_000}, 1, 2, 3)
	do(t, ctx, waitUntil("a part of the records", `/^1?[1-9] of 20 offsets/.test(document.querySelector('td[data-title=Copied] p')?.textContent)`))
	picture(t, ctx, "move-copying")
	check(t, admin.RemoveThrottle(t.Context(), cluster, []string{"orders"}))
	do(t, ctx, waitUntil("end of the move", ended+` === '1, 2 → 1, 2, 3'`))
	move(wholly, 1, 2) // too quick for a poll
	do(t, ctx, waitUntil("end of the quick move", ended+`.endsWith('→ 1, 2')`))

	check(t, brokers[2].Close())
	move(begin, 3, 2)
	do(t, ctx, waitFor("Reassignments in progress"), waitForIn(`td[data-title=Copied]`, "waiting for broker 3"))
	lacks(ctx, t, "have ended")
	inspect(t, ctx, "move-progress")
	move(begin)
	do(t, ctx, wideScreen, waitFor("Reassignments that have ended"), waitUntil("replicas as before", `!`+ended+`.includes('3')`))
	lacks(ctx, t, "in progress")
	inspect(t, ctx, "move-ended")
}

// TestAuditFiltersAndLinks goes from a deleted topic to its entries, and finds them by their action
// and by a part of the name.
func TestAuditFiltersAndLinks(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	adm := kadm.NewClient(connect(t, b.Addr()))
	_, err := adm.CreateTopics(t.Context(), 1, 1, nil, "shop.tmp", "clicks")
	check(t, err)
	_, err = adm.DeleteTopic(t.Context(), "shop.tmp")
	check(t, err)
	ctx := browse(t, b.ConsoleURL()+"/livez")
	_, err = chromedp.Call(ctx, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Asia/Kolkata"})
	check(t, err)
	rows := func(want string) chromedp.Action[chromedp.Void] {
		return waitUntil(want, `[...document.querySelectorAll('td[data-title=What]')].map(e => e.textContent).join() === '`+want+`'`)
	}
	do(t, ctx, wideScreen, chromedp.Navigate(b.ConsoleURL()+"/topics/shop.tmp"), waitFor("There is no topic shop.tmp"), tabTo("Its entries in the audit trail"), enter,
		rows("delete topic shop.tmp,create topic shop.tmp"))
	at, err := chromedp.Run(ctx, chromedp.Evaluate[[]string](`(e => [e.dateTime, e.textContent])(document.querySelector('.audit time'))`))
	check(t, err)
	recorded, err := time.Parse(time.RFC3339, at[0])
	check(t, err)
	if want := recorded.In(time.FixedZone("", 330*60)).Format("2006-01-02 15:04:05 UTC-07:00"); at[1] != want {
		t.Errorf("the time is %q, want %q", at[1], want)
	}
	do(t, ctx, chromedp.Navigate(b.ConsoleURL()+"/audit"), waitFor("clicks"), chromedp.SendKeys(chromedp.CSS("input[name=resource]"), "tmp\r"), rows("delete topic shop.tmp,create topic shop.tmp"),
		chromedp.SendKeys(chromedp.CSS("input[name=action]"), "create\r"), rows("create topic shop.tmp"), waitFor("ottla audit --action create --search tmp"))
	inspect(t, ctx, "audit-filtered")
	do(t, ctx, wideScreen, tabTo("shop.tmp"), enter, waitFor("There is no topic shop.tmp"))
}

// TestOddNames: groups named like directories have their pages, also behind nginx. On a phone a
// long name leaves room for the other columns.
func TestOddNames(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	adm, long := kadm.NewClient(connect(t, b.Addr())), strings.Repeat("long", 60)
	_, err := adm.CreateTopic(t.Context(), 1, 1, nil, long)
	check(t, err)
	var offsets kadm.Offsets
	offsets.AddOffset(long, 0, 0, -1)
	for _, group := range []string{"..", ".", ",..", long} {
		check(t, adm.CommitAllOffsets(t.Context(), group, offsets))
	}
	url := startNginx(t, b.ConsoleURL())
	ctx := browse(t, url)
	for _, group := range []string{",..", ".", ".."} {
		page := waitUntil("page of "+group, `document.querySelector('h1').textContent === '`+group+`' && $('main').textContent.includes('Committed')`)
		do(t, ctx, wideScreen, chromedp.Navigate(url+"/groups"), loaded, tabTo(group), enter, page, chromedp.Reload(), page)
	}
	do(t, ctx, tabTo("Delete"), enter, waitFor("Deletes 1 group"), fill("name", ".."), tabTo("Delete it"), enter, waitForIn("h1", "Groups"),
		waitUntil("the other groups", `[...document.querySelectorAll('tbody th')].map(e => e.textContent.slice(0, 4)).sort().join(' ') === ',.. . long'`))
	for name, path := range map[string]string{"groups": "/groups", "group": "/groups/" + long, "topics": "/topics", "topic": "/topics/" + long} {
		do(t, ctx, chromedp.Navigate(url+path), loaded)
		inspect(t, ctx, "long-"+name)
	}
}

// TestHeaderStaysInPlace: the cluster's id and health come late, and move nothing.
func TestHeaderStaysInPlace(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	proxy, url := startFaultyProxy(t, b.ConsoleURL())
	ctx := browse(t, url+"/livez")
	const top = `String($('main').getBoundingClientRect().top)`
	for _, width := range []int64{320, 400, 530} {
		release := make(chan struct{})
		proxy.at("/cluster", func(w http.ResponseWriter, r *http.Request) {
			select {
			case <-release:
				proxy.ServeHTTP(w, r)
			case <-r.Context().Done():
			}
		})
		do(t, ctx, chromedp.EmulateViewport(width, 800), chromedp.Navigate(url+"/topics"), waitFor("0 topics"))
		before, err := chromedp.Run(ctx, chromedp.Evaluate[string](top))
		check(t, err)
		close(release)
		do(t, ctx, waitFor("Healthy"))
		expect(ctx, t, top, before)
	}
}
