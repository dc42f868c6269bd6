package health

import "fmt"

// AuditErrors say why a node's audit trail, or its events, are not kept. Each is nil if they are.
type AuditErrors struct{ Saving, Sending, SavingEvents, SendingEvents error }

// ofAudit returns the problems of [Facts].Audit. Without an active controller, the cause of a
// failure to send is a problem of its own. The events share the disk and the network with the
// trail, so they get no second problem.
func (f *Facts) ofAudit() (out []Problem) {
	add := func(subject, what string, err error) {
		out = append(out, Problem{Kind: AuditTrail, Severity: Warning, OfNode: true, Path: "/audit", subject: subject, What: fmt.Sprintf(what, f.Node),
			Means: sentence(err.Error()) + " All work continues, and the node's log has the entries. The node keeps them in memory, and tries again."})
	}
	if err := f.Audit.Saving; err != nil {
		add("saving", "Node %d cannot save the audit trail", err)
	} else if err := f.Audit.SavingEvents; err != nil {
		add("saving", "Node %d cannot save its events", err)
	}
	if err := f.Audit.Sending; err != nil && !f.Unheard {
		add("sending", "Node %d cannot send its audit trail to a controller", err)
	} else if err := f.Audit.SendingEvents; err != nil && !f.Unheard {
		add("sending", "Node %d cannot send its events to a controller", err)
	}
	return out
}
