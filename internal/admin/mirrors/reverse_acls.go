package mirrors

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/protocol"
	"ottla/internal/protocol/mirrorscope"
)

// A mirror deletes only its own ACLs, and the old source has the originals. So a reversal deletes
// those that were revoked here since the switch, and has the reversed mirror adopt the others.

// planACLs adds to a plan what becomes of the old source's ACLs. spec is the reversed mirror's.
func (r *reversing) planACLs(ctx context.Context, plan *Reversal, spec *protocol.MirrorSpec) error {
	ctx, cancel := context.WithTimeout(ctx, r.own.sourceTimeout())
	defer cancel()
	own, err := admin.New(r.own.client, r.own.timeout).ACLs(ctx, admin.ACLFilter{})
	if err != nil {
		return err
	}
	old := admin.New(r.old.client, r.old.timeout)
	originals, mirrorOf, err := old.ACLsAndMirrors(ctx, admin.ACLFilter{})
	if err != nil {
		return fmt.Errorf("%s: %w", oldSource, err)
	}
	adopt := &protocol.AlterMirrorRequest{Op: protocol.AdoptMirrorACLs, Spec: protocol.MirrorSpec{Name: spec.Name}}
	var topics []string
	selects := mirrorscope.Topics(spec)
	for name := range r.ownTopics {
		if r.oldTopics[name] != nil || selects(name) {
			topics, adopt.Truncate = append(topics, name), append(adopt.Truncate, protocol.MirrorOffsets{Topic: name})
		}
	}
	for _, l := range adoptable(originals, mirrorscope.NewACLs(spec, topics)) {
		if _, kept := slices.BinarySearchFunc(own, l, admin.ACL.Compare); !kept && mirrorOf[l] == "" {
			plan.DeletedACLs = append(plan.DeletedACLs, l)
		}
	}
	plan.adopt = adopt
	return nil
}

// adoptable returns those of a cluster's ACLs that are in a scope, and not its nodes'. A word that
// does not parse counts as UNKNOWN.
func adoptable(all []admin.ACL, scope mirrorscope.ACLs) []admin.ACL {
	nodes := map[string]bool{}
	for _, l := range all {
		operation, _ := admin.ParseOperation(l.Operation)
		if permission, _ := kmsg.ParseACLPermissionType(l.Permission); mirrorscope.NamesNode(l.Principal, operation, permission) {
			nodes[l.Principal] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(l admin.ACL) bool {
		resource, _ := kmsg.ParseACLResourceType(l.Type)
		pattern, _ := kmsg.ParseACLResourcePatternType(l.Pattern)
		return nodes[l.Principal] || !scope.Covers(resource, pattern, l.Resource)
	})
}

// reverseACLs carries out a plan's part about ACLs at the old source. It may be repeated.
func (c *Client) reverseACLs(ctx context.Context, plan Reversal) error {
	if len(plan.DeletedACLs) > 0 {
		deleting, cancel := context.WithTimeout(ctx, c.timeout)
		defer cancel()
		if err := admin.New(c.client, c.timeout).DeleteACLs(deleting, plan.DeletedACLs); err != nil {
			return err
		}
	}
	if plan.adopt == nil {
		return nil
	}
	return c.alter(ctx, plan.adopt)
}
