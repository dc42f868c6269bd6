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
	"ottla/internal/auth/acl"
)

// newACLs has the flags of `acl create`.
type newACLs struct {
	aclTarget
	allow, deny, allowHosts, denyHosts, operations []string
	producer, consumer, idempotent                 bool
}

func (a *app) aclCreate() *cobra.Command {
	var n newACLs
	return a.leaf(leaf{
		use: "create", short: "Create ACLs that allow or deny operations on resources.",
		example: "ottla acl create --allow-principal alice --producer --topic orders\n" +
			"ottla acl create --allow-principal alice --consumer --topic orders --group billing\n" +
			"ottla acl create --allow-principal bob --operation read,describe --topic logs. --resource-pattern-type prefixed\n" +
			"ottla acl create --deny-principal '*' --deny-host 10.0.0.0/8 --operation all --cluster",
		result: []admin.ACL{},
		flags: func(f *pflag.FlagSet) {
			n.flags(f, "literal prefixed")
			f.StringArrayVar(&n.allow, "allow-principal", nil, "`principal` to allow, such as alice or User:alice; * means all users")
			f.StringArrayVar(&n.deny, "deny-principal", nil, "`principal` to deny; a deny ACL overrides any allow ACL")
			f.StringSliceVar(&n.allowHosts, "allow-host", []string{acl.Any}, "IP `address` or CIDR range from which --allow-principal is allowed")
			f.StringSliceVar(&n.denyHosts, "deny-host", []string{acl.Any}, "IP `address` or CIDR range from which --deny-principal is denied")
			f.StringSliceVar(&n.operations, "operation", nil, "`operations`, such as read,write, or all")
			f.BoolVar(&n.producer, "producer", false, "the ACLs that a producer needs for --topic and --transactional-id")
			f.BoolVar(&n.consumer, "consumer", false, "the ACLs that a consumer needs for --topic and --group")
			f.BoolVar(&n.idempotent, "idempotent", false, "with --producer, add the IdempotentWrite permission that clusters before Kafka 2.8 require")
			a.changes(f)
		},
		run: func(ctx context.Context, _ []string) error {
			wanted, err := n.acls()
			if err != nil {
				return err
			}
			return planned[[]admin.ACL]{
				plan: func(p *admin.Planner, _ *kgo.Client) (*admin.Plan[[]admin.ACL], error) { return p.CreateACLs(wanted) },
				show: a.showACLs("", "would "),
			}.run(ctx, a)
		},
	})
}

// showACLs returns a function that prints ACLs, each after the words for what was or would be done.
func (a *app) showACLs(did, would string) func([]admin.ACL) error {
	return func(acls []admin.ACL) error {
		return lines(a, acls, func(l admin.ACL) (string, string) { return l.String(), a.tense(did, would) + l.String() })
	}
}

// acls returns an ACL for each combination that the flags ask for.
func (n *newACLs) acls() ([]admin.ACL, error) {
	pattern, err := n.patternType("literal", "prefixed")
	if err != nil {
		return nil, err
	}
	grants, err := n.grants()
	switch {
	case err != nil:
		return nil, err
	case len(n.allow)+len(n.deny) == 0:
		return nil, usagef("acl create: specify a principal with --allow-principal or --deny-principal")
	case len(n.deny) == 0 && !slices.Equal(n.denyHosts, []string{acl.Any}):
		return nil, usagef("acl create: --deny-host requires --deny-principal")
	case len(n.allow) == 0 && !slices.Equal(n.allowHosts, []string{acl.Any}):
		return nil, usagef("acl create: --allow-host requires --allow-principal")
	case len(grants) == 0:
		return nil, usagef("acl create: specify the operations with --operation, --producer or --consumer")
	}
	var out []admin.ACL
	for _, side := range []struct {
		permission        kmsg.ACLPermissionType
		principals, hosts []string
	}{{kmsg.ACLPermissionTypeAllow, n.allow, n.allowHosts}, {kmsg.ACLPermissionTypeDeny, n.deny, n.denyHosts}} {
		for _, who := range side.principals {
			for _, host := range side.hosts {
				for _, g := range grants {
					l := admin.ACL{Permission: side.permission.String(), Principal: admin.Principal(who), Operation: admin.OperationName(g.op),
						Type: g.kind.String(), Resource: g.name, Pattern: pattern.String(), Host: host}
					if g.kind == kmsg.ACLResourceTypeCluster {
						l.Pattern = kmsg.ACLResourcePatternTypeLiteral.String()
					}
					out = append(out, l)
				}
			}
		}
	}
	return out, nil
}

// A grant is an operation on a resource.
type grant struct {
	aclResource
	op kmsg.ACLOperation
}

// grants returns what the flags ask for. Source: Kafka's AclCommand.
func (n *newACLs) grants() (out []grant, err error) {
	resources := n.resources()
	if len(resources) == 0 {
		return nil, usagef("acl create: specify a resource with --topic, --group, --cluster, --transactional-id, --delegation-token or --user-principal")
	}
	switch {
	case (n.producer || n.consumer) && len(n.operations) > 0:
		return nil, usagef("acl create: --operation cannot be combined with --producer or --consumer")
	case (n.producer || n.consumer) && len(n.topics) == 0:
		return nil, usagef("acl create: specify the topics with --topic")
	case n.consumer && len(n.groups) == 0:
		return nil, usagef("acl create: --consumer requires --group")
	case n.idempotent && !n.producer:
		return nil, usagef("acl create: --idempotent requires --producer")
	}
	for _, text := range n.operations {
		op, err := parseOperation(text)
		if err != nil {
			return nil, err
		}
		for _, r := range resources {
			out = append(out, grant{r, op})
		}
	}
	add := func(r aclResource, ops ...kmsg.ACLOperation) {
		for _, op := range ops {
			out = append(out, grant{r, op})
		}
	}
	for _, r := range resources {
		switch {
		case n.producer && r.kind == kmsg.ACLResourceTypeTopic:
			add(r, kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe, kmsg.ACLOperationCreate)
		case n.producer && r.kind == kmsg.ACLResourceTypeTransactionalId:
			add(r, kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe)
		}
		switch {
		case n.consumer && r.kind == kmsg.ACLResourceTypeTopic:
			add(r, kmsg.ACLOperationRead)
			if !n.producer {
				add(r, kmsg.ACLOperationDescribe)
			}
		case n.consumer && r.kind == kmsg.ACLResourceTypeGroup:
			add(r, kmsg.ACLOperationRead)
		}
	}
	if n.idempotent {
		add(aclResource{kmsg.ACLResourceTypeCluster, auth.ClusterName}, kmsg.ACLOperationIdempotentWrite)
	}
	return out, nil
}

func (a *app) aclDelete() *cobra.Command {
	var t aclTarget
	var who, permission, host string
	var force bool
	var operations []string
	return a.leaf(leaf{
		use: "delete", short: "Delete the ACLs of a principal or a resource.",
		example: "ottla acl delete --principal alice\nottla acl delete --topic orders --operation write --dry-run\nottla acl delete --topic logs. --resource-pattern-type prefixed --yes",
		result:  []admin.ACL{},
		flags: func(f *pflag.FlagSet) {
			t.flags(f, "any literal prefixed match")
			f.StringVar(&who, "principal", "", "only ACLs of this `principal`, such as alice or User:alice")
			f.StringSliceVar(&operations, "operation", nil, "only ACLs for these `operations`")
			f.StringVar(&permission, "permission", "any", "only ACLs with this permission: any, allow, deny")
			f.StringVar(&host, "host", "", "only ACLs for exactly this `host`, which may be *")
			forceFlag(f, &force, "ACLs")
			a.changes(f)
		},
		run: func(ctx context.Context, _ []string) error {
			pattern, err := t.patternType("any", "literal", "prefixed", "match")
			if err != nil {
				return err
			}
			if err := oneOf("--permission", strings.ToLower(permission), []string{"any", "allow", "deny"}); err != nil {
				return err
			}
			if who == "" && len(t.resources()) == 0 {
				return usagef("acl delete: specify a principal or a resource with --principal, --topic, --group, --cluster, …")
			}
			if slices.ContainsFunc(t.resources(), func(r aclResource) bool { return r.name == "" }) { // it would match all
				return usagef("acl delete: a name is empty; check for an extra comma")
			}
			wanted := map[string]bool{}
			for _, text := range operations {
				op, err := parseOperation(text)
				if err != nil {
					return err
				}
				wanted[admin.OperationName(op)] = true
			}
			spared := func(l admin.ACL) bool {
				return len(wanted) > 0 && !wanted[l.Operation] || host != "" && l.Host != host || !among([]string{"any", l.Permission}, permission)
			}
			return planned[[]admin.ACL]{
				plan: func(p *admin.Planner, client *kgo.Client) (*admin.Plan[[]admin.ACL], error) {
					found, err := a.findACLs(ctx, client, &t, pattern, who)
					if err != nil {
						return nil, err
					}
					p.Force = force
					return p.DeleteACLs(slices.DeleteFunc(found, spared))
				},
				show: a.showACLs("deleted ", "would delete "),
			}.run(ctx, a)
		},
	})
}
