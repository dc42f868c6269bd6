package security

import (
	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/metadata"
)

// DeniesOwner reports whether the ACLs of an image are certain to deny op on a topic to the stored
// owner of an object, as in "User:alice". It is false if there is no owner, and if the answer
// depends on what only a session has: its address, or the groups of an identity provider.
func (a *Authorizer) DeniesOwner(img *metadata.Image, owner string, op auth.Operation, topic string) bool {
	principal, ok := acl.ParsePrincipal(owner)
	if !ok || !a.Enabled() || a.rules.IsSuper(principal) ||
		a.rules.Allows(img.Permissions(), &acl.Request{Principal: principal, Operation: op, Resource: auth.Topic, Name: topic}) {
		return false
	}
	allowing := acl.Filter{Resource: auth.Topic, Pattern: acl.MatchPattern, Name: &topic, Operation: auth.AnyOperation, Permission: acl.Allow}
	for r := range img.ACLs() {
		l := metadata.ACLOf(r)
		bySession := l.Principal.Type != auth.UserType || l.Host != acl.Any && (l.Principal == principal || l.Principal.Name == acl.Any)
		if bySession && (l.Operation == op || l.Operation == auth.All) && allowing.Matches(l) {
			return false
		}
	}
	return true
}
