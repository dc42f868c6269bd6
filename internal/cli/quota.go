package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/protocol"
)

func (a *app) quotas() *cobra.Command {
	return plural(group("quota", "Client quotas (rate limits) for users, client ids and IP addresses: list, set, unset.", a.quotaList(), a.quotaSet(), a.quotaUnset()))
}

var quotaListing = listing[admin.Quota]{
	columns: []column[admin.Quota]{
		{title: "USER", cell: func(q admin.Quota) string { return orDash(q.User) }},
		{title: "CLIENT ID", cell: func(q admin.Quota) string { return orDash(q.ClientID) }},
		{title: "ADDRESS", cell: func(q admin.Quota) string { return orDash(q.Address) }},
		{title: "LIMIT", cell: func(q admin.Quota) string { return q.Key }},
		{title: "VALUE", right: true, cell: admin.Quota.Limit},
	},
	name:  func(q admin.Quota) string { return cmp.Or(q.User, q.ClientID, q.Address) },
	empty: "no quotas",
}

func (a *app) quotaList() *cobra.Command {
	return a.leaf(leaf{
		use: "list", short: "List all quotas, or your own if you may not describe the cluster's settings.", example: "ottla quota list", args: cobra.NoArgs, result: []admin.Quota{},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, _ []string) error {
			rules, err := a.ask(client).Rules(ctx, protocol.DescribeRulesRequest{})
			rows := admin.SortQuotas(rules.Quotas)
			if errors.Is(err, admin.ErrNoRules) {
				rows, err = a.ask(client).Quotas(ctx)
			}
			if err != nil {
				return err
			}
			return quotaListing.show(a, rows)
		}),
	})
}

// quotaFlags say for whom a quota is.
func quotaFlags(f *pflag.FlagSet, whose *admin.Quota) {
	f.StringVar(&whose.User, "user", "", "the quota's user; '*' sets the default for all users")
	f.StringVar(&whose.ClientID, "client-id", "", "the quota's client id; '*' sets the default for all client ids")
	f.StringVar(&whose.Address, "ip", "", "the quota's IP address; '*' sets the default for all addresses")
}

func (a *app) quotaSet() *cobra.Command {
	var whose admin.Quota
	return a.leaf(leaf{
		use: "set KEY=VALUE…", short: "Set client quotas: producer_byte_rate, consumer_byte_rate, request_percentage, controller_mutation_rate; for an IP address, connection_creation_rate.",
		example: "ottla quota set --user alice producer_byte_rate=10MiB\nottla quota set --client-id '*' consumer_byte_rate=50MB\nottla quota set --ip 10.0.0.7 connection_creation_rate=5",
		args:    cobra.MinimumNArgs(1), result: []admin.Quota{},
		flags: func(f *pflag.FlagSet) {
			quotaFlags(f, &whose)
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			var ops []kadm.AlterClientQuotaOp
			for _, pair := range args {
				key, text, ok := strings.Cut(pair, "=")
				if !ok {
					return usagef("%s: write KEY=NUMBER, such as producer_byte_rate=10MiB", pair)
				}
				value, err := admin.ParseLimit(key, text)
				if err != nil {
					return err
				}
				if strings.HasSuffix(key, "_byte_rate") && strings.ContainsAny(text[len(text)-1:], "kKMG") {
					a.note("%[1]s is a power of 1000 in a quota, and of 1024 in a setting; %[1]sB means the same in both", text)
				}
				ops = append(ops, kadm.AlterClientQuotaOp{Key: key, Value: value})
			}
			return a.alterQuota(ctx, whose, ops)
		},
	})
}

func (a *app) quotaUnset() *cobra.Command {
	var whose admin.Quota
	return a.leaf(leaf{
		use: "unset KEY…", short: "Remove client quotas.", example: "ottla quota unset --user alice producer_byte_rate",
		args: cobra.MinimumNArgs(1), result: []admin.Quota{},
		flags: func(f *pflag.FlagSet) {
			quotaFlags(f, &whose)
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			var ops []kadm.AlterClientQuotaOp
			for _, key := range args {
				ops = append(ops, kadm.AlterClientQuotaOp{Key: key, Remove: true})
			}
			return a.alterQuota(ctx, whose, ops)
		},
	})
}

// alterQuota sets and ends limits, and prints them.
func (a *app) alterQuota(ctx context.Context, whose admin.Quota, ops []kadm.AlterClientQuotaOp) error {
	if whose == (admin.Quota{}) {
		return usagef("specify the quota's entity: --user, --client-id, both, or --ip")
	}
	return planned[[]admin.Quota]{
		plan: func(p *admin.Planner, _ *kgo.Client) (*admin.Plan[[]admin.Quota], error) {
			return p.Quotas(ctx, whose, ops)
		},
		show: func(rows []admin.Quota) error {
			return lines(a, rows, func(q admin.Quota) (string, string) {
				if q.Value == 0 {
					return q.Whose(), fmt.Sprintf("%s %s no %s any more", q.Whose(), a.tense("has", "would have"), q.Key)
				}
				return q.Whose(), fmt.Sprintf("%s %s %s %s", q.Whose(), a.tense("has", "would have"), q.Key, q.Limit())
			})
		},
	}.run(ctx, a)
}
