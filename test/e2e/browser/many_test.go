//go:build browser

package browser

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestBrowserManyGroups: long lists are cut, and the filter finds a group beyond the cut.
func TestBrowserManyGroups(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	adm := kadm.NewClient(client)
	if _, err := adm.CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 0, -1)
	for i := range 600 {
		if err := adm.CommitAllOffsets(t.Context(), fmt.Sprintf("group-%03d", i), offsets); err != nil {
			t.Fatal(err)
		}
	}
	url := b.ConsoleURL()
	rows := func(n int) chromedp.Action[chromedp.Void] {
		return waitUntil(fmt.Sprint(n, " rows"), fmt.Sprint(`document.querySelector('main tbody')?.rows.length === `, n))
	}
	do(t, browse(t, url), chromedp.EmulateViewport(1280, 900), chromedp.Navigate(url+"/groups"), waitFor("600 groups; the first 500 are shown"), rows(500),
		tabTo("Filter groups"), chromedp.KeyEvent("p-599"), rows(1), waitFor("group-599"),
		chromedp.Navigate(url+"/topics"), waitFor("and 580 more"),
		chromedp.Navigate(url+"/topics/t"), waitFor("600 groups; the first 500 are shown"))
}
