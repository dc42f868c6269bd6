package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/auth"
)

func (a *app) acls() *cobra.Command {
	return plural(group("acl", "Authorization: list, create, delete and check ACLs.",
		a.aclList(), a.aclCreate(), a.aclDelete(), a.aclCheck()))
}

var aclListing = listing[admin.ACL]{
	columns: []column[admin.ACL]{
		{title: "RESOURCE", cell: func(l admin.ACL) string { return strings.ToLower(l.Type) + " " + l.Resource }},
		{title: "PATTERN", cell: func(l admin.ACL) string { return l.Pattern }},
		{title: "PRINCIPAL", cell: func(l admin.ACL) string { return l.Principal }},
		{title: "PERMISSION", cell: func(l admin.ACL) string { return l.Permission }},
		{title: "OPERATION", cell: func(l admin.ACL) string { return l.Operation }},
		{title: "HOST", cell: func(l admin.ACL) string { return l.Host }},
	},
	name:  admin.ACL.String,
	empty: "no ACLs",
}

// An aclTarget has the flags that name resources, as kafka-acls.sh has them.
type aclTarget struct {
	topics, groups, txns, tokens, users []string
	cluster                             bool
	pattern                             string
}

func (t *aclTarget) flags(f *pflag.FlagSet, patterns string) {
	f.StringSliceVar(&t.topics, "topic", nil, "topic `name`; * means all topics")
	f.StringSliceVar(&t.groups, "group", nil, "group `name`; * means all groups")
	f.StringSliceVar(&t.txns, "transactional-id", nil, "transactional `id`; * means all")
	f.StringSliceVar(&t.tokens, "delegation-token", nil, "delegation token `id`; * means all")
	f.StringSliceVar(&t.users, "user-principal", nil, "`user` on whose behalf others may create delegation tokens; * means all users")
	f.BoolVar(&t.cluster, "cluster", false, "the cluster resource")
	if patterns != "" {
		f.StringVar(&t.pattern, "resource-pattern-type", strings.ToLower(strings.Fields(patterns)[0]), "resource pattern type: "+strings.ReplaceAll(patterns, " ", ", "))
	}
}

// An aclResource is what an ACL is about.
type aclResource struct {
	kind kmsg.ACLResourceType
	name string
}

func (t *aclTarget) resources() (out []aclResource) {
	add := func(kind kmsg.ACLResourceType, names []string) {
		for _, name := range names {
			out = append(out, aclResource{kind, name})
		}
	}
	add(kmsg.ACLResourceTypeTopic, t.topics)
	add(kmsg.ACLResourceTypeGroup, t.groups)
	add(kmsg.ACLResourceTypeTransactionalId, t.txns)
	add(kmsg.ACLResourceTypeDelegationToken, t.tokens)
	add(kmsg.ACLResourceTypeUser, t.users)
	if t.cluster {
		add(kmsg.ACLResourceTypeCluster, []string{auth.ClusterName})
	}
	return out
}

func (t *aclTarget) patternType(allowed ...string) (kmsg.ACLResourcePatternType, error) {
	if err := oneOf("--resource-pattern-type", strings.ToLower(t.pattern), allowed); err != nil {
		return 0, err
	}
	return kmsg.ParseACLResourcePatternType(t.pattern)
}

// parseOperation reads an operation in any of the forms that Kafka's tools take, such as
// DescribeConfigs.
func parseOperation(text string) (kmsg.ACLOperation, error) {
	op, ok := admin.ParseOperation(text)
	if !ok {
		return 0, oneOf("--operation", text, admin.Operations)
	}
	return op, nil
}

func (a *app) aclList() *cobra.Command {
	var t aclTarget
	var who string
	return a.leaf(leaf{
		use: "list", short: "List ACLs, optionally filtered by principal or resource.",
		example: "ottla acl list\nottla acl list --principal alice\nottla acl list --topic orders --resource-pattern-type match   # all ACLs that apply to the topic",
		result:  []admin.ACL{},
		flags: func(f *pflag.FlagSet) {
			t.flags(f, "any literal prefixed match")
			f.StringVar(&who, "principal", "", "only ACLs of this `principal`, such as alice or User:alice")
		},
		run: func(ctx context.Context, _ []string) error {
			pattern, err := t.patternType("any", "literal", "prefixed", "match")
			if err != nil {
				return err
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			found, err := a.findACLs(ctx, client, &t, pattern, who)
			if err != nil {
				return err
			}
			return aclListing.show(a, found)
		},
	})
}

// findACLs returns the ACLs of the resources that the flags name, or all, sorted.
func (a *app) findACLs(ctx context.Context, client *kgo.Client, t *aclTarget, pattern kmsg.ACLResourcePatternType, who string) ([]admin.ACL, error) {
	resources := t.resources()
	if len(resources) == 0 {
		resources = []aclResource{{}}
	}
	var out []admin.ACL
	for _, r := range resources {
		found, err := a.ask(client).ACLs(ctx, admin.ACLFilter{Type: r.kind, Resource: r.name, Pattern: pattern, Principal: who})
		if err != nil {
			return nil, err
		}
		out = append(out, found...)
	}
	slices.SortFunc(out, admin.ACL.Compare)
	return slices.Compact(out), nil
}
