package health

import (
	"fmt"
	"time"

	"ottla/internal/base/humanize"
)

// A Certificate is that of a listener, or what a node shows there as a client.
type Certificate struct {
	Listener string
	Left     time.Duration // until it is out of date; 0 or less if it is
	Failure  error         // why a new one is not in force that was to replace it, or nil
}

const (
	// CertExpirySoon is how long before its end a certificate is a warning.
	CertExpirySoon = 30 * 24 * time.Hour
	// certExpiryNow is when it is critical: it is the last moment to do something about it.
	certExpiryNow = 2 * 24 * time.Hour
)

func (c *Certificate) problem(node int32) (p Problem, ok bool) {
	p = Problem{Kind: CertExpiry, Severity: Warning, Means: "Clients and other nodes cannot connect to it then. Replace its file: the node reloads it automatically."}
	which := fmt.Sprintf("certificate of listener %s of node %d", c.Listener, node)
	switch {
	case c.Left <= 0:
		p.Severity, p.What, p.Means = Critical, "The "+which+" has expired", "Clients and other nodes refuse to connect there. Replace its file: the node reloads it automatically."
	case c.Left < certExpiryNow:
		p.Severity, p.What = Critical, fmt.Sprintf("In %s the %s will expire", humanize.Duration(c.Left), which)
	case c.Left < CertExpirySoon:
		p.What = fmt.Sprintf("In %s the %s will expire", humanize.Plural(int(c.Left.Hours()/24), "day"), which)
	case c.Failure == nil:
		return p, false
	default:
		p.What, p.Means = "The new "+which+" cannot be used", "The old one stays in force."
	}
	if c.Failure != nil {
		p.Means = sentence(c.Failure.Error()) + " " + p.Means
	}
	return p, true
}
