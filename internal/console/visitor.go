package console

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"ottla/internal/base/sleep"
)

// A VisitFunc checks the name and password of somebody at an address. allowed says whether the user
// may see the metrics or, if all is set, everything, and change it. An error says that there is no
// user with this name and password.
type VisitFunc func(ctx context.Context, user, password, host string, all bool) (allowed bool, err error)

// open are the paths that tell nothing of the cluster's data, and that machines ask for which
// cannot log in.
var open = []string{"/livez", "/readyz", "/api/v1/spare", "/api/v1/autoscale", "/apis", "/openapi"}

type visitorKey struct{}

// visitor returns the user who has logged in for a request; empty if none has.
func visitor(r *http.Request) string {
	user, _ := r.Context().Value(visitorKey{}).(string)
	return user
}

// knownVisitor reports whether the request is of somebody who has logged in.
func knownVisitor(r *http.Request) bool { return r.Context().Value(visitorKey{}) != nil }

// onlyVisitors lets in who logs in with the name and password of a user of the cluster. Passwords
// are asked for only where nobody can listen: on this machine, and by HTTPS.
// While the cluster is not closed, it lets everybody in.
func onlyVisitors(closed func() bool, visit VisitFunc, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !closed() || slices.ContainsFunc(open, func(path string) bool { return r.URL.Path == path || strings.HasPrefix(r.URL.Path, path+"/") }) {
			next.ServeHTTP(w, r)
			return
		}
		from, err := netip.ParseAddrPort(r.RemoteAddr)
		if err != nil || r.TLS == nil && !from.Addr().Unmap().IsLoopback() {
			refuse(w, http.StatusForbidden, errors.New("this cluster requires authentication, and a password would travel in clear text; open the address of ottla.console.tls.listener by https"))
			return
		}
		user, password, _ := r.BasicAuth()
		check := func(ctx context.Context) (bool, error) {
			return visit(ctx, user, password, from.Addr().Unmap().String(), !strings.HasPrefix(r.URL.Path, "/metrics"))
		}
		allowed, err := false, errors.New("authenticate with the name and password of a user of the cluster")
		if user != "" {
			allowed, err = check(r.Context())
		}
		switch {
		case err != nil:
			w.Header().Set("WWW-Authenticate", `Basic realm="ottla", charset="UTF-8"`)
			refuse(w, http.StatusUnauthorized, err)
		case !allowed:
			refuse(w, http.StatusForbidden, errors.New(user+" may not see this: metrics need the Describe permission on the cluster, and the pages Alter"))
		default:
			ctx, stop := whileAllowed(context.WithValue(r.Context(), visitorKey{}, user), check)
			defer stop()
			next.ServeHTTP(w, r.WithContext(ctx))
		}
	})
}

// recheckVisitors is how often the login of a running request is checked. A tail of records can run
// for days.
const recheckVisitors = 2 * time.Second

// whileAllowed returns a context that ends when check no longer allows the request. The caller must
// call stop.
func whileAllowed(ctx context.Context, check func(context.Context) (bool, error)) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var checking sync.WaitGroup
	checking.Go(func() {
		defer cancel()
		for sleep.For(ctx, recheckVisitors) == nil {
			if allowed, err := check(ctx); err != nil || !allowed {
				return
			}
		}
	})
	return ctx, func() { cancel(); checking.Wait() }
}
