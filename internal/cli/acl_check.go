package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/base/quote"
)

// A Verdict says what a principal may do with a resource, by the ACLs alone.
type Verdict struct {
	Principal string   `json:"principal"`
	Host      string   `json:"host" doc:"the client address that was checked; empty for an address that no ACL names"`
	Type      string   `json:"resource_type"`
	Resource  string   `json:"resource"`
	Allowed   []string `json:"allowed" doc:"operations"`
	Denied    []string `json:"denied" doc:"operations that no ACL allows, or that one denies"`
}

// operationsOf has the operations that a resource can have. Source: AclEntry.supportedOperations.
var operationsOf = map[kmsg.ACLResourceType][]auth.Operation{
	kmsg.ACLResourceTypeTopic:           {auth.Read, auth.Write, auth.Create, auth.Describe, auth.Delete, auth.Alter, auth.DescribeConfigs, auth.AlterConfigs},
	kmsg.ACLResourceTypeGroup:           {auth.Read, auth.Describe, auth.Delete, auth.DescribeConfigs, auth.AlterConfigs},
	kmsg.ACLResourceTypeCluster:         {auth.Create, auth.ClusterAction, auth.DescribeConfigs, auth.AlterConfigs, auth.IdempotentWrite, auth.Alter, auth.Describe},
	kmsg.ACLResourceTypeTransactionalId: {auth.Describe, auth.Write, auth.TwoPhaseCommit},
	kmsg.ACLResourceTypeDelegationToken: {auth.Describe},
	kmsg.ACLResourceTypeUser:            {auth.CreateTokens, auth.DescribeTokens},
}

func (a *app) aclCheck() *cobra.Command {
	var t aclTarget
	var host string
	var operations, groups []string
	return a.leaf(leaf{
		use: "check PRINCIPAL", short: "Check a user's permissions on a topic, a group or the cluster; exit 10 if an --operation is denied.",
		example: "ottla acl check alice --topic orders\nottla acl check alice --topic orders --group billing --operation read   # check that alice can consume\nottla acl check User:bob --cluster --host 10.0.0.7",
		args:    cobra.ExactArgs(1), result: []Verdict{},
		flags: func(f *pflag.FlagSet) {
			t.flags(f, "")
			f.StringSliceVar(&operations, "operation", nil, "only these `operations`, such as read")
			f.StringArrayVar(&groups, "member-of", nil, "a `group` of the identity provider that the user is in; may be repeated")
			f.StringVar(&host, "host", "", "the client's IP `address`")
		},
		run: func(ctx context.Context, args []string) error {
			if err := admin.CheckPrincipal(admin.Principal(args[0])); err != nil {
				return usagef("%s", err)
			}
			if note := admin.NoteOnPrincipal(admin.Principal(args[0])); note != "" {
				a.note("%s", note)
			}
			var asked []auth.Operation
			for _, text := range operations {
				op, err := parseOperation(text)
				if err != nil {
					return err
				}
				asked = append(asked, auth.Operation(op))
			}
			resources := t.resources()
			if len(resources) == 0 {
				return usagef("acl check: specify a resource, as in: %s", quote.Command("ottla acl check", "--topic hello", args[0]))
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			all, err := a.ask(client).ACLs(ctx, admin.ACLFilter{})
			if err != nil {
				return err
			}
			set, denied := setOf(all), 0
			var verdicts []Verdict
			for _, r := range resources {
				v := judge(set, admin.Principal(args[0]), groups, host, r, asked)
				verdicts = append(verdicts, v)
				denied += len(v.Denied)
			}
			a.note("this check ignores super.users and allow.everyone.if.no.acl.found")
			err = blocks(a, verdicts, func(v Verdict) string { return v.Resource }, func(w io.Writer, v Verdict) { v.print(w) })
			if err == nil && len(asked) > 0 && denied > 0 {
				return &conditionError{fmt.Sprintf("%s is not authorized for all of these operations", admin.Principal(args[0]))}
			}
			return err
		},
	})
}

// setOf returns the ACLs in the form in which a broker decides by them.
func setOf(all []admin.ACL) *acl.Set {
	set := acl.Empty
	for _, l := range all {
		kind, _ := kmsg.ParseACLResourceType(l.Type)
		pattern, _ := kmsg.ParseACLResourcePatternType(l.Pattern)
		permission, _ := kmsg.ParseACLPermissionType(l.Permission)
		op, _ := admin.ParseOperation(l.Operation)
		who, _ := acl.ParsePrincipal(l.Principal)
		set = set.With(acl.ACL{Resource: auth.ResourceType(kind), Pattern: acl.PatternType(pattern), Name: l.Resource, Principal: who, Host: l.Host,
			Operation: auth.Operation(op), Permission: acl.Permission(permission)})
	}
	return set
}

// judge returns what a principal may do with r: any of the operations that were asked for, or of
// all that there are.
func judge(set *acl.Set, who string, groups []string, host string, r aclResource, asked []auth.Operation) Verdict {
	v := Verdict{Principal: who, Host: host, Type: r.kind.String(), Resource: r.name, Allowed: []string{}, Denied: []string{}}
	p, _ := acl.ParsePrincipal(who)
	if len(asked) == 0 {
		asked = operationsOf[r.kind]
	}
	for _, op := range asked {
		name := admin.OperationName(kmsg.ACLOperation(op))
		q := acl.Request{Principal: p, Groups: groups, Host: host, Operation: op, Resource: auth.ResourceType(r.kind), Name: r.name}
		if set.Decide(&q) == acl.Allow {
			v.Allowed = append(v.Allowed, name)
		} else {
			v.Denied = append(v.Denied, name)
		}
	}
	return v
}

func (v Verdict) print(w io.Writer) {
	fmt.Fprintf(w, "%s on %s %s\n", v.Principal, strings.ToLower(v.Type), v.Resource)
	for _, l := range []struct {
		word       string
		operations []string
	}{{"allowed", v.Allowed}, {"denied", v.Denied}} {
		if len(l.operations) > 0 {
			fmt.Fprintf(w, "  %-7s  %s\n", l.word, strings.Join(l.operations, ", "))
		}
	}
}
