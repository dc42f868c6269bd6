package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
)

var hangingListing = listing[admin.HangingTxn]{
	columns: []column[admin.HangingTxn]{
		{title: "TOPIC", cell: func(t admin.HangingTxn) string { return t.Topic }},
		{title: "PARTITION", right: true, cell: func(t admin.HangingTxn) string { return number(t.Partition) }},
		{title: "FROM OFFSET", right: true, cell: func(t admin.HangingTxn) string { return humanize.Count(t.StartOffset) }},
		{title: "LAST WRITE", cell: func(t admin.HangingTxn) string { return t.LastWrite.UTC().Format(time.RFC3339) }},
		{title: "PRODUCER", right: true, cell: func(t admin.HangingTxn) string { return fmt.Sprintf("%d/%d", t.ProducerID, t.ProducerEpoch) }},
	},
	name:  admin.HangingTxn.Name,
	empty: "no hanging transactions",
}

func (a *app) txnHanging() *cobra.Command {
	var older time.Duration
	var abort bool
	return a.leaf(leaf{
		use: "hanging [TOPIC[:PARTITION,…]…]", short: "Find hanging transactions, which no coordinator will complete; --abort aborts them.",
		example: "ottla txn hanging\nottla txn hanging orders:3 --abort",
		args:    cobra.ArbitraryArgs, complete: a.completeTopics, result: []admin.HangingTxn{},
		flags: func(f *pflag.FlagSet) {
			f.DurationVar(&older, "older-than", 15*time.Minute, "only transactions whose producer has been idle for this long; use at least the longest transaction timeout")
			f.BoolVar(&abort, "abort", false, "abort them")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			set, err := parsePartitions(args)
			if err != nil {
				return err
			}
			if abort {
				return planned[[]admin.HangingTxn]{
					plan: func(p *admin.Planner, _ *kgo.Client) (*admin.Plan[[]admin.HangingTxn], error) {
						return p.AbortHangingTxns(ctx, set, older)
					},
					show: hangingListing.on(a),
				}.run(ctx, a)
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			found, err := admin.FindHangingTxns(ctx, a.ask(client), set, older)
			return hangingListing.showPartial(a, found, err)
		},
	})
}
