package signin

import (
	"net/http"
	"net/url"
	"testing"

	"ottla/test/testnode"
)

// TestTabs: each tab's sign-in leads to its own page, and abandoned ones do not fill the header.
func TestTabs(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	site, b := startCluster(t, 1, p.issuer, nil).nodes[0].ConsoleURL(), newBrowser(t)
	p.setUser(person("vera"))
	for range 30 {
		b.begin(site, "/brokers")
	}
	first, second := b.begin(site, "/groups"), b.begin(site, "/topics")
	address, err := url.Parse(site)
	check(t, err)
	if n := len(b.Jar.Cookies(address)); n > 10 {
		t.Errorf("the browser has %d cookies", n)
	}
	for _, tab := range [][2]string{{first, "/groups"}, {second, "/topics"}} {
		if got := b.get(tab[0]).want(t, http.StatusOK, ""); got.path != tab[1] {
			t.Errorf("the tab of %s is at %s", tab[1], got.path)
		}
	}
	b.get(first).want(t, http.StatusForbidden, "sign in again")
	b.get(site+"/api/v1/visitor").want(t, http.StatusOK, "vera@example.test")
}

// TestRefusal: the page has the remedy and keeps the user's place, the log has the refusal, and the
// provider is told to ask for another account.
func TestRefusal(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	c, b := startCluster(t, 1, p.issuer, nil), newBrowser(t)
	site := c.nodes[0].ConsoleURL()
	p.setUser(object{"sub": "7", "email": "boss@example.test", "email_verified": false})
	b.get(b.begin(site, "/groups")).want(t, http.StatusForbidden, "ottla.console.oidc.email.trusted").want(t, http.StatusForbidden, "next=%2Fgroups")
	b.get(site+"/api/v1/visitor").want(t, http.StatusUnauthorized, "")
	if !c.hasLogged("has not verified the address boss@example.test") {
		t.Error("the log lacks the refusal")
	}
	if again, err := url.Parse(b.begin(site, "/")); err != nil || again.Query().Get("prompt") != "login" {
		t.Errorf("the next sign-in goes to %v, %v", again, err)
	}
}

// TestSignOut: a copy of the cookie ends on all nodes, also after a restart. The user's other
// sessions stay.
func TestSignOut(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	c, desk, laptop := startCluster(t, 2, p.issuer, nil), newBrowser(t), newBrowser(t)
	visitor := func(node int) string { return c.nodes[node].ConsoleURL() + "/api/v1/visitor" }
	p.setUser(person("vera"))
	for _, b := range []*browser{desk, laptop} {
		b.get(c.nodes[0].ConsoleURL()+"/sign-in").want(t, http.StatusOK, "")
	}
	stolen := desk.copy(c.nodes[0].ConsoleURL())
	stolen.get(visitor(0)).want(t, http.StatusOK, "vera")
	desk.post(c.nodes[1].ConsoleURL()+"/sign-out", "").want(t, http.StatusNoContent, "")
	stolen.get(visitor(1)).want(t, http.StatusUnauthorized, "")
	testnode.Await(t, "the other node refuses the session", func() bool { return stolen.get(visitor(0)).status == http.StatusUnauthorized })

	for _, line := range []string{"action=sign-in", "action=sign-out"} {
		if !c.hasLogged(line) {
			t.Errorf("the log lacks %s", line)
		}
	}

	check(t, c.nodes[1].Close())
	c.start(1)
	stolen.get(visitor(1)).want(t, http.StatusUnauthorized, "")
	laptop.get(visitor(1)).want(t, http.StatusOK, "vera")
}
