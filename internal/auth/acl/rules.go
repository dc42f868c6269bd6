package acl

import (
	"strings"

	"ottla/internal/auth"
)

// Rules are what a node's configuration says beside the ACLs. The zero value has no super users and
// forbids what no ACL allows.
type Rules struct {
	superUsers map[auth.Principal]bool
	// allowUncovered allows everything on resources that no ACL names
	// (allow.everyone.if.no.acl.found).
	allowUncovered bool
}

// NewRules returns the rules of a node. superUsers is the value of super.users.
// Semicolons separate the principals, since names of certificates have commas.
func NewRules(superUsers string, allowUncovered bool) *Rules {
	r := &Rules{superUsers: map[auth.Principal]bool{}, allowUncovered: allowUncovered}
	for text := range strings.SplitSeq(superUsers, ";") {
		if p, ok := ParsePrincipal(strings.TrimSpace(text)); ok {
			r.superUsers[p] = true
		}
	}
	return r
}

// IsSuper reports whether a principal may do everything, whatever the ACLs say.
func (r *Rules) IsSuper(p auth.Principal) bool { return r.superUsers[p] }

// Allows reports whether a request is allowed with the ACLs in s.
func (r *Rules) Allows(s *Set, q *Request) bool {
	if r.IsSuper(q.Principal) {
		return true
	}
	switch s.Decide(q) {
	case Allow:
		return true
	case Deny:
		return false
	}
	return r.allowUncovered && !s.covers(q.Resource, q.Name)
}

// AllowsAny reports whether a request is allowed for at least one resource of its type. q.Name is
// ignored. Unlike elsewhere no operation implies another. Source:
// Authorizer.authorizeByResourceType.
func (r *Rules) AllowsAny(s *Set, q *Request) bool {
	some := *q
	some.Name = "hardcode" // the name that Kafka tries first
	if r.Allows(s, &some) {
		return true
	}
	any := pattern{q.Resource, Literal, Any}
	switch {
	case s.says(any, Deny, q):
		return false
	case s.says(any, Allow, q):
		return true
	}
	return s.allowsAnyOf(s.aclsOf(q.Principal), q) || s.allowsAnyOf(s.aclsOf(everybody), q) || len(q.Groups) > 0 && s.groupsAllowAny(*q)
}

// allowsAnyOf looks for a pattern that a principal's ACLs allow, and that is not denied as a whole.
func (s *Set) allowsAnyOf(own index[[]rule], q *Request) bool {
	if own.values == nil {
		return false
	}
	for p, rules := range own.values.All {
		if p.resource == q.Resource && says(rules, Allow, q) && !s.denied(p, q) {
			return true
		}
	}
	return false
}

// denied reports whether q is denied for everything that p names.
func (s *Set) denied(p pattern, q *Request) bool {
	if p.kind == Literal && s.says(p, Deny, q) {
		return true
	}
	for _, l := range s.patterns.prefixes {
		if l.bytes > len(p.name) {
			break
		}
		if s.says(pattern{p.resource, Prefixed, p.name[:l.bytes]}, Deny, q) {
			return true
		}
	}
	return false
}

// AllowsByName reports whether an ACL that names exactly this resource allows a request. It does
// not look at the ACLs that deny.
func (s *Set) AllowsByName(q *Request) bool {
	return s.says(pattern{q.Resource, Literal, q.Name}, Allow, q)
}

// says reports whether an ACL with exactly this pattern gives q that permission.
func (s *Set) says(p pattern, permission Permission, q *Request) bool {
	return says(s.aclsOf(q.Principal).at(p), permission, q) || says(s.aclsOf(everybody).at(p), permission, q) ||
		len(q.Groups) > 0 && s.groupsSay(p, permission, *q)
}

func says(rules []rule, permission Permission, q *Request) bool {
	for i := range rules {
		if *rules[i].operations(permission)&(of(auth.All)|of(q.Operation)) != 0 && rules[i].applies(q.Host) {
			return true
		}
	}
	return false
}
