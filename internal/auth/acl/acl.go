// Package acl decides who may do what, by the rules of Apache Kafka's StandardAuthorizer.
//
// An [ACL] allows or denies an operation on the resources that its pattern names. A [Set] has all
// ACLs of a cluster; each metadata image has one. [Rules] are what the configuration adds, such as
// super users. They ask a Set and have the last word. A [Filter] finds ACLs for administrators.
//
// Beyond Kafka's rules, an ACL may name a group of an identity provider; see groups.go.
//
// The package does no I/O, and everything in it is immutable.
package acl

import (
	"net/netip"
	"strings"

	"ottla/internal/auth"
)

// Any stands for every host, every user, or every name of a resource.
const Any = "*"

// A PatternType says how an ACL names resources. The codes are those of Kafka's PatternType.
type PatternType int8

// The pattern types. AnyPattern and MatchPattern occur in filters only.
const (
	UnknownPattern PatternType = iota
	AnyPattern                 // patterns of every type, with exactly this name
	MatchPattern               // patterns that include a resource of this name
	Literal                    // the resource of this name, or all if it is [Any]
	Prefixed                   // resources whose names begin with this
)

// A Permission is the effect of an ACL. The codes are those of Kafka's AclPermissionType.
type Permission int8

// The permissions. AnyPermission occurs in filters only.
const (
	UnknownPermission Permission = iota
	AnyPermission
	Deny
	Allow
)

// An ACL allows or denies a principal an operation on some resources. Source: Kafka's AclBinding.
type ACL struct {
	Resource  auth.ResourceType
	Pattern   PatternType // Literal or Prefixed
	Name      string
	Principal auth.Principal // with the name [Any] and the type User: everybody
	// Host is an address, a range such as 10.0.0.0/8, or [Any].
	Host       string
	Operation  auth.Operation
	Permission Permission
}

// ParsePrincipal reads a principal such as User:alice. It returns false if there is no colon.
func ParsePrincipal(text string) (auth.Principal, bool) {
	kind, name, ok := strings.Cut(text, ":")
	return auth.Principal{Type: kind, Name: name}, ok
}

// everybody is the principal of ACLs that apply to all.
var everybody = auth.Principal{Type: auth.UserType, Name: Any}

// A mask is a set of operations: the bit with an operation's code is set.
type mask uint32

// of returns the mask of an operation. It is empty for codes that Kafka does not have.
func of(op auth.Operation) mask {
	if op < 0 || op > 31 {
		return 0
	}
	return 1 << op
}

// allowing returns the operations that allow op if they are allowed. Source:
// StandardAuthorizerData.findResult.
func allowing(op auth.Operation) mask {
	switch op {
	case auth.Describe:
		return of(auth.All) | of(op) | of(auth.Read) | of(auth.Write) | of(auth.Delete) | of(auth.Alter)
	case auth.DescribeConfigs:
		return of(auth.All) | of(op) | of(auth.AlterConfigs)
	}
	return of(auth.All) | of(op)
}

// denying returns the operations that deny op if they are denied. There is no implication: who may
// not read may still describe.
func denying(op auth.Operation) mask { return of(auth.All) | of(op) }

// A rule has what the ACLs of one pattern and principal say about one host.
type rule struct {
	host            string
	network         netip.Prefix // of a host that may be written in other ways; else invalid
	allowed, denied mask
}

func newRule(host string) rule { return rule{host: host, network: networkOf(host)} }

// networkOf returns the addresses that a host stands for, if they cannot be told by comparing text.
// Java writes IPv6 addresses in another form than Go.
func networkOf(host string) netip.Prefix {
	if p, err := netip.ParsePrefix(host); err == nil {
		return p.Masked()
	}
	if a, err := netip.ParseAddr(host); err == nil && a.Is6() {
		return netip.PrefixFrom(a.WithZone(""), a.BitLen())
	}
	return netip.Prefix{}
}

// applies reports whether the rule is for clients at host.
func (r *rule) applies(host string) bool {
	if r.host == Any || r.host == host {
		return true
	}
	if !r.network.IsValid() {
		return false
	}
	a, err := netip.ParseAddr(host)
	return err == nil && r.network.Contains(a.Unmap().WithZone(""))
}
