package health

import "fmt"

// AuditErrors say why a node's audit trail is not kept. Each is nil if it is.
type AuditErrors struct{ Saving, Sending error }

// ofAudit returns the problems of [Facts].Audit. Without an active controller, the cause of a
// failure to send is a problem of its own.
func (f *Facts) ofAudit() (out []Problem) {
	add := func(subject, what string, err error) {
		out = append(out, Problem{Kind: AuditTrail, Severity: Warning, OfNode: true, Path: "/audit", subject: subject, What: fmt.Sprintf(what, f.Node),
			Means: sentence(err.Error()) + " Changes continue, and the node's log has them. The node keeps their entries in memory, and tries again."})
	}
	if err := f.Audit.Saving; err != nil {
		add("saving", "Node %d cannot save the audit trail", err)
	}
	if err := f.Audit.Sending; err != nil && !f.Unheard {
		add("sending", "Node %d cannot send its audit trail to a controller", err)
	}
	return out
}
