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
		if _, err := g.identify(r.Context(), r, false); err != nil {
			w.Header().Set("WWW-Authenticate", basicChallenge)
			g.showSignIn(w, http.StatusUnauthorized, next, err.Error())
			return
		}
	}
	signedOutCookie.delete(w, r)
	if _, _, ok := r.BasicAuth(); ok {
		// This drops a user:password@ from the address. With one, a browser waits for a challenge
		// at each request, and would be led here again.
		next = "//" + r.Host + next
	}
	redirect(w, next)
}

func (g *gate) beginSignIn(w http.ResponseWriter, r *http.Request, next string) {
	callback := url.URL{Scheme: "http", Host: r.Host, Path: callbackPath}
	if senderOf(r).https {
		callback.Scheme = "https"
	}
	begun, err := g.sso.Begin(r.Context(), callback.String(), next, hasSignedOut(r))
	if err != nil {
		g.refuseSignIn(w, r, next, err)
		return
	}
	makeRoomForAttempt(w, r, len(begun.Sealed))
	attemptCookie(begun.State).set(w, r, begun.Sealed, sso.AttemptLifetime)
	redirect(w, begun.URL)
}

func (g *gate) finishSignIn(w http.ResponseWriter, r *http.Request) {
	attempt := attemptCookie(r.URL.Query().Get("state"))
	sealed := attempt.get(r)
	if sealed != "" {
		attempt.delete(w, r)
	}
	user, next, err := g.sso.Finish(r.Context(), sealed, r.URL.Query())
	var session string
	if err == nil {
		session, err = g.sso.Sessions.Start(user)
	}
	if err != nil {
		g.refuseSignIn(w, r, localPath(next), err)
		return
	}
	g.audit.Record(r.Context(), audit.SignIn(user.Name, senderOf(r).address.String(), "oidc"))
	signedOutCookie.delete(w, r)
	sessionCookie.set(w, r, session, 0)
	redirect(w, next)
}

func (g *gate) refuseSignIn(w http.ResponseWriter, r *http.Request, next string, err error) {
	refusal := &sso.RefusedError{Reason: "the sign-in has failed", Remedy: "the node's log says why", Cause: err}
	errors.As(err, &refusal)
	status := http.StatusForbidden
	if refusal.Cause != nil {
		status = http.StatusBadGateway
		g.logger.Warn("a sign-in to the console has failed", "client", senderOf(r).address, "reason", refusal.Reason, "error", refusal.Cause)
	} else if refusal.User != "" { // or the provider would send the same account again, without asking
		signedOutCookie.set(w, r, "1", 0)
	}
	g.audit.Record(r.Context(), audit.SignInRefused(audit.Console, refusal.User, senderOf(r).address.String(), "oidc", refusal.Error()))
	g.showSignIn(w, status, next, refusal.Error())
}

// signedOutLifetime outlasts the session that a user still has at the provider, also if the browser
// is closed meanwhile.
const signedOutLifetime = 90 * 24 * time.Hour

func (g *gate) signOut(w http.ResponseWriter, r *http.Request) {
	if g.sso != nil {
		user, err := g.sso.Sessions.End(r.Context(), sessionCookie.get(r))
		if user != "" {
			g.audit.Record(r.Context(), audit.SignOut(user, senderOf(r).address.String()))
		}
		if err != nil {
			g.logger.Warn("other nodes accept a session that was signed out, until this one can tell them", "user", user, "error", err)
		}
	}
	sessionCookie.delete(w, r)
	signedOutCookie.set(w, r, "1", signedOutLifetime)
	w.WriteHeader(http.StatusNoContent)
}

func hasSignedOut(r *http.Request) bool { return signedOutCookie.get(r) != "" }

// redirect does not clean the path, as http.Redirect would: that can make it another site's.
func redirect(w http.ResponseWriter, to string) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Location", to)
	w.WriteHeader(http.StatusSeeOther)
}

// pathOfPage matches what no browser takes for the address of another site.
var pathOfPage = regexp.MustCompile(`^/[a-z][!-~]*$`)

// localPath returns path if it is one of this site, or else that of the first page.
func localPath(path string) string {
	if len(path) <= 1000 && pathOfPage.MatchString(path) { // a cookie has to hold it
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
