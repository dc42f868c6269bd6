// Package rebinding recognizes the HTTP requests of a DNS rebinding attack. A web site can have its
// own name resolve to this machine, and then read the responses in its visitor's browser. The
// header Host still has the site's name.
package rebinding

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Suspects reports whether a browser has sent a request to a name that may be a web site's. names
// are those of this node. Programs use names that it cannot know, such as a container's, and pass.
func Suspects(names []string, r *http.Request) bool { return IsBrowser(r) && !IsOwnName(names, r) }

// IsBrowser reports whether a browser has sent a request.
//
// Over plain HTTP it sends no Sec-Fetch-* and no Origin to a page's own site. But it adds
// Accept-Language, which a script can change and cannot remove (the Fetch standard, "Fetching").
// So does fetch in Node.js, which also sends Sec-Fetch-Mode without Sec-Fetch-Site. A browser sends
// both or neither, and lets no script set them.
func IsBrowser(r *http.Request) bool {
	_, hasLanguage := r.Header["Accept-Language"]
	isNodeJS := r.Header.Get("Sec-Fetch-Mode") != "" && r.Header.Get("Sec-Fetch-Site") == ""
	return hasLanguage && !isNodeJS || strings.HasPrefix(r.UserAgent(), "Mozilla/")
}

// IsOwnName reports whether a request is for an IP address, localhost, or one of names.
func IsOwnName(names []string, r *http.Request) bool {
	host := HostOf(r.Host)
	_, err := netip.ParseAddr(host)
	return err == nil || host == "localhost" || HasName(names, host)
}

// HasName reports whether host is one of names, in any case.
func HasName(names []string, host string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, host) })
}

// HostOf returns a host without its port, and without the brackets of IPv6.
func HostOf(hostport string) string {
	if host, _, err := net.SplitHostPort(hostport); err == nil {
		return host
	}
	return strings.Trim(hostport, "[]")
}
