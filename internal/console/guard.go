package console

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"ottla/internal/auth"
	"ottla/internal/base/rebinding"
	"ottla/internal/console/pages"
)

// policy lets a page load nothing from elsewhere, run no code but console.js, and stand in no
// frame.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"frame-ancestors 'none'; base-uri 'none'; form-action 'none'"

// secure adds the headers that every answer carries.
func secure(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		next.ServeHTTP(w, r)
	})
}

// onlyAt refuses requests to any other name than localhost and those given. A web site could have
// its own name lead to this machine, and then read the answers in the browser of its visitor. With
// an address in numbers it cannot.
func onlyAt(names []string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !rebinding.IsOwnName(names, r) {
			refuseName(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// unlessRebound is onlyAt for paths that machines ask for. Prometheus and proxies use names that
// the node cannot know, so only browsers are refused.
func unlessRebound(names []string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if rebinding.Suspects(names, r) {
			refuseName(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func refuseName(w http.ResponseWriter, r *http.Request) {
	refuse(w, http.StatusForbidden, fmt.Errorf("this node is not known as %s; open the console by its IP address, or add that name to ottla.console.hosts", rebinding.HostOf(r.Host)))
}

// onlyMaintainers refuses visitors who may not alter the cluster, or not describe all topics and
// groups: the log may name any of them.
func onlyMaintainers(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if rights := visitOf(r).rights; !rights.Authorize(auth.Alter, auth.Cluster, auth.ClusterName) || !pages.SeesAll(rights) {
			refuse(w, http.StatusForbidden, errors.New("this needs the permission ALTER on the cluster, and DESCRIBE on all topics and groups"))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// onlyLocal refuses requests from other machines, unless somebody has logged in: records may be
// secret.
func onlyLocal(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !knownVisitor(r) && !senderOf(r).local {
			refuse(w, http.StatusForbidden, errors.New("records are shown only on the machine of the node, since this cluster has no authentication; "+
				"ssh -L 9644:localhost:9644 forwards the console to your machine, and ottla consume reads them anywhere"))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// onlyWhoMayChange refuses requests of those who may not change anything. In a cluster without
// logins, those who may sit at the machine of the node, and have opened the console as localhost.
// By any other name a proxy on this machine may have passed on what others ask for.
func onlyWhoMayChange(readOnly bool, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := rebinding.HostOf(r.Host)
		name, notNumeric := netip.ParseAddr(host)
		switch {
		case readOnly:
			refuse(w, http.StatusForbidden, errors.New("this console is read-only, because ottla.console.readonly is true; use the command line, or set it to false and restart the node"))
		case knownVisitor(r):
			next.ServeHTTP(w, r)
		case !senderOf(r).local:
			refuse(w, http.StatusForbidden, errors.New("changes are made only on the machine of the node, since this cluster has no authentication; "+
				"ssh -L 9644:localhost:9644 forwards the console to your machine, and the command line works anywhere"))
		case host != "localhost" && (notNumeric != nil || !name.Unmap().IsLoopback()):
			refuse(w, http.StatusForbidden, fmt.Errorf("changes are made only where the console was opened as localhost, not as %s, since this cluster has no authentication", host))
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// onlyFromHere refuses requests that pages of other sites have a browser send. A browser names the
// site in the header Origin, and lets no page forge that. A page at http://HOST has the host of
// https://HOST, and a proxy may hide which of them the console is. Sec-Fetch-Site tells them apart.
func onlyFromHere(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		origin := r.Header.Get("Origin")
		if site, err := url.Parse(origin); err != nil || site.Host == "" || !strings.EqualFold(site.Host, r.Host) {
			refuse(w, http.StatusForbidden, fmt.Errorf("a change has to come from the console's own pages, so its header Origin has to name %s; it is %q. Scripts use the command line", r.Host, origin))
			return
		}
		if site := r.Header.Get("Sec-Fetch-Site"); site == "cross-site" || site == "same-site" {
			refuse(w, http.StatusForbidden, fmt.Errorf("a change has to come from the console's own pages, and the browser reports that %s is another origin", origin))
			return
		}
		next.ServeHTTP(w, r)
	})
}
