//go:build browser

package browser

import (
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"

	"ottla"
	"ottla/internal/admin"
	"ottla/internal/admin/tables"
	"ottla/internal/protocol"
	"ottla/internal/table"
	"ottla/test/testnode"
)

// TestBrowserTables finds a table, and sees it pause with a message that stays text.
func TestBrowserTables(t *testing.T) {
	engine := new(testnode.TableEngine)
	table.Register(engine.New)
	defer table.Register(nil)
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	client := connect(t, b.Addr(), admin.ClientOptions(ottla.Version)...)
	_, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "orders")
	check(t, err)
	ctx := browse(t, b.ConsoleURL())
	do(t, ctx, chromedp.Click(chromedp.CSS(`header nav a[href="/tables"]`)), waitFor("There are no tables."))

	_, err = tables.New(client, time.Minute).Create(t.Context(), protocol.TableSpec{Name: "orders", Topic: "orders", Mode: protocol.TableDebezium}, false)
	check(t, err)
	do(t, ctx, waitFor("No table is blocked."), waitForIn("main table", "ottla.orders"))
	testnode.Await(t, "the assignment", func() bool { return len(engine.Assigned()) == 1 })
	check(t, engine.Host().Controller.Pause(t.Context(), engine.Assigned()[0].Definition, table.Pause{Cause: protocol.TableBadRecord, Message: "<b>x</b> is no key"}))
	do(t, ctx, waitFor("<b>x</b> is no key"), waitFor("--skip-record"))
	inspect(t, ctx, "tables")
	do(t, ctx, chromedp.Click(chromedp.CSS(`main a[href="/tables/orders"]`)), waitForIn("main table", "<b>page</b>"), waitFor("with old snapshots"))
	inspect(t, ctx, "table")
}
