package console

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"ottla/internal/base/rebinding"
)

// A Proxy describes the reverse proxies in front of the console, such as an Ingress. The zero value
// stands for none.
type Proxy struct {
	// Hosts are the names by which browsers reach the console through them.
	Hosts []string
	// Trusted are the networks whose X-Forwarded-For and X-Forwarded-Proto are believed.
	Trusted []netip.Prefix
}

// A sender is the client that has sent a request, perhaps through proxies.
type sender struct {
	address      netip.Addr // invalid if it is unknown
	https        bool       // the client has used HTTPS
	confidential bool       // its credentials do not cross the network in clear text
	local        bool       // it is on this machine
	forwarded    bool       // the connection, and so a client certificate, is that of a proxy
}

type senderKey struct{}

// senderOf returns the sender of a request.
func senderOf(r *http.Request) sender {
	if s, ok := r.Context().Value(senderKey{}).(sender); ok {
		return s
	}
	return Proxy{}.sender(r)
}

// resolve has senderOf see through the proxies.
func (p Proxy) resolve(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), senderKey{}, p.sender(r))))
	})
}

func (p Proxy) sender(r *http.Request) sender {
	s := sender{address: parseAddress(r.RemoteAddr), https: r.TLS != nil}
	hops, schemes := headerList(r, "X-Forwarded-For"), headerList(r, "X-Forwarded-Proto")
	if s.forwarded = p.trusts(s.address) && len(hops)+len(schemes) > 0; !s.forwarded {
		s.confidential = s.https || s.address.IsLoopback()
		s.local = s.address.IsLoopback() && !rebinding.HasName(p.Hosts, rebinding.HostOf(r.Host))
		return s
	}
	// Each proxy appends its peer. What precedes the last untrusted address is the client's claim.
	for i := len(hops) - 1; i >= 0 && p.trusts(s.address); i-- {
		s.address = parseAddress(hops[i])
	}
	if len(schemes) > 0 {
		s.https = strings.EqualFold(schemes[0], "https") // a client that lies exposes only itself
	}
	s.confidential = s.https
	return s
}

func (p Proxy) trusts(address netip.Addr) bool {
	return slices.ContainsFunc(p.Trusted, func(network netip.Prefix) bool { return network.Contains(address) })
}

// parseAddress parses an IP address with or without a port. Other text gives an invalid address.
func parseAddress(text string) netip.Addr {
	address, _ := netip.ParseAddr(rebinding.HostOf(text))
	return address.Unmap()
}

// headerList returns the comma-separated items of all headers of a name.
func headerList(r *http.Request, name string) []string {
	return strings.FieldsFunc(strings.Join(r.Header.Values(name), ","), func(c rune) bool { return c == ',' || c == ' ' || c == '\t' })
}
