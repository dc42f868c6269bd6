package security

import (
	"context"

	"ottla/internal/auth"
	"ottla/internal/auth/acl"
)

// A ConsoleUser has authenticated to the console. Each method decides by the ACLs of the moment, as
// for a client with the user's principal and address.
type ConsoleUser struct {
	authorizer *Authorizer
	session    *auth.Session
}

func (u ConsoleUser) context() context.Context { return auth.With(context.Background(), u.session) }

// Authorize reports whether the user may do op to a resource. A denial goes to the audit log.
func (u ConsoleUser) Authorize(op auth.Operation, resource auth.ResourceType, name string) bool {
	return u.authorizer.Allows(u.context(), op, resource, name)
}

// May is Authorize without the audit log.
func (u ConsoleUser) May(op auth.Operation, resource auth.ResourceType, name string) bool {
	return u.authorizer.Allows(auth.Quietly(u.context()), op, resource, name)
}

// MayAny reports whether the user may do op to at least one resource of a type.
func (u ConsoleUser) MayAny(op auth.Operation, resource auth.ResourceType) bool {
	return u.authorizer.AllowsAny(auth.Quietly(u.context()), op, resource)
}

// MayAll reports whether the user may do op to every resource of a type, whether it exists or not.
// It takes time in proportion to the number of ACLs.
func (u ConsoleUser) MayAll(op auth.Operation, resource auth.ResourceType) bool {
	// Names that match the same ACLs get the same decision. So it is enough to try a name that
	// matches only wildcards, each literal name, and an otherwise unknown name with each prefix.
	const unknown = "\x00"
	ctx := auth.Quietly(u.context())
	if !u.authorizer.Allows(ctx, op, resource, unknown) {
		return false
	}
	for entry := range u.authorizer.view.Image().ACLs() {
		name := entry.ResourceName
		if acl.PatternType(entry.PatternType) == acl.Prefixed {
			name += unknown
		}
		if auth.ResourceType(entry.ResourceType) == resource && !u.authorizer.Allows(ctx, op, resource, name) {
			return false
		}
	}
	return true
}

// Pending reports whether the user's rights are unknown, because the node has not loaded the ACLs
// yet. Until then everything is denied, except to super users.
func (u ConsoleUser) Pending() bool {
	return u.authorizer.Loading() && !u.authorizer.rules.IsSuper(u.session.Principal)
}
