package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
	"ottla/internal/policy"
	"ottla/internal/protocol"
)

func (a *app) policies() *cobra.Command {
	cmd := group("policy", "Topic policies, which bound replicas, partitions and settings: list, set, unset.", a.policyList(), a.policySet(), a.policyUnset())
	cmd.Aliases = append(cmd.Aliases, "policies")
	return cmd
}

var policyListing = listing[admin.Policy]{
	columns: []column[admin.Policy]{
		{title: "PREFIX", cell: func(p admin.Policy) string { return cmp.Or(p.Prefix, allTopics) }},
		{title: "PROPERTY", cell: func(p admin.Policy) string { return p.Property }},
		{title: "ALLOWED", cell: func(p admin.Policy) string { return p.Rule.ForPeople() }},
	},
	name:  func(p admin.Policy) string { return p.Property },
	empty: "no topic policies",
}

// allTopics stands for the empty prefix, in lists and in --prefix.
const allTopics = "*"

func policyPrefix(flag string) string {
	if flag == allTopics {
		return ""
	}
	return flag
}

func (a *app) policyList() *cobra.Command {
	var topic string
	return a.leaf(leaf{
		use: "list", short: "List the rules of topic policies that concern you, and the topics that violate them.", example: "ottla policy list\nottla policy list --topic shop.orders",
		args: cobra.NoArgs, result: []admin.Policy{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&topic, "topic", "", "only the rules that govern a topic of this name")
		},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, _ []string) error {
			rules, err := a.ask(client).Rules(ctx, protocol.DescribeRulesRequest{Topic: topic, Violations: true})
			if errors.Is(err, admin.ErrNoRules) {
				rules.Policies, err = admin.Policies(ctx, a.ask(client))
			}
			if err != nil {
				return err
			}
			if topic != "" {
				rules.Policies = rules.Policies.For(topic)
				rules.Violations = slices.DeleteFunc(rules.Violations, func(v protocol.PolicyViolation) bool { return v.Topic != topic && !strings.HasSuffix(v.Topic, "*") })
			}
			rows := admin.JoinViolations(rules.Policies, rules.Violations)
			defer a.noteViolations(rows)
			return policyListing.show(a, rows)
		}),
	})
}

// policyFlags returns the flags of the commands that change the policy for a prefix.
func (a *app) policyFlags(prefix *string) func(*pflag.FlagSet) {
	return func(f *pflag.FlagSet) {
		f.StringVar(prefix, "prefix", "", "the policy for the topics whose names begin with this; without it, or with '*', for all topics")
		f.BoolVar(&a.dryRun, "dry-run", false, "validate on the cluster, and change nothing")
	}
}

func (a *app) policySet() *cobra.Command {
	var prefix string
	return a.leaf(leaf{
		use:   "set PROPERTY=ALLOWED…",
		short: "Bound replicas, partitions, total.partitions or a topic setting: to MIN..MAX, MIN.., ..MAX, or values separated by commas.",
		example: "ottla policy set replicas=3.. unclean.leader.election.enable=false\n" +
			"ottla policy set --prefix shop. partitions=..50 total.partitions=..500 retention.ms=1h..30d",
		args: cobra.MinimumNArgs(1), result: []admin.Policy{}, flags: a.policyFlags(&prefix),
		run: func(ctx context.Context, args []string) error {
			rules, err := parseRules(policyPrefix(prefix), args)
			if err != nil {
				return err
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			if err := admin.AlterPolicies(ctx, a.ask(client), rules, nil, a.dryRun); err != nil {
				return err
			}
			rows := admin.JoinViolations(rules, a.violationsOf(ctx, a.ask(client), rules))
			defer a.noteViolations(rows)
			return a.printRules("set", rows)
		},
	})
}

// violationsOf returns the violations that the cluster has with new rules. Those are set or valid
// by then, so a failure is only noted.
func (a *app) violationsOf(ctx context.Context, c *admin.Cluster, set policy.Rules) []protocol.PolicyViolation {
	req := protocol.DescribeRulesRequest{Violations: true}
	for _, r := range set {
		req.Proposed = append(req.Proposed, protocol.PolicyRule{Key: r.Key(), Value: r.Allowed})
	}
	rules, err := c.Rules(ctx, req)
	if err != nil {
		a.note("existing topics were not checked: %v", err)
	}
	return rules.Violations
}

// maxViolationNotes is how many violations are printed for people.
const maxViolationNotes = 20

func (a *app) noteViolations(rules []admin.Policy) {
	n := 0
	for _, r := range rules {
		for _, v := range r.Violations {
			if n++; n <= maxViolationNotes {
				a.note("violated by %s: %s", v.Topic, v.Reason)
			}
		}
	}
	if n > maxViolationNotes {
		a.note("and %s; -o json lists them", humanize.Plural(n-maxViolationNotes, "more violation"))
	}
}

func parseRules(prefix string, args []string) (rules policy.Rules, err error) {
	for _, arg := range args {
		property, allowed, ok := strings.Cut(arg, "=")
		if !ok || strings.ContainsAny(property, "<>") {
			return nil, usagef("%s: write PROPERTY=ALLOWED, such as replicas=3.. or retention.ms=..7d", arg)
		}
		if slices.ContainsFunc(rules, func(r policy.Rule) bool { return r.Property == property }) {
			return nil, usagef("%s is given twice; write both bounds as MIN..MAX", property)
		}
		r, err := policy.Parse(prefix, property, allowed)
		if err != nil {
			return nil, usagef("%s", err)
		}
		rules = append(rules, r)
	}
	return rules, nil
}

func (a *app) policyUnset() *cobra.Command {
	var prefix string
	return a.leaf(leaf{
		use: "unset PROPERTY…", short: "Remove rules of a topic policy.", example: "ottla policy unset --prefix shop. retention.ms",
		args: cobra.MinimumNArgs(1), result: []admin.Policy{}, flags: a.policyFlags(&prefix),
		run: a.withClient(func(ctx context.Context, client *kgo.Client, args []string) error {
			rules, err := admin.Policies(ctx, a.ask(client))
			if err != nil {
				return err
			}
			prefix = policyPrefix(prefix)
			rules = slices.DeleteFunc(rules, func(r policy.Rule) bool { return r.Prefix != prefix || !slices.Contains(args, r.Property) })
			for _, property := range args {
				if !slices.ContainsFunc(rules, func(r policy.Rule) bool { return r.Property == property }) {
					return fmt.Errorf("the policy for %s has no rule on %s (see: ottla policy list)", policy.Scope(prefix), property)
				}
			}
			if err := admin.AlterPolicies(ctx, a.ask(client), nil, rules, a.dryRun); err != nil {
				return err
			}
			return a.printRules("removed", admin.JoinViolations(rules, nil))
		}),
	})
}

// printRules prints the rules that a command has set or removed.
func (a *app) printRules(verb string, rules []admin.Policy) error {
	if a.dryRun {
		a.note("dry run: nothing changed")
	}
	return lines(a, rules, func(r admin.Policy) (string, string) {
		return r.Property, fmt.Sprintf("%s %s=%s for %s", verb, r.Property, r.Rule.ForPeople(), policy.Scope(r.Prefix))
	})
}
