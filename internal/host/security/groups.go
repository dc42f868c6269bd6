package security

import (
	"context"
	"slices"

	"ottla/internal/auth"
	"ottla/internal/auth/sasl"
	"ottla/internal/config"
)

// The groups of an identity provider come from a claim. They travel with the session, in Envelopes,
// and in delegation tokens. Wherever they would get lost, their denials still win.

const groupsClaim = "ottla.oauthbearer.groups.claim"

// listenersReadGroups reports whether any listener takes groups from the tokens of OAUTHBEARER.
func listenersReadGroups(c *config.Config) bool {
	return slices.ContainsFunc(c.Listeners(), func(l config.Endpoint) bool { return listenerReadsGroups(c, l) })
}

func listenerReadsGroups(c *config.Config, l config.Endpoint) bool {
	return c.Listener(l.Name).Mechanism(sasl.OAUTHBEARER).String(groupsClaim) != ""
}

// ReadsGroups reports whether a node takes groups from any claim.
func ReadsGroups(c *config.Config) bool {
	return listenersReadGroups(c) || c.String("ottla.console.oidc.groups.claim") != ""
}

// tokenGroups returns the groups of a client that has authenticated with a delegation token.
func (a *Authenticator) tokenGroups(id string) []string {
	groups, known := a.view.Image().TokenGroups(id)
	if !known && listenersReadGroups(a.view.Config()) {
		return []string{auth.UnknownGroup}
	}
	return groups
}

// ForToken returns the context in which to request a delegation token. If this node reads groups,
// the controller learns that a user without any has none, which differs from unknown ones.
func (a *Authorizer) ForToken(ctx context.Context) context.Context {
	s := *auth.From(ctx)
	if s.Groups != nil || !listenersReadGroups(a.view.Config()) {
		return ctx
	}
	s.Groups = []string{}
	return auth.With(ctx, &s)
}

// MayForward reports whether a request of the session in ctx may go to the controller. A controller
// of Apache Kafka skips the groups in an Envelope. That only costs the
// user their permissions, unless an ACL denies one of them something.
func (a *Authorizer) MayForward(ctx context.Context, toApache bool) bool {
	s := auth.From(ctx)
	if len(s.Groups) == 0 || !a.Enabled() || a.rules.IsSuper(s.Principal) {
		return true
	}
	img := a.view.Image()
	if !toApache && img.AllOttla() || a.loaded.Load() && !img.Permissions().DeniesMembers(s.Groups) {
		return true
	}
	a.denied.Add(1)
	a.LogRefusal(ctx, "denied a request to the controller, which might ignore the denials of the user's groups",
		"once all nodes run ottla, run `ottla cluster upgrade`")
	return false
}
