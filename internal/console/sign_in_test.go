package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestSignInLeadsToThisSite(t *testing.T) {
	for _, next := range []string{"", "https://other.test", "//other.test", `/\other.test`, "/\t/other.test", "/" + strings.Repeat("a", 5000)} {
		if got := localPath(next); got != "/" {
			t.Errorf("%.50q leads to %.50q", next, got)
		}
	}
	if page := "/topics/a/records?key=b%20c"; localPath(page) != page {
		t.Errorf("%s leads to %s", page, localPath(page))
	}
}

func TestSignInPageHasText(t *testing.T) {
	w := httptest.NewRecorder()
	(&gate{clusterName: "<i>"}).showSignIn(w, http.StatusForbidden, `/a"><i>`, "the name <i>")
	if page := w.Body.String(); strings.Contains(page, "<i>") || !strings.Contains(page, "The name &lt;i&gt;.") {
		t.Error(page)
	}
}

// TestChallenge: programs get a Basic challenge anywhere, and browsers only at the sign-in page.
func TestChallenge(t *testing.T) {
	g := &gate{closed: always, users: fakeUsers{valid: func() bool { return false }}}
	for who, c := range map[string]struct {
		header           http.Header
		scheme, location string
	}{
		"curl":       {http.Header{"Accept": {"*/*"}}, "Basic", ""},
		"PowerShell": {http.Header{"User-Agent": {"Mozilla/5.0 PowerShell/7.5"}}, "Basic", ""},
		"a script":   {http.Header{"Accept": {"*/*"}, "Accept-Language": {"en"}}, "Bearer", ""},
		"a link":     {http.Header{"Accept": {"text/html"}, "Accept-Language": {"en"}}, "Bearer", "/sign-in?next=%2Ftopics%2Ft"},
	} {
		r, w := httptest.NewRequest(http.MethodGet, "https://localhost/topics/t", nil), httptest.NewRecorder()
		r.Header = c.header
		g.onlyVisitors(http.NotFoundHandler()).ServeHTTP(w, r)
		if !strings.HasPrefix(w.Header().Get("WWW-Authenticate"), c.scheme) || w.Header().Get("Location") != c.location {
			t.Errorf("%s gets %d %v", who, w.Code, w.Header())
		}
	}
}
