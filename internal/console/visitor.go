package console

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/base/rebinding"
	"ottla/internal/base/sleep"
	"ottla/internal/console/pages"
	"ottla/internal/console/sso"
)

// A Visitor is a user who has authenticated.
type Visitor interface {
	pages.Rights
	// Pending reports whether the rights are not known yet, because the node is starting.
	Pending() bool
	// Session returns the user's principal, address and groups.
	Session() *auth.Session
}

// Users are the users of a cluster. Their errors are sentences for the client.
type Users interface {
	// HeaderUser returns the user and the groups of a request's password or bearer token. The user
	// is "" if it has neither.
	HeaderUser(ctx context.Context, r *http.Request) (user string, groups []string, err error)
	// ClientCAs reports whether to ask clients for a certificate, and of which authorities.
	ClientCAs() (pool *x509.CertPool, asks bool)
	// CertificateUser verifies a client's certificate, and returns its user.
	CertificateUser(tls.ConnectionState) (string, error)
	// Visitor returns the rights of a user who has authenticated from an address. member is nil
	// for a user without groups.
	Visitor(user string, member func(group string) bool, host string) Visitor
}

// open are the paths that tell nothing of the cluster's data, and that machines ask for which
// cannot log in, or browsers before they have.
var open = []string{"/livez", "/readyz", "/api/v1/spare", "/api/v1/autoscale", "/apis", "/openapi", signInPath, signOutPath, "/console.css"}

// A visit says for whom a request acts.
type visit struct {
	user       string // empty in a cluster without authentication
	rights     pages.Rights
	session    *auth.Session // nil in a cluster without authentication
	canSignOut bool          // not with a password, which the browser keeps
}

type visitKey struct{}

// visitOf returns the visit of a request. There is none while the cluster asks for no login, and
// then no ACL applies.
func visitOf(r *http.Request) visit {
	if v, ok := r.Context().Value(visitKey{}).(visit); ok {
		return v
	}
	return visit{rights: pages.Unrestricted}
}

// knownVisitor reports whether the request is of somebody who has logged in.
func knownVisitor(r *http.Request) bool { return visitOf(r).user != "" }

// A gate authenticates the console's requests. Its fields are those of [Options].
type gate struct {
	closed      func() bool
	users       Users
	sso         *sso.Provider
	hosts       []string
	clusterName string
	logger      *slog.Logger
	audit       audit.Recorder

	signIns signInMemory
}

// onlyVisitors lets in the users of the cluster, and everybody while that is not closed. Each
// handler checks the rights itself.
func (g *gate) onlyVisitors(next http.Handler) http.Handler {
	authenticated := onlyConfidential(func(w http.ResponseWriter, r *http.Request) { g.admit(w, r, next) })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !g.closed() || slices.ContainsFunc(open, func(path string) bool { return r.URL.Path == path || strings.HasPrefix(r.URL.Path, path+"/") }) {
			next.ServeHTTP(w, r)
			return
		}
		authenticated.ServeHTTP(w, r)
	})
}

// onlyConfidential refuses requests whose credentials others could read on the network.
func onlyConfidential(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch from := senderOf(r); {
		case !from.address.IsValid(): // ACLs could not deny it by its host
			refuseVisitor(w, r, http.StatusForbidden, errors.New("the client's address is unknown; have the proxy append it to X-Forwarded-For"))
		case !from.confidential:
			refuseVisitor(w, r, http.StatusForbidden, fmt.Errorf("this cluster requires authentication, and a password would travel in clear text; open the address of ottla.console.tls.listener by https. "+
				"A proxy that ends TLS must send X-Forwarded-Proto: https, and ottla.console.trusted.proxies must have its address, %s", rebinding.HostOf(r.RemoteAddr)))
		default:
			next(w, r)
		}
	})
}

// admit calls next for the user of a request, for as long as the user's credentials are valid.
func (g *gate) admit(w http.ResponseWriter, r *http.Request, next http.Handler) {
	signedOut := hasSignedOut(r)
	who, err := g.identify(r.Context(), r, signedOut)
	if errors.Is(err, sso.ErrStarting) {
		refuseVisitor(w, r, http.StatusServiceUnavailable, err)
		return
	}
	// A node that lacks the ACLs also lacks the SCRAM users, and a browser forgets a password that
	// is refused.
	visitor := g.users.Visitor(who.user, who.member, senderOf(r).address.String())
	if _, _, hasPassword := r.BasicAuth(); err != nil && !(hasPassword && visitor.Pending()) {
		g.challenge(w, r, err)
		return
	}
	if err != nil || visitor.Pending() {
		refuseVisitor(w, r, http.StatusServiceUnavailable, errors.New("the node is starting, and admits only super users until it has loaded the ACLs"))
		return
	}
	ctx, stop := whileKnown(context.WithValue(r.Context(), visitKey{}, visit{who.user, visitor, visitor.Session(), who.canSignOut}), func(ctx context.Context) bool {
		still, err := g.identify(ctx, r, signedOut)
		return err == nil && still.user == who.user
	})
	defer stop()
	next.ServeHTTP(w, r.WithContext(ctx))
}

var errNoCredentials = errors.New("authenticate with the name and password of a user of the cluster, a bearer token or a client certificate")

// An identity is who has sent a request.
type identity struct {
	user       string
	member     func(group string) bool // nil for a user without groups
	canSignOut bool
}

// identify returns the user of a request's session, else of its Authorization header, else of its
// client certificate. The session comes first, since a browser keeps sending the other two.
func (g *gate) identify(ctx context.Context, r *http.Request, signedOut bool) (identity, error) {
	if signedOut {
		return identity{}, errors.New("you have signed out")
	}
	if g.sso != nil {
		if user, member, err := g.sso.Sessions.User(sessionCookie.get(r)); !errors.Is(err, sso.ErrNoSession) {
			return identity{user, member, true}, err
		}
	}
	if user, groups, err := g.users.HeaderUser(ctx, r); user != "" || err != nil {
		g.noteCredentials(r, user, err)
		who := identity{user: user}
		if len(groups) > 0 {
			who.member = func(group string) bool { return slices.Contains(groups, group) }
		}
		return who, err
	}
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 && !senderOf(r).forwarded {
		if user, err := g.users.CertificateUser(*r.TLS); user != "" || err != nil {
			g.noteCredentials(r, user, err)
			return identity{user: user, canSignOut: true}, err
		}
	}
	return identity{}, errNoCredentials
}

const basicChallenge = `Basic realm="ottla", charset="UTF-8"`

// challenge responds to a request that has not authenticated. A browser asks for a password at a
// Basic challenge, so it gets one only at signInPath. That is in the root directory, so the browser
// then sends the password with all its requests, without a further challenge (RFC 7617, 2.2).
func (g *gate) challenge(w http.ResponseWriter, r *http.Request, why error) {
	opensPage := strings.Contains(r.Header.Get("Accept"), "text/html")
	hasSignInPage := g.sso != nil || hasSignedOut(r)
	// PowerShell calls itself Mozilla and waits for a challenge, but names no language.
	if !rebinding.IsBrowser(r) || !hasSignInPage && r.Header.Get("Accept-Language") == "" {
		w.Header().Set("WWW-Authenticate", basicChallenge)
		refuseVisitor(w, r, http.StatusUnauthorized, why)
		return
	}
	if errors.Is(why, errNoCredentials) {
		why = errors.New("this console requires you to sign in")
	}
	w.Header().Set("WWW-Authenticate", `Bearer realm="ottla"`)
	switch next := localPath(r.URL.RequestURI()); {
	case !rebinding.IsOwnName(g.hosts, r):
		refuseName(w, r)
	case !opensPage:
		refuseVisitor(w, r, http.StatusUnauthorized, why)
	case hasSignInPage:
		g.showSignIn(w, http.StatusUnauthorized, next, why.Error())
	default:
		redirect(w, signInPath+"?next="+url.QueryEscape(next))
	}
}

// recheckVisitors is how often the login of a running request is checked. A tail of records can run
// for days.
const recheckVisitors = 2 * time.Second

// whileKnown returns a context that ends when check fails. The caller must call stop.
func whileKnown(ctx context.Context, check func(context.Context) bool) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var checking sync.WaitGroup
	checking.Go(func() {
		defer cancel()
		for sleep.For(ctx, recheckVisitors) == nil {
			if !check(ctx) {
				return
			}
		}
	})
	return ctx, func() { cancel(); checking.Wait() }
}
