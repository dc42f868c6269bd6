//go:build browser

package browser

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/fetch"
	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"

	"ottla"
	"ottla/internal/admin"
)

// A passwordPrompt stands for the browser's own dialog, which a headless one does not show.
type passwordPrompt struct {
	shown atomic.Int32
	next  atomic.Pointer[fetch.AuthChallengeResponse]
}

// answer fills in the next prompt. Later ones are cancelled.
func (p *passwordPrompt) answer(user, password string) {
	p.next.Store(&fetch.AuthChallengeResponse{Response: fetch.AuthChallengeResponseResponseProvideCredentials, Username: user, Password: password})
}

func (p *passwordPrompt) expect(t *testing.T, times int32) {
	t.Helper()
	if shown := p.shown.Load(); shown != times {
		t.Errorf("the browser has asked for a password %d times, want %d", shown, times)
	}
}

// browseWithPrompt opens a browser that knows no password of a console.
func browseWithPrompt(t *testing.T, console string) (context.Context, *passwordPrompt) {
	t.Helper()
	ctx, p := browse(t, console+"/livez"), new(passwordPrompt)
	requests, prompts := chromedp.Events(ctx, fetch.RequestPaused), chromedp.Events(ctx, fetch.AuthRequired)
	go func() {
		for e, err := range requests {
			if err == nil {
				_, _ = chromedp.Call(ctx, fetch.ContinueRequest, fetch.ContinueRequestParams{RequestID: e.RequestID}) // the page may have given it up
			}
		}
	}()
	go func() {
		for e, err := range prompts {
			if err != nil {
				return
			}
			p.shown.Add(1)
			response := p.next.Swap(nil)
			if response == nil {
				response = &fetch.AuthChallengeResponse{Response: fetch.AuthChallengeResponseResponseCancelAuth}
			}
			_, _ = chromedp.Call(ctx, fetch.ContinueWithAuth, fetch.ContinueWithAuthParams{RequestID: e.RequestID, AuthChallengeResponse: response}) // likewise
		}
	}()
	_, err := chromedp.Call(ctx, fetch.Enable, fetch.EnableParams{HandleAuthRequests: new(true)})
	check(t, err)
	return ctx, p
}

func allowVera(operation, resourceType, resource string) []admin.ACL {
	return []admin.ACL{{Permission: "ALLOW", Principal: "User:vera", Operation: operation, Type: resourceType, Resource: resource, Pattern: "LITERAL", Host: "*"}}
}

// startForVera starts a cluster in which vera may read a record of shop.orders.
func startForVera(t *testing.T) (*ottla.Broker, *admin.Cluster) {
	t.Helper()
	b, _ := startSecured(t)
	client := connect(t, b.Addr())
	cluster := admin.New(client, time.Minute)
	_, err := cluster.SetPassword(t.Context(), "vera", "first")
	check(t, err)
	_, err = cluster.CreateACLs(t.Context(), allowVera("READ", "TOPIC", "shop.orders"))
	check(t, err)
	_, err = kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "shop.orders")
	check(t, err)
	produce(t, b.Addr(), "a secret order")
	return b, cluster
}

// TestChangedPassword: only opening a page raises the prompt, and cancelling it shows a page. A
// page whose password is refused drops its records.
func TestChangedPassword(t *testing.T) {
	b, cluster := startForVera(t)
	ctx, prompt := browseWithPrompt(t, b.ConsoleURL())
	signIn := chromedp.Click(chromedp.CSS("main a.button"))
	do(t, ctx, wideScreen, chromedp.Navigate(b.ConsoleURL()+"/topics/shop.orders/records"), waitForIn("h1", "Sign in"))
	prompt.expect(t, 1)
	picture(t, ctx, "prompt-cancelled")
	prompt.answer("vera", "first")
	do(t, ctx, signIn, waitFor("a secret order"), waitFor("Signed in as vera"))
	prompt.expect(t, 2)

	_, err := cluster.SetPassword(t.Context(), "vera", "second")
	check(t, err)
	tells(ctx, t, "h1", "Sign in")
	lacks(ctx, t, "a secret order", "Live", "Signed in as")
	inspect(t, ctx, "password-changed")
	do(t, ctx, wideScreen, chromedp.Click(chromedp.CSS(`header nav a[href="/schemas"]`)), waitUntil("other page", `location.pathname === '/schemas'`),
		chromedp.Evaluate[chromedp.Void](`history.back()`), waitUntil("link", `document.querySelector('main a.button').href.endsWith('records')`))
	prompt.expect(t, 2)
	prompt.answer("vera", "second")
	do(t, ctx, signIn, waitFor("a secret order"))
	prompt.expect(t, 3)
}

// TestBackAfterSigningOut: the browser's history shows nothing of the cluster, and offers to sign
// in.
func TestBackAfterSigningOut(t *testing.T) {
	b, _ := startForVera(t)
	ctx, prompt := browseWithPrompt(t, b.ConsoleURL())
	prompt.answer("vera", "first")
	do(t, ctx, wideScreen, chromedp.Navigate(b.ConsoleURL()+"/topics/shop.orders/records"), waitFor("a secret order"),
		chromedp.Evaluate[chromedp.Void](`void acts.signOut()`), waitUntil("sign-in page", `location.pathname === '/' && !window.refresh && document.querySelector('h1') !== null`),
		chromedp.Evaluate[chromedp.Void](`history.back()`), waitUntil("earlier page", `location.pathname.endsWith('/records')`), waitFor("You have signed out."))
	lacks(ctx, t, "a secret order", "failed")
	prompt.answer("vera", "first") // the browser has forgotten the password that was refused
	// chromedp finds no element in a page that the browser has restored.
	do(t, ctx, tabTo("Sign in"), enter, waitFor("a secret order"))
}

// TestPermissionTakenAway: open pages drop what their user may no longer see, and say why.
func TestPermissionTakenAway(t *testing.T) {
	b, cluster := startForVera(t)
	grant := func(acls []admin.ACL) {
		_, err := cluster.CreateACLs(t.Context(), acls)
		check(t, err)
	}
	read, write, overview := allowVera("READ", "TOPIC", "shop.orders"), allowVera("WRITE", "TOPIC", "shop.orders"), allowVera("DESCRIBE", "CLUSTER", "kafka-cluster")
	grant(write)
	grant(overview)
	ctx, prompt := browseWithPrompt(t, b.ConsoleURL())
	prompt.answer("vera", "first")
	do(t, ctx, wideScreen, chromedp.Navigate(b.ConsoleURL()+"/topics/shop.orders/records?when=all"), waitFor("a secret order"), waitFor("JSON Lines"))

	check(t, cluster.DeleteACLs(t.Context(), read))
	tells(ctx, t, "main", "You may not see these records.")
	lacks(ctx, t, "a secret order", "JSON Lines")
	do(t, ctx, waitFor("Write a record"))
	inspect(t, ctx, "read-taken-away")
	grant(read)
	do(t, ctx, wideScreen, waitFor("a secret order"))
	check(t, cluster.DeleteACLs(t.Context(), append(read, write...)))
	tells(ctx, t, "main", "You may not see this.")
	lacks(ctx, t, "a secret order")

	do(t, ctx, chromedp.Click(chromedp.CSS(`header nav a[href="/"]`)), waitFor("Running"))
	check(t, cluster.DeleteACLs(t.Context(), overview))
	tells(ctx, t, "main", "needs the permission DESCRIBE on the cluster")
	do(t, ctx, waitUntil("hidden health", `$('health').hidden`))
	lacks(ctx, t, "Running", "ealthy")
	prompt.expect(t, 1)
}
