package cli

import (
	"net/http"
	"net/netip"
)

// A consoleDoor asks consoles, and never by a proxy. If they want a login, it logs in as the client
// does at brokers. It does so on this machine only, because consoles get passwords in clear text.
type consoleDoor struct {
	*http.Transport
	user, password string // empty for nobody
}

// consoles returns what asks consoles as the user whom the client properties name, if any.
func (a *app) consoles() (*consoleDoor, error) {
	c, err := a.clientConfig()
	if err != nil {
		return nil, err
	}
	user, password, err := c.Credentials()
	if err != nil {
		return nil, usagef("%w", err)
	}
	return &consoleDoor{new(http.Transport), user, password}, nil
}

// RoundTrip implements http.RoundTripper.
func (d *consoleDoor) RoundTrip(r *http.Request) (*http.Response, error) {
	host := r.URL.Hostname()
	if ip, _ := netip.ParseAddr(host); d.user != "" && (host == "localhost" || ip.Unmap().IsLoopback()) {
		r = r.Clone(r.Context())
		r.SetBasicAuth(d.user, d.password)
	}
	return d.Transport.RoundTrip(r)
}
