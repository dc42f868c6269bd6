package declare

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.yaml.in/yaml/v3"

	"ottla/internal/admin"
	"ottla/internal/auth"
	"ottla/internal/auth/acl"
)

// acls is the section of ACLs. Several files may declare the same one.
type acls map[admin.ACL]bool

// resourceTypes are Kafka's names in lower case.
var resourceTypes = []string{"topic", "group", "cluster", "transactional_id", "delegation_token", "user"}

func (s acls) read(v value) {
	for _, entry := range v.list() {
		m := entry.fields("principal", "permission", "operations", "resourceType", "resource", "patternType", "host")
		l := admin.ACL{
			Permission: m.get("permission").oneOf("allow", "allow", "deny"), Type: m.get("resourceType").oneOf("", resourceTypes...),
			Pattern: m.get("patternType").oneOf("literal", "literal", "prefixed"), Host: m.get("host").textOr(acl.Any),
		}
		if name := m.get("principal").required(); name != "" {
			l.Principal = admin.Principal(name)
			if err := admin.CheckPrincipal(l.Principal); err != nil {
				m.get("principal").fail("%s", err)
			}
		}
		s.add(entry, l, m.get("resource"), m.get("operations").list())
	}
}

// add declares an ACL for each operation. l has the other fields but the resource, in lower case.
func (s acls) add(at value, l admin.ACL, resource value, operations []value) {
	if l.Type == "cluster" {
		l.Resource = resource.oneOf(auth.ClusterName, auth.ClusterName)
	} else {
		l.Resource = resource.required()
	}
	if len(operations) == 0 {
		at.fail("an ACL needs operations, such as [read, describe]")
	}
	l.Permission, l.Type, l.Pattern = strings.ToUpper(l.Permission), strings.ToUpper(l.Type), strings.ToUpper(l.Pattern)
	for _, v := range operations {
		if op, ok := admin.ParseOperation(v.oneOf("", admin.Operations...)); ok {
			l.Operation = admin.OperationName(op)
			s[l] = true
		}
	}
}

func (s acls) plan(ctx context.Context, p *planner) error {
	if len(s) == 0 {
		return nil
	}
	existing, mirrorOf, err := p.admin.ACLsAndMirrors(ctx, admin.ACLFilter{})
	if err != nil {
		return err
	}
	ofNodes, err := p.admin.Own(ctx)
	if err != nil {
		return err
	}
	self := auth.UserType + ":" + p.opts.User
	missing := maps.Clone(s)
	var undeclared []admin.ACL
	spared, own := 0, 0
	for _, l := range existing {
		if delete(missing, l); mirrorOf[l] != "" {
			continue
		}
		switch own++; {
		case s[l], p.files.strimzi.isPaused(strings.TrimPrefix(l.Principal, auth.UserType+":")):
		case l.Principal == self:
			spared++
		case ofNodes.HasACL(l):
			if p.opts.Prune {
				p.notef("the undeclared ACL %q stays, because %s", l, ofNodes.Why(l.Principal))
			}
		default:
			undeclared = append(undeclared, l)
		}
	}
	if spared > 0 && p.opts.Prune {
		p.notef("the undeclared ACLs of %s stay, because this command runs as that user", self)
	}
	// They are one step: the first ACL on a resource may lock the caller out of creating more.
	if create := slices.SortedFunc(maps.Keys(missing), admin.ACL.Compare); len(create) > 0 {
		p.add(Step{Action: Create, Resource: "ACLs", Details: aclLines(create),
			plan: planned(func(context.Context) (*admin.Plan[[]admin.ACL], error) { return p.changes.CreateACLs(create) })})
	}
	if len(undeclared) > 0 {
		p.add(Step{Action: Delete, Resource: "ACLs", Details: aclLines(undeclared), deletions: len(undeclared),
			plan: planned(func(context.Context) (*admin.Plan[[]admin.ACL], error) { return p.changes.DeleteACLs(undeclared) })})
	}
	p.weigh("ACLs", len(undeclared), own)
	return nil
}

func aclLines(all []admin.ACL) (lines []string) {
	for _, l := range all {
		lines = append(lines, l.String())
	}
	return lines
}

// export has one entry for the ACLs that differ only in their operation.
func (acls) export(ctx context.Context, c *Cluster) (*yaml.Node, error) {
	existing, mirrorOf, err := c.admin.ACLsAndMirrors(ctx, admin.ACLFilter{})
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return nil, err
	}
	copies, err := c.mirrored(ctx)
	if err != nil {
		return nil, err
	}
	existing = slices.DeleteFunc(existing, func(l admin.ACL) bool { return copies.copiesACLs(mirrorOf[l]) })
	slices.SortStableFunc(existing, func(a, b admin.ACL) int { return strings.Compare(a.Principal, b.Principal) })
	all, operations := newList(), map[admin.ACL]*yaml.Node{}
	for _, l := range existing {
		operation := stringNode(strings.ToLower(l.Operation))
		if l.Operation = ""; operations[l] == nil {
			operations[l] = &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
			all.Content = append(all.Content, aclNode(l, operations[l]))
		}
		operations[l].Content = append(operations[l].Content, operation)
	}
	return all, nil
}

// aclNode leaves out the fields that have their default.
func aclNode(l admin.ACL, operations *yaml.Node) *yaml.Node {
	node := newMapping()
	optional := func(key, text, otherwise string) {
		if text != otherwise {
			put(node, key, stringNode(text))
		}
	}
	put(node, "principal", stringNode(l.Principal))
	optional("permission", strings.ToLower(l.Permission), "allow")
	put(node, "operations", operations)
	put(node, "resourceType", stringNode(strings.ToLower(l.Type)))
	put(node, "resource", stringNode(l.Resource))
	optional("patternType", strings.ToLower(l.Pattern), "literal")
	optional("host", l.Host, acl.Any)
	return node
}
