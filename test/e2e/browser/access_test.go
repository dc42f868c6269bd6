//go:build browser

package browser

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
)

// TestBrowserAccess makes a user, allows her something, finds that by the topic, limits her, and
// takes all back, without a mouse.
func TestBrowserAccess(t *testing.T) {
	b, withPassword := startSecured(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var acls []admin.ACL
	for _, words := range []string{"ALLOW bob READ TOPIC orders LITERAL *", "ALLOW bob DESCRIBE TOPIC orders LITERAL *", "ALLOW bob READ GROUP billing LITERAL *", "ALLOW logger WRITE TOPIC logs. PREFIXED *",
		"DENY * ALL TOPIC salaries LITERAL 10.0.0.0/8", "ALLOW CN=etl.example.com,OU=data,O=Example ALL TOPIC * LITERAL *"} {
		w := strings.Fields(words)
		acls = append(acls, admin.ACL{Permission: w[0], Principal: "User:" + w[1], Operation: w[2], Type: w[3], Resource: w[4], Pattern: w[5], Host: w[6]})
	}
	if _, err := admin.New(client, admin.Wait).CreateACLs(t.Context(), acls); err != nil {
		t.Fatal(err)
	}
	url := b.ConsoleURL()
	ctx := browse(t, withPassword+"/icon.svg") // the browser keeps the password

	do(t, ctx, chromedp.EmulateViewport(1280, 900), chromedp.Navigate(url+"/access"), waitFor("Authorization is on"),
		tabTo("Create a user"), enter, waitForIn("#change", "Name"), chromedp.KeyEvent("alice"), enter, waitFor("Creates the user alice"), tabTo("Create it"), enter, waitFor("The password is"))
	inspect(t, ctx, "access-password")
	do(t, ctx, chromedp.EmulateViewport(1280, 900), tabTo("Close"), enter, waitForIn("main table", "alice"),
		waitUntil("removal of the password from the page", `document.getElementById('change').childNodes.length === 0`))
	do(t, ctx, tabTo("Add an ACL"), enter, waitForIn("#change", "Resource name"), chromedp.KeyEvent("alice"), tabTo("Resource name"), chromedp.KeyEvent("orders"), enter,
		waitFor("From then on alice may read topic orders."))
	inspect(t, ctx, "access-allow")
	do(t, ctx, chromedp.EmulateViewport(1280, 900), tabTo("Add it"), enter, waitForIn("main table", "may read topic orders"),
		tabTo("Set a quota"), enter, waitForIn("#change", "Limit"), chromedp.KeyEvent("alice"), tabTo("Limit"), chromedp.KeyEvent("10M"), enter, waitFor("to 10 MB/s at each broker"), tabTo("Set it"), enter, waitForIn("main table", "writes 9.5 MiB/s"))
	look(t, ctx, url+"/access", "may read and describe topic orders", "access")

	// Who may read the topic orders?
	do(t, ctx, chromedp.EmulateViewport(1280, 900), tabTo("Filter resources"), chromedp.KeyEvent("orders"), waitFor("5 users"))
	if text, err := chromedp.Run(ctx, chromedp.Evaluate[string](`document.querySelector('main table').textContent`)); err != nil || !strings.Contains(text, "etl.example.com") || strings.Contains(text, "logs.") {
		t.Errorf("what applies to orders: %s, %v", text, err)
	}
	picture(t, ctx, "access-orders")
	do(t, ctx, tabTo("Delete ACL: alice may read topic orders"), enter, waitFor("Deletes the ACLs by which alice may read topic orders."), tabTo("Delete it"), enter, waitFor("4 users"),
		tabTo("Filter resources"), chromedp.KeyEvent(strings.Repeat(kb.Backspace, len("orders"))),
		tabTo("Change the password of alice"), enter, waitFor("Gives user alice a new password."), tabTo("Change it"), enter, waitFor("The password is"), tabTo("Close"), enter,
		tabTo("Delete alice"), enter, waitFor("no longer authenticate"),
		tabTo("To delete it, type alice"), chromedp.KeyEvent("alice"), enter, waitFor("Deleted user alice."))
}

// TestBrowserAccessOpen looks at the page of a cluster that asks nobody who they are.
func TestBrowserAccessOpen(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	look(t, browse(t, b.ConsoleURL()), b.ConsoleURL()+"/access", "Authorization is off", "access-open")
}
