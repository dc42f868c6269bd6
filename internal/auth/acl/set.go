package acl

import (
	"slices"

	"ottla/internal/auth"
	"ottla/internal/base/persistent"
)

// A Set holds ACLs so that a decision costs little, however many there are. It is immutable: With
// and Without return another Set, which shares memory with this one. The zero value is not usable;
// begin with [Empty].
type Set struct {
	principals byPrincipal // all but the groups
	groups     byPrincipal
	patterns   index[int] // how many ACLs have a pattern, whoever they are for
}

type byPrincipal = persistent.Map[auth.Principal, index[[]rule]]

var noPrincipals = persistent.NewMap[auth.Principal, index[[]rule]](hashPrincipal, nil)

// Empty is the Set without ACLs.
var Empty = &Set{principals: noPrincipals, groups: noPrincipals, patterns: newIndex[int]()}

// home returns the field that has the ACLs of a principal.
func (s *Set) home(p auth.Principal) *byPrincipal {
	if p.Type == auth.GroupType {
		return &s.groups
	}
	return &s.principals
}

// aclsOf returns the ACLs of a principal. The index of one without any can only be read.
func (s *Set) aclsOf(p auth.Principal) index[[]rule] {
	own, _ := (*s.home(p)).Get(p)
	return own
}

// With returns the Set with another ACL. It returns s if that has it already, or if Kafka does not
// have the operation.
func (s *Set) With(a ACL) *Set {
	if s.Has(a) || of(a.Operation) == 0 {
		return s
	}
	return s.change(a, 1)
}

// Without returns the Set without an ACL. It returns s if that does not have it.
func (s *Set) Without(a ACL) *Set {
	if !s.Has(a) {
		return s
	}
	return s.change(a, -1)
}

// Has reports whether exactly this ACL is in the set.
func (s *Set) Has(a ACL) bool {
	rules := s.aclsOf(a.Principal).at(patternOf(a))
	i := ruleFor(rules, a.Host)
	return i >= 0 && *rules[i].operations(a.Permission)&of(a.Operation) != 0
}

// change adds an ACL if by is 1, and removes it if by is -1.
func (s *Set) change(a ACL, by int) *Set {
	p := patternOf(a)
	next := new(*s)
	if n := s.patterns.at(p) + by; n > 0 {
		next.patterns = s.patterns.with(p, n)
	} else {
		next.patterns = s.patterns.without(p)
	}
	home := next.home(a.Principal)
	own, ok := (*home).Get(a.Principal)
	if !ok {
		own = newIndex[[]rule]()
	}
	rules := slices.Clone(own.at(p))
	i := ruleFor(rules, a.Host)
	if i < 0 {
		i, rules = len(rules), append(rules, newRule(a.Host))
	}
	r := &rules[i]
	*r.operations(a.Permission) ^= of(a.Operation)
	if r.allowed|r.denied == 0 {
		rules = slices.Delete(rules, i, i+1)
	}
	if len(rules) > 0 {
		own = own.with(p, rules)
	} else {
		own = own.without(p)
	}
	if own.len() > 0 {
		*home = (*home).Set(a.Principal, own)
	} else {
		*home = (*home).Delete(a.Principal)
	}
	return next
}

func ruleFor(rules []rule, host string) int {
	return slices.IndexFunc(rules, func(r rule) bool { return r.host == host })
}

// operations returns what is allowed or denied. A permission that Kafka does not have denies.
func (r *rule) operations(p Permission) *mask {
	if p == Allow {
		return &r.allowed
	}
	return &r.denied
}

// A Request is something that a client wants to do.
type Request struct {
	Principal auth.Principal
	Groups    []string // of the principal; see [auth.Session]
	Host      string   // the client's address
	Operation auth.Operation
	Resource  auth.ResourceType
	Name      string // of the resource
}

// Decide returns the permission that the ACLs give to a request. Deny wins over Allow. It returns
// UnknownPermission if no ACL applies.
func (s *Set) Decide(r *Request) Permission {
	found := decideBy(s.aclsOf(r.Principal), r)
	if found != Deny && len(r.Groups) > 0 {
		found = strongest(found, s.decideForGroups(*r))
	}
	if found == Deny || r.Principal == everybody {
		return found
	}
	return strongest(found, decideBy(s.aclsOf(everybody), r))
}

// decideBy does what Decide does, with the ACLs of one principal.
func decideBy(own index[[]rule], r *Request) (found Permission) {
	if own.values == nil {
		return UnknownPermission
	}
	found = judge(own.at(pattern{r.Resource, Literal, r.Name}), r)
	if r.Name != Any {
		found = strongest(found, judge(own.at(pattern{r.Resource, Literal, Any}), r))
	}
	for _, l := range own.prefixes {
		if l.bytes > len(r.Name) || found == Deny {
			break
		}
		found = strongest(found, judge(own.at(pattern{r.Resource, Prefixed, r.Name[:l.bytes]}), r))
	}
	return found
}

// strongest returns Deny if either is that, else Allow if either is that.
func strongest(a, b Permission) Permission {
	if a == Deny || b == Deny {
		return Deny
	}
	return max(a, b)
}

// judge returns what rules whose pattern and principal match say to r.
func judge(rules []rule, r *Request) (found Permission) {
	for i := range rules {
		allow, deny := rules[i].allowed&allowing(r.Operation) != 0, rules[i].denied&denying(r.Operation) != 0
		if !allow && !deny || !rules[i].applies(r.Host) {
			continue
		}
		if deny {
			return Deny
		}
		found = Allow
	}
	return found
}

// covers reports whether any ACL names this resource, whoever it is for.
func (s *Set) covers(kind auth.ResourceType, name string) bool {
	if s.patterns.at(pattern{kind, Literal, name}) > 0 || s.patterns.at(pattern{kind, Literal, Any}) > 0 {
		return true
	}
	for _, l := range s.patterns.prefixes {
		if l.bytes > len(name) {
			break
		}
		if s.patterns.at(pattern{kind, Prefixed, name[:l.bytes]}) > 0 {
			return true
		}
	}
	return false
}
