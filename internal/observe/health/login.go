package health

import (
	"fmt"
	"strings"

	"ottla/internal/base/quote"
)

// A Login is how a node authenticates at a listener of the other nodes.
type Login struct {
	Listener  string
	Mechanism string // of SASL; empty without it
	User      string // empty if the node cannot tell
	Failure   error  // why a new connection would be refused, or nil
}

// ofLogins returns the problems of [Facts].Logins. Nodes keep their open connections, so nothing
// else shows them before the next restart.
func (f *Facts) ofLogins() (out []Problem) {
	for _, l := range f.Logins {
		if l.Failure == nil {
			continue
		}
		severity, effect := Critical, "Open connections keep working, but new ones are refused: restart no node until this is repaired."
		if f.Alone {
			severity, effect = Warning, "The console, tiered storage and further nodes may be unable to connect."
		}
		remedy := "Correct the SASL settings of the listener."
		if strings.HasPrefix(l.Mechanism, "SCRAM") {
			remedy = fmt.Sprintf("Give the node's password to `%s`, or to `%s` if the user exists.",
				quote.Command("ottla user create", "--password-stdin", l.User), quote.Command("ottla user password", "--password-stdin", l.User))
		}
		out = append(out, Problem{Kind: NodeAuthentication, Severity: severity, OfNode: true, Path: brokersPage, subject: l.Listener,
			What:  fmt.Sprintf("At listener %s, node %d can no longer authenticate", l.Listener, f.Node),
			Means: fmt.Sprintf("It uses %s as %q. %s %s %s", l.Mechanism, l.User, sentence(l.Failure.Error()), effect, remedy)})
	}
	return out
}
