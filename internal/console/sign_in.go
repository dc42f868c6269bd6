package console

import (
	_ "embed"
	"errors"
	"html"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"ottla/internal/audit"
	"ottla/internal/console/sso"
)

const (
	signInPath   = "/sign-in"
	callbackPath = "/sign-in/callback" // administrators register it with their provider
	signOutPath  = "/sign-out"
)

// handleSignIn adds the routes by which browsers sign in and out.
func (g *gate) handleSignIn(mux *http.ServeMux) {
	mux.Handle("GET "+signInPath, onlyAt(g.hosts, onlyConfidential(g.signIn)))
	mux.Handle("POST "+signOutPath, onlyAt(g.hosts, onlyFromHere(http.HandlerFunc(g.signOut))))
	if g.sso != nil {
		mux.Handle("GET "+callbackPath, onlyAt(g.hosts, onlyConfidential(g.finishSignIn)))
	}
}

// signIn leads to the page that the parameter next names. With the parameter with=browser, or
// without a provider, it takes the browser's certificate or has it ask for a password.
func (g *gate) signIn(w http.ResponseWriter, r *http.Request) {
	next := localPath(r.FormValue("next"))
	if g.sso != nil && r.FormValue("with") != "browser" {
		g.beginSignIn(w, r, next)
		return
	}
	if g.closed() {
		if _, _, err := g.identify(r.Context(), r, false); err != nil {
			w.Header().Set("WWW-Authenticate", basicChallenge)
			g.showSignIn(w, http.StatusUnauthorized, next, err.Error())
			return
		}
	}
	signedOutCookie.delete(w, r)
	redirect(w, next)
}

func (g *gate) beginSignIn(w http.ResponseWriter, r *http.Request, next string) {
	callback := url.URL{Scheme: "http", Host: r.Host, Path: callbackPath}
	if senderOf(r).https {
		callback.Scheme = "https"
	}
	to, attempt, err := g.sso.Begin(r.Context(), callback.String(), next, hasSignedOut(r))
	if err != nil {
		g.failSignIn(w, r, err)
		return
	}
	attemptCookie.set(w, r, attempt, sso.AttemptLifetime)
	redirect(w, to)
}

func (g *gate) finishSignIn(w http.ResponseWriter, r *http.Request) {
	user, next, err := g.sso.Finish(r.Context(), attemptCookie.get(r), r.URL.Query())
	var session string
	if err == nil {
		session, err = g.sso.Sessions.Start(user)
	}
	if err != nil {
		g.failSignIn(w, r, err)
		return
	}
	g.audit.Record(r.Context(), audit.SignIn(user, senderOf(r).address.String(), "oidc"))
	attemptCookie.delete(w, r)
	signedOutCookie.delete(w, r)
	sessionCookie.set(w, r, session, 0)
	redirect(w, next)
}

func (g *gate) failSignIn(w http.ResponseWriter, r *http.Request, err error) {
	if errors.As(err, new(*sso.RefusedError)) {
		g.showSignIn(w, http.StatusForbidden, "/", err.Error())
		return
	}
	g.logger.Warn("a sign-in to the console has failed", "client", senderOf(r).address, "error", err)
	g.showSignIn(w, http.StatusBadGateway, "/", "the request to the identity provider has failed; the node's log says why")
}

func (g *gate) signOut(w http.ResponseWriter, r *http.Request) {
	if g.sso != nil {
		g.sso.Sessions.End(sessionCookie.get(r))
	}
	sessionCookie.delete(w, r)
	signedOutCookie.set(w, r, "1", 0)
	w.WriteHeader(http.StatusNoContent)
}

func hasSignedOut(r *http.Request) bool { return signedOutCookie.get(r) != "" }

// redirect does not clean the path, as http.Redirect would: that can make it another site's.
func redirect(w http.ResponseWriter, to string) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Location", to)
	w.WriteHeader(http.StatusSeeOther)
}

// pathOfPage matches what no browser takes for the address of another site, and a cookie can hold.
var pathOfPage = regexp.MustCompile(`^/[a-z][!-~]{0,1000}$`)

// localPath returns path if it is one of this site, or else that of the first page.
func localPath(path string) string {
	if pathOfPage.MatchString(path) {
		return path
	}
	return "/"
}

//go:embed sign_in.html
var signInHTML string

// showSignIn responds with the page that offers to sign in, and says why. It does without
// html/template, which keeps the linker from dropping unused methods in programs that embed ottla.
func (g *gate) showSignIn(w http.ResponseWriter, status int, next, why string) {
	alternative := "hidden"
	if g.sso != nil {
		alternative = ""
	}
	page := strings.NewReplacer("{cluster}", html.EscapeString(g.clusterName), "{why}", html.EscapeString(strings.ToUpper(why[:1])+why[1:]),
		"{next}", url.QueryEscape(next), "{alternative}", alternative).Replace(signInHTML)
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, page) // the client has gone
}

// A cookie is one of the console's, by its name. No script can read it.
type cookie string

const (
	sessionCookie cookie = "ottla-session"
	attemptCookie cookie = "ottla-sign-in"
	// signedOutCookie has the console ignore the certificate that a browser keeps presenting, and
	// the provider ask for credentials again.
	signedOutCookie cookie = "ottla-signed-out"
)

// name has a prefix under HTTPS, by which browsers let no sibling domain set the cookie.
func (c cookie) name(r *http.Request) string {
	if senderOf(r).https {
		return "__Host-" + string(c)
	}
	return string(c)
}

func (c cookie) get(r *http.Request) string {
	if found, err := r.Cookie(c.name(r)); err == nil {
		return found.Value
	}
	return ""
}

// set sets the cookie for a time, or with 0 until the browser is closed.
func (c cookie) set(w http.ResponseWriter, r *http.Request, value string, lifetime time.Duration) {
	http.SetCookie(w, &http.Cookie{Name: c.name(r), Value: value, Path: "/", MaxAge: int(lifetime.Seconds()),
		Secure: senderOf(r).https, HttpOnly: true, SameSite: http.SameSiteLaxMode})
}

func (c cookie) delete(w http.ResponseWriter, r *http.Request) { c.set(w, r, "", -time.Second) }
