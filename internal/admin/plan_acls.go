package admin

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/base/humanize"
)

// aclBatch is half of the 10,000 records that a controller writes for one request.
const aclBatch = 5000

// CreateACLs plans to create ACLs. It refuses one that can match nothing.
func (p *Planner) CreateACLs(acls []ACL) (*Plan[[]ACL], error) {
	plan := &Plan[[]ACL]{Result: acls, Preview: Preview{Action: "create " + humanize.Plural(len(acls), "ACL")}}
	for _, l := range acls {
		if err := l.checkNew(&plan.Preview); err != nil {
			return nil, err
		}
	}
	existing, err := p.acls()
	if err != nil {
		return nil, err
	}
	denials := slices.DeleteFunc(slices.Concat(existing, acls), func(l ACL) bool { return l.Permission != "DENY" })
	readsGroup := map[string]bool{}
	for _, l := range slices.Concat(existing, acls) {
		readsGroup[l.Principal] = readsGroup[l.Principal] || l.Type == "GROUP" && l.Permission == "ALLOW"
	}
	var effective []ACL
	for _, l := range acls {
		name, isUser := strings.CutPrefix(l.Principal, userPrefix)
		_, exists := slices.BinarySearchFunc(existing, l, ACL.Compare)
		denial := slices.IndexFunc(denials, func(d ACL) bool { return l.Permission == "ALLOW" && d.covers(l) })
		switch {
		case isUser && p.isSuperUser(name):
			plan.Notef("an ACL has no effect on %s, who is a super user", name)
			continue
		case denial >= 0:
			plan.Notef("the ACL %q has no effect, because %q overrides it", l, denials[denial])
			continue
		case exists:
			plan.Notef("the ACL %q exists already", l)
		case l.Permission == "DENY":
			plan.Notef("a denial applies at once, also to open connections")
		case l.Type == "TOPIC" && l.Operation == "READ" && !readsGroup[l.Principal] && !readsGroup[userPrefix+acl.Any]:
			plan.Notef("consumers in a group also need Read on that group")
		}
		effective = append(effective, l)
	}
	says := saying(effective)
	for _, text := range says {
		plan.Effects = append(plan.Effects, "from then on "+text)
	}
	if plan.Done = "now " + humanize.Series(says); len(says) == 0 {
		what := humanize.Plural(len(acls), "ACL") + " without effect"
		plan.Effects, plan.Done = []string{"stores " + what}, "stored "+what
	}
	plan.Command = aclCommands(acls, false)
	plan.RestOn("other ACLs have changed", plan.Notes)
	plan.Apply = func(ctx context.Context) (all []ACL, err error) {
		for batch := range slices.Chunk(acls, aclBatch) {
			created, err := p.c.CreateACLs(ctx, batch)
			if all = append(all, created...); err != nil {
				return all, err
			}
		}
		return all, nil
	}
	return plan, nil
}

// checkNew refuses an ACL that cannot match, and notes one that probably does not.
func (l ACL) checkNew(plan *Preview) error {
	if err := cmp.Or(CheckPrincipal(l.Principal), l.Check()); err != nil {
		return invalid("%s", err)
	}
	if _, err := netip.ParsePrefix(l.Host); err != nil && strings.Contains(l.Host, "/") {
		return Failed("create ACL "+l.String(), kerr.InvalidRequest, "Invalid CIDR notation", "write a range such as 10.0.0.0/8")
	}
	if note := NoteOnPrincipal(l.Principal); note != "" {
		plan.Notef("%s", note)
	}
	prefix, _, hasStar := strings.Cut(l.Resource, acl.Any)
	kind := strings.ToLower(strings.ReplaceAll(l.Type, "_", " "))
	switch {
	case !hasStar, l.Resource == acl.Any && !l.isPrefixed():
	case prefix == "":
		return invalid("an ACL on %q matches no %s, because * is no wildcard there; for all of them, write the name * with the pattern type literal", l.Where(), kind)
	case l.Type == "TOPIC":
		return invalid("an ACL on %q matches no topic, because * is no wildcard there; write the name %s with the pattern type prefixed", l.Where(), prefix)
	default: // other names may have any character
		plan.Notef("the * in %s is no wildcard; for each %s that begins with %s, write that with the pattern type prefixed", l.Resource, kind, prefix)
	}
	return nil
}

// NoteOnPrincipal says why a principal probably matches no client, or returns "".
func NoteOnPrincipal(principal string) string {
	switch p, _ := acl.ParsePrincipal(principal); {
	case p.Type != auth.UserType && p.Type != auth.GroupType:
		return `principal "` + principal + `" matches no client: in ottla, all principals have the type User or Group; a user of that name is "` + userPrefix + principal + `"`
	case p.Name != acl.Any && strings.Contains(p.Name, acl.Any):
		return `principal "` + principal + `" matches only that very name: * is a wildcard only if it stands alone`
	}
	return ""
}

// covers reports whether l applies wherever m does.
func (l ACL) covers(m ACL) bool {
	resource := l.Resource == acl.Any || l.Resource == m.Resource && !m.isPrefixed()
	if l.isPrefixed() {
		resource = strings.HasPrefix(m.Resource, l.Resource)
	}
	return resource && l.Type == m.Type && (l.Principal == m.Principal || l.Principal == userPrefix+acl.Any) &&
		(l.Operation == m.Operation || l.Operation == "ALL") && (l.Host == m.Host || l.Host == acl.Any)
}

func saying(acls []ACL) (says []string) {
	for _, r := range ACLRules(acls) {
		says = append(says, r.says())
	}
	return says
}

func aclCommands(acls []ACL, deletes bool) string {
	var commands []string
	for _, r := range ACLRules(acls) {
		commands = append(commands, r.command(deletes))
	}
	return strings.Join(commands, " && ")
}

// DeleteACLs plans to delete exactly these ACLs, as far as they exist.
func (p *Planner) DeleteACLs(wanted []ACL) (*Plan[[]ACL], error) {
	existing, err := p.acls()
	if err != nil {
		return nil, err
	}
	plan := &Plan[[]ACL]{Preview: Preview{Command: aclCommands(wanted, true), Done: "deleted no ACL"}}
	for _, l := range wanted {
		if err := l.Check(); err != nil {
			return nil, invalid("%s", err)
		}
		if _, exists := slices.BinarySearchFunc(existing, l, ACL.Compare); exists {
			plan.Result = append(plan.Result, l)
		}
	}
	acls := plan.Result
	plan.RestOn("the ACLs have changed", acls)
	plan.Apply = func(ctx context.Context) ([]ACL, error) {
		for batch := range slices.Chunk(acls, aclBatch) {
			if err := p.c.DeleteACLs(ctx, batch); err != nil {
				return nil, err
			}
		}
		return acls, nil
	}
	if len(acls) == 0 {
		plan.Effects, plan.Notes = []string{"deletes nothing"}, []string{"no ACL matches"}
		return plan, nil
	}
	if !p.Force {
		own, err := p.own()
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(acls, own.HasACL); i >= 0 {
			return nil, refuseOwn(`the ACL "`+acls[i].String()+`"`, own.Why(acls[i].Principal))
		}
	}
	says := saying(acls)
	for _, text := range says {
		plan.Effects = append(plan.Effects, "deletes the ACLs by which "+text)
	}
	plan.Action, plan.Done = "delete "+humanize.Plural(len(acls), "ACL"), "deleted the ACLs by which "+humanize.Series(says)
	if slices.ContainsFunc(acls, func(l ACL) bool { return l.Permission != "DENY" }) {
		plan.Warnings = append(plan.Warnings, "clients lose that access at once, also on open connections")
	}
	if slices.ContainsFunc(acls, func(l ACL) bool { return l.Permission == "DENY" }) {
		plan.Warnings = append(plan.Warnings, "deleting an ACL that denies may grant access")
	}
	return plan, nil
}
