package security

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"

	"ottla/internal/auth"
	"ottla/internal/auth/certs"
	"ottla/internal/config"
)

// HTTPUsers applies a broker's TLS and authentication to an HTTP listener for programs, such as
// that of its schema registry. It is safe for concurrent use.
type HTTPUsers struct {
	listener  string
	passwords *ConsoleUsers
	keeper    *certs.Keeper // of the broker's first TLS listener; nil if it has none
	last      atomic.Pointer[requirement]
}

// A requirement is the result of [HTTPUsers.required] under one configuration.
type requirement struct {
	config   *config.Config
	required bool
}

// NewHTTPUsers returns what authenticates the clients of a listener, whose name their sessions
// get. The certificates must have been loaded.
func NewHTTPUsers(listener string, passwords *ConsoleUsers, certificates *Certificates) *HTTPUsers {
	u := &HTTPUsers{listener: listener, passwords: passwords}
	for _, l := range passwords.view.Static.BrokerListeners() {
		if u.keeper == nil {
			u.keeper = certificates.Keeper(l.Name)
		}
	}
	return u
}

// Secure returns l with TLS if the broker has a TLS listener, and the scheme of its URL.
func (u *HTTPUsers) Secure(l net.Listener) (_ net.Listener, scheme string) {
	if u.keeper == nil {
		return l, "http"
	}
	return u.keeper.Listen(l), "https"
}

// required reports whether any listener of the broker authenticates its clients.
func (u *HTTPUsers) required() bool {
	c := u.passwords.view.Config()
	last := u.last.Load()
	if last == nil || last.config != c {
		last = &requirement{c, slices.ContainsFunc(c.BrokerListeners(), func(l config.Endpoint) bool {
			return l.UsesSASL() || l.SecurityProtocol == "SSL" && c.Listener(l.Name).String("ssl.client.auth") == "required"
		})}
		u.last.Store(last)
	}
	return last.required
}

// Authenticate returns the session of a request: by its password or bearer token, else by its
// client certificate. If no listener of the broker authenticates, it ignores the first two, and a
// client without a certificate is anonymous. The error is a sentence for the client.
func (u *HTTPUsers) Authenticate(r *http.Request) (*auth.Session, error) {
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // a network in memory has other addresses
	session := &auth.Session{Principal: auth.Anonymous, Host: from.Addr().Unmap().String(), Listener: u.listener}
	required := u.required()
	if required && r.TLS == nil && !from.Addr().Unmap().IsLoopback() {
		return nil, errors.New("this cluster requires authentication, and credentials would travel in clear text; give the broker a TLS listener, so that this one serves HTTPS")
	}
	var user string
	var err error
	if required {
		user, session.Groups, err = u.passwords.HeaderUser(r.Context(), r)
	}
	switch {
	case user != "":
		session.Principal.Name = user
	case hasCertificate(r.TLS) && (err == nil || errors.Is(err, errNoTokens)):
		session.Principal.Name, err = u.keeper.Store().User(*r.TLS)
	case required && err == nil:
		err = errors.New("authenticate with the name and password of a user of the cluster, a bearer token or a client certificate")
	}
	return session, err
}

func hasCertificate(s *tls.ConnectionState) bool { return s != nil && len(s.PeerCertificates) > 0 }
