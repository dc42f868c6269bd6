package acl

import (
	"iter"
	"slices"

	"ottla/internal/auth"
)

// Groups yields the names of the groups that any ACL is for, in no order. [Any] may be one.
func (s *Set) Groups() iter.Seq[string] {
	return func(yield func(string) bool) {
		s.groups.All(func(p auth.Principal, _ index[[]rule]) bool { return yield(p.Name) })
	}
}

// DeniesMembers reports whether any ACL denies something to the members of these groups.
func (s *Set) DeniesMembers(groups []string) (denies bool) {
	s.ofGroups(groups, func(own index[[]rule], _ bool) bool {
		for _, rules := range own.values.All {
			denies = denies || slices.ContainsFunc(rules, func(r rule) bool { return r.denied != 0 })
		}
		return !denies
	})
	return denies
}

// ofGroups calls visit with the ACLs of each group that a user is in, or may be in, until it
// returns false. Only the denials count unless member is set. Group:* is for the members of any
// group.
func (s *Set) ofGroups(groups []string, visit func(own index[[]rule], member bool) bool) {
	if len(groups) == 0 || s.groups.Len() == 0 {
		return
	}
	if slices.Contains(groups, auth.UnknownGroup) {
		s.ofAllGroups(visit)
		return
	}
	for _, name := range groups {
		if own, ok := s.groups.Get(auth.Principal{Type: auth.GroupType, Name: name}); ok && !visit(own, true) {
			return
		}
	}
	if own, ok := s.groups.Get(auth.Principal{Type: auth.GroupType, Name: Any}); ok {
		visit(own, true)
	}
}

func (s *Set) ofAllGroups(visit func(own index[[]rule], member bool) bool) {
	s.groups.All(func(_ auth.Principal, own index[[]rule]) bool { return visit(own, false) })
}

// decideForGroups does what Decide does, with the ACLs of the request's groups. It takes a copy, so
// that the requests of users without groups stay off the heap.
func (s *Set) decideForGroups(r Request) (found Permission) {
	s.ofGroups(r.Groups, func(own index[[]rule], member bool) bool {
		if p := decideBy(own, &r); member || p == Deny {
			found = strongest(found, p)
		}
		return found != Deny
	})
	return found
}

// groupsSay does what says does, with the ACLs of the request's groups.
func (s *Set) groupsSay(p pattern, permission Permission, q Request) (found bool) {
	s.ofGroups(q.Groups, func(own index[[]rule], member bool) bool {
		found = (member || permission == Deny) && says(own.at(p), permission, &q)
		return !found
	})
	return found
}

// groupsAllowAny does what allowsAnyOf does, with the ACLs of the request's groups.
func (s *Set) groupsAllowAny(q Request) (found bool) {
	s.ofGroups(q.Groups, func(own index[[]rule], member bool) bool {
		found = member && s.allowsAnyOf(own, &q)
		return !found
	})
	return found
}
