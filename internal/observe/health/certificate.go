package health

import (
	"fmt"
	"regexp"
	"strings"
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

// ofCertificates lists the problems of the node's certificates. Listeners usually share one, so
// those with the same expiry and the same failure have one problem together.
func (f *Facts) ofCertificates() (out []Problem) {
	type state struct {
		left    time.Duration
		failure string
	}
	stateOf := func(c Certificate) state { return state{c.Left, fmt.Sprint(c.Failure)} }
	listeners := map[state][]string{}
	for _, c := range f.Certificates {
		listeners[stateOf(c)] = append(listeners[stateOf(c)], c.Listener)
	}
	for _, c := range f.Certificates {
		names := listeners[stateOf(c)]
		if p, ok := c.problem(f.Node, names); ok && c.Listener == names[0] {
			out = append(out, p)
		}
	}
	return out
}

// certificateText matches What of a problem with a certificate, of any release: the text before the
// node, the node's id, and the rest. DescribeHealth carries no kind.
var certificateText = regexp.MustCompile(`^(.* certificate of listeners? .+) of node (\d+)( .+)$`)

// JoinCertificates returns the problems of several nodes, in their order. Problems with
// certificates that differ only in the node become one, which names the nodes and has the earliest
// Since. The nodes of a cluster often share a certificate.
func JoinCertificates(problems []Problem) []Problem {
	type joined struct {
		index int // in out
		nodes []string
	}
	out, byText := make([]Problem, 0, len(problems)), map[[3]string]*joined{}
	for _, p := range problems {
		m := certificateText.FindStringSubmatch(p.What)
		if m == nil {
			out = append(out, p)
			continue
		}
		before, node, after := m[1], m[2], m[3]
		text := [3]string{before, after, p.Means}
		j := byText[text]
		if j == nil {
			byText[text] = &joined{len(out), []string{node}}
			out = append(out, p)
			continue
		}
		j.nodes = append(j.nodes, node)
		first := &out[j.index]
		first.What = before + " of nodes " + list(j.nodes, len(j.nodes)) + after
		if p.Since.Before(first.Since) {
			first.Since = p.Since
		}
	}
	return out
}

// problem returns the problem of a certificate that these listeners of a node use, if it has one.
func (c *Certificate) problem(node int32, listeners []string) (p Problem, ok bool) {
	p = Problem{Kind: CertExpiry, Severity: Warning, subject: c.Listener, Means: "Clients and other nodes cannot connect to it then. Replace its file: the node reloads it automatically."}
	which := fmt.Sprintf("certificate of %s %s of node %d", humanize.Word(len(listeners), "listener", "listeners"), strings.Join(listeners, ", "), node)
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
