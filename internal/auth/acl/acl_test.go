package acl

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"ottla/internal/auth"
	_ "ottla/test/rapidseed"
)

// A model decides by Kafka's documented rules, one ACL after the other.
type model struct {
	acls           map[ACL]bool
	allowUncovered bool
}

func (m *model) allows(q *Request) bool {
	covered, allowed := false, false
	for a := range m.acls {
		if a.Resource != q.Resource || !names(a, q.Name) {
			continue
		}
		covered = true
		if !isFor(a, q) {
			continue
		}
		switch a.Permission {
		case Deny:
			if a.Operation == auth.All || a.Operation == q.Operation {
				return false
			}
		case Allow:
			allowed = allowed || a.Operation == auth.All || a.Operation == q.Operation || implies(a.Operation, q.Operation)
		}
	}
	return allowed || !covered && m.allowUncovered
}

// allowsAny follows the comment of Kafka's Authorizer.authorizeByResourceType.
func (m *model) allowsAny(q *Request) bool {
	some := *q
	if some.Name = "hardcode"; m.allows(&some) {
		return true
	}
	var allowed, denied []ACL
	for a := range m.acls {
		if a.Resource != q.Resource || !isFor(a, q) || a.Operation != auth.All && a.Operation != q.Operation {
			continue
		}
		if a.Permission == Allow {
			allowed = append(allowed, a)
			continue
		}
		if a.Pattern == Literal && a.Name == Any {
			return false
		}
		denied = append(denied, a)
	}
next:
	for _, a := range allowed {
		if a.Pattern == Literal && a.Name == Any {
			return true
		}
		for _, d := range denied {
			if d.Pattern == Prefixed && strings.HasPrefix(a.Name, d.Name) || d.Pattern == Literal && a.Pattern == Literal && a.Name == d.Name {
				continue next
			}
		}
		return true
	}
	return false
}

func names(a ACL, name string) bool {
	if a.Pattern == Prefixed {
		return strings.HasPrefix(name, a.Name)
	}
	return a.Name == Any || a.Name == name
}

func isFor(a ACL, q *Request) bool {
	byGroup := a.Principal.Type == auth.GroupType && len(q.Groups) > 0 && (a.Principal.Name == Any || slices.Contains(q.Groups, a.Principal.Name))
	if slices.Contains(q.Groups, auth.UnknownGroup) {
		byGroup = a.Principal.Type == auth.GroupType && a.Permission == Deny
	}
	if a.Principal != q.Principal && a.Principal.String() != "User:*" && !byGroup {
		return false
	}
	if a.Host == Any || a.Host == q.Host {
		return true
	}
	network, err := netip.ParsePrefix(a.Host)
	return err == nil && network.Contains(netip.MustParseAddr(q.Host))
}

func implies(has, wants auth.Operation) bool {
	switch wants {
	case auth.Describe:
		return has == auth.Read || has == auth.Write || has == auth.Delete || has == auth.Alter
	case auth.DescribeConfigs:
		return has == auth.AlterConfigs
	}
	return false
}

// TestDecisions adds and removes random ACLs, and compares every decision with the model's.
func TestDecisions(t *testing.T) {
	principals := []auth.Principal{user("a"), user("b"), user(Any), {Type: "Group", Name: "a"}, {Type: "Group", Name: Any}}
	resources := []auth.ResourceType{auth.Topic, auth.Group}
	word := rapid.StringOfN(rapid.SampledFrom([]rune("ab*ü")), 1, 3, -1)
	operation := rapid.Custom(func(t *rapid.T) auth.Operation {
		return auth.Operation(rapid.IntRange(int(auth.All), int(auth.TwoPhaseCommit)).Draw(t, "operation"))
	})
	binding := rapid.Custom(func(t *rapid.T) ACL {
		return ACL{
			Resource: rapid.SampledFrom(resources).Draw(t, "resource"), Pattern: rapid.SampledFrom([]PatternType{Literal, Prefixed}).Draw(t, "pattern"),
			Name: word.Draw(t, "name"), Principal: rapid.SampledFrom(principals).Draw(t, "principal"),
			Host:      rapid.SampledFrom([]string{Any, "10.0.0.1", "10.0.0.0/31", "::/0"}).Draw(t, "host"),
			Operation: operation.Draw(t, "operation"), Permission: rapid.SampledFrom([]Permission{Allow, Allow, Deny}).Draw(t, "permission"),
		}
	})
	rapid.Check(t, func(t *rapid.T) {
		m := model{acls: map[ACL]bool{}, allowUncovered: rapid.Bool().Draw(t, "allow.everyone.if.no.acl.found")}
		rules, s := NewRules("", m.allowUncovered), Empty
		for _, a := range rapid.SliceOfN(binding, 0, 12).Draw(t, "acls") {
			before := s
			s = s.With(a)
			if (before == s) != m.acls[a] {
				t.Fatalf("With(%+v) changed something: %v", a, before != s)
			}
			m.acls[a] = true
		}
		for a := range m.acls {
			if rapid.IntRange(0, 3).Draw(t, "remove") == 0 {
				delete(m.acls, a)
				s = s.Without(a)
			}
			if s.Has(a) != m.acls[a] {
				t.Fatalf("Has(%+v) is %v", a, s.Has(a))
			}
		}
		for range 20 {
			q := &Request{
				Principal: rapid.SampledFrom(principals[:4]).Draw(t, "who"), Host: rapid.SampledFrom([]string{"10.0.0.1", "10.0.0.2", "fe80::1"}).Draw(t, "from"),
				Groups:    rapid.SampledFrom([][]string{nil, {"a"}, {"b"}, {"b", "a"}, {auth.UnknownGroup}}).Draw(t, "groups"),
				Operation: operation.Draw(t, "op"), Resource: rapid.SampledFrom(resources).Draw(t, "kind"), Name: word.Draw(t, "which"),
			}
			if got, want := rules.Allows(s, q), m.allows(q); got != want {
				t.Fatalf("%+v is allowed: %v, want %v, with %+v", q, got, want, m.acls)
			}
			if got, want := rules.AllowsAny(s, q), m.allowsAny(q); got != want {
				t.Fatalf("%+v is allowed for any resource: %v, want %v, with %+v", q, got, want, m.acls)
			}
		}
		for a := range m.acls {
			s = s.Without(a)
		}
		if s.principals.Len() > 0 || s.groups.Len() > 0 || s.patterns.len() > 0 || len(s.patterns.prefixes) > 0 {
			t.Fatalf("without its ACLs the set still has %+v", s)
		}
	})
}

func user(name string) auth.Principal { return auth.Principal{Type: auth.UserType, Name: name} }

// TestDenyWins: a denial counts even if another pattern or principal allows. The random sets of
// TestDecisions rarely have both for one request.
func TestDenyWins(t *testing.T) {
	var matching []ACL
	for _, who := range []auth.Principal{user("a"), user(Any), {Type: auth.GroupType, Name: "g"}, {Type: auth.GroupType, Name: "h"}} {
		for name, pattern := range map[string]PatternType{"orders": Literal, Any: Literal, "o": Prefixed, "ord": Prefixed} {
			matching = append(matching, ACL{Resource: auth.Topic, Pattern: pattern, Name: name, Principal: who, Host: Any, Operation: auth.Read, Permission: Allow})
		}
	}
	q := &Request{Principal: user("a"), Groups: []string{"g", "h"}, Host: "10.0.0.1", Operation: auth.Read, Resource: auth.Topic, Name: "orders"}
	for _, allow := range matching {
		for _, deny := range matching {
			deny.Permission = Deny
			if s := Empty.With(allow); s.Decide(q) != Allow || s.With(deny).Decide(q) != Deny {
				t.Errorf("%+v does not overrule %+v", deny, allow)
			}
		}
	}
}

func TestHosts(t *testing.T) {
	for _, c := range []struct {
		acl, client string
		want        bool
	}{
		{"*", "10.1.2.3", true},
		{"10.1.2.3", "10.1.2.3", true},
		{"10.1.2.3", "10.1.2.30", false},
		{"10.1.2.3/8", "10.255.255.255", true}, // the network's own and broadcast addresses count
		{"10.1.2.3/8", "10.0.0.0", true},
		{"10.0.0.0/8", "11.0.0.0", false},
		{"0.0.0.0/0", "10.0.0.0", true},
		{"0.0.0.0/0", "::1", false},
		{"::/0", "10.0.0.0", false},
		{"2001:db8::/32", "2001:db8:1::1", true},
		{"0:0:0:0:0:0:0:1", "::1", true}, // as Java writes it
		{"host.example.com", "10.1.2.3", false},
		{"10.0.0.0/8", "a", false},
	} {
		r := newRule(c.acl)
		if got := r.applies(c.client); got != c.want {
			t.Errorf("an ACL for %s applies to %s: %v", c.acl, c.client, got)
		}
	}
}

func TestSuperUsers(t *testing.T) {
	rules := NewRules("User:admin; User:CN=a,O=b:c ;;", false)
	denied := Empty.With(ACL{auth.Topic, Literal, Any, everybody, Any, auth.All, Deny})
	for p, want := range map[auth.Principal]bool{user("admin"): true, user("CN=a,O=b:c"): true, user("b"): false, {Type: "Group", Name: "admin"}: false} {
		if got := rules.Allows(denied, &Request{Principal: p, Operation: auth.Read, Resource: auth.Topic, Name: "t"}); got != want {
			t.Errorf("%s is a super user: %v", p, got)
		}
	}
}

func TestFilter(t *testing.T) {
	ptr := func(s string) *string { return &s }
	all := Filter{Resource: auth.AnyResource, Pattern: AnyPattern, Operation: auth.AnyOperation, Permission: AnyPermission}
	with := func(change func(*Filter)) *Filter {
		f := all
		change(&f)
		return &f
	}
	acls := map[string]ACL{
		"literal":  {auth.Topic, Literal, "orders", user("a"), Any, auth.Read, Allow},
		"prefixed": {auth.Topic, Prefixed, "ord", user("a"), "10.0.0.1", auth.Write, Deny},
		"wildcard": {auth.Topic, Literal, Any, user("b"), Any, auth.Read, Allow},
		"group":    {auth.Group, Literal, "orders", user("b"), Any, auth.Read, Allow},
	}
	for want, f := range map[string]*Filter{
		"literal prefixed wildcard group": &all,
		"literal group":                   with(func(f *Filter) { f.Name = ptr("orders") }),
		"literal prefixed wildcard":       with(func(f *Filter) { f.Name, f.Pattern, f.Resource = ptr("orders"), MatchPattern, auth.Topic }),
		"literal wildcard group":          with(func(f *Filter) { f.Pattern = Literal }),
		"wildcard":                        with(func(f *Filter) { f.Name = ptr(Any) }),
		"wildcard group":                  with(func(f *Filter) { f.Principal = ptr("User:b") }),
		"":                                with(func(f *Filter) { f.Principal = ptr("b") }),
		"prefixed":                        with(func(f *Filter) { f.Host = ptr("10.0.0.1") }),
		"prefixed ":                       with(func(f *Filter) { f.Permission = Deny }),
		"literal wildcard group ":         with(func(f *Filter) { f.Operation = auth.Read }),
	} {
		for name, a := range acls {
			if got := f.Matches(a); got != strings.Contains(want, name) {
				t.Errorf("%+v matches %s: %v", f, name, got)
			}
		}
	}
}

// large returns a set of n ACLs as a company with many teams has it: each user may read and write
// topics with its prefix, and a few of the others'.
func large(n int) *Set {
	s := Empty
	for i := range n / 4 {
		u := user(fmt.Sprintf("team-%d", i))
		s = s.With(ACL{auth.Topic, Prefixed, fmt.Sprintf("team-%d.", i), u, Any, auth.All, Allow})
		s = s.With(ACL{auth.Group, Prefixed, fmt.Sprintf("team-%d.", i), u, Any, auth.Read, Allow})
		s = s.With(ACL{auth.Topic, Literal, fmt.Sprintf("team-%d.shared", i/2), u, Any, auth.Read, Allow})
		s = s.With(ACL{auth.Topic, Literal, "announcements", u, "10.0.0.0/8", auth.Read, Allow})
	}
	return s
}

var manyRequests = []*Request{
	{user("team-77"), nil, "10.1.1.1", auth.Write, auth.Topic, "team-77.orders"},
	{user("team-78"), nil, "10.1.1.1", auth.Read, auth.Topic, "announcements"},
	{user("team-79"), nil, "10.1.1.1", auth.Write, auth.Topic, "team-77.orders"},
	{user("stranger"), nil, "10.1.1.1", auth.Write, auth.Topic, "team-77.orders"},
}

func TestDecisionsDoNotAllocate(t *testing.T) {
	s, rules := large(4000), Rules{}
	for _, q := range manyRequests {
		if n := testing.AllocsPerRun(10, func() { rules.Allows(s, q) }); n > 0 {
			t.Errorf("%+v takes %v allocations", q, n)
		}
	}
}

func BenchmarkAllows(b *testing.B) {
	for _, n := range []int{100, 100_000} {
		s, rules := large(n), Rules{}
		for _, q := range manyRequests {
			b.Run(fmt.Sprintf("%d/%s-%s", n, q.Principal.Name, q.Name), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					rules.Allows(s, q)
				}
			})
		}
	}
}

func BenchmarkLoad(b *testing.B) {
	for b.Loop() {
		large(100_000)
	}
}
