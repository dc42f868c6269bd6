package security

import (
	"context"
	"slices"
	"sync/atomic"

	"ottla/internal/auth"
	"ottla/internal/auth/acl"
)

// A ConsoleUser has authenticated to the console. Each method decides by the ACLs of the moment, as
// for a client with the user's principal, groups and address. It is safe for concurrent use.
type ConsoleUser struct {
	authorizer *Authorizer
	session    *auth.Session           // without groups
	member     func(group string) bool // nil without groups; a cookie has no room for their names
	grouped    atomic.Pointer[groupedSession]
}

// A groupedSession has those groups of a user that some ACLs name.
type groupedSession struct {
	auth.Session
	acls *acl.Set
}

// Session returns the user's session. Of the user's groups it has those that ACLs name now, and
// [acl.Any] if they name that.
func (u *ConsoleUser) Session() *auth.Session {
	if u.member == nil {
		return u.session
	}
	acls := u.authorizer.view.Image().Permissions()
	if last := u.grouped.Load(); last != nil && last.acls == acls {
		return &last.Session
	}
	next := &groupedSession{*u.session, acls}
	for _, group := range slices.Sorted(acls.Groups()) {
		if group != auth.UnknownGroup && (group == acl.Any || u.member(group)) {
			next.Groups = append(next.Groups, group)
		}
	}
	u.grouped.Store(next)
	return &next.Session
}

func (u *ConsoleUser) context() context.Context { return auth.With(context.Background(), u.Session()) }

// Authorize reports whether the user may do op to a resource. A denial goes to the audit log.
func (u *ConsoleUser) Authorize(op auth.Operation, resource auth.ResourceType, name string) bool {
	return u.authorizer.Allows(u.context(), op, resource, name)
}

// May is Authorize without the audit log.
func (u *ConsoleUser) May(op auth.Operation, resource auth.ResourceType, name string) bool {
	return u.authorizer.Allows(auth.Quietly(u.context()), op, resource, name)
}

// MayAny reports whether the user may do op to at least one resource of a type.
func (u *ConsoleUser) MayAny(op auth.Operation, resource auth.ResourceType) bool {
	return u.authorizer.AllowsAny(auth.Quietly(u.context()), op, resource)
}

// MayAll reports whether the user may do op to every resource of a type, whether it exists or not.
// It takes time in proportion to the number of ACLs.
func (u *ConsoleUser) MayAll(op auth.Operation, resource auth.ResourceType) bool {
	return u.authorizer.AllowsAll(u.context(), op, resource)
}

// Pending reports whether the user's rights are unknown, because the node has not loaded the ACLs
// yet. Until then everything is denied, except to super users.
func (u *ConsoleUser) Pending() bool {
	return u.authorizer.Loading() && !u.authorizer.rules.IsSuper(u.session.Principal)
}
