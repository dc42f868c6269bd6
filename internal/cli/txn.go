package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
)

func (a *app) txns() *cobra.Command {
	return plural(group("txn", "Transactions: list, describe, abort; find those that hang.", a.txnList(), a.txnDescribe(), a.txnAbort(), a.txnHanging()))
}

// txnAge returns how long the transaction has been open; a dash if it is not.
func txnAge(t admin.Txn) string {
	if t.Started == nil {
		return "-"
	}
	return time.Since(*t.Started).Round(100 * time.Millisecond).String()
}

var txnListing = listing[admin.Txn]{
	columns: []column[admin.Txn]{
		{title: "ID", cell: func(t admin.Txn) string { return t.ID }},
		{title: "STATE", cell: func(t admin.Txn) string { return t.State }},
		{title: "AGE", right: true, cell: txnAge},
		{title: "PARTITIONS", right: true, cell: func(t admin.Txn) string { return humanize.Count(len(t.Partitions)) }},
		{title: "PRODUCER", right: true, wide: true, cell: func(t admin.Txn) string { return fmt.Sprintf("%d/%d", t.ProducerID, t.ProducerEpoch) }},
		{title: "TIMEOUT", right: true, wide: true, cell: func(t admin.Txn) string { return humanize.ExactMillis(t.TimeoutMs) }},
		{title: "COORDINATOR", right: true, wide: true, cell: func(t admin.Txn) string { return number(t.Coordinator) }},
	},
	name:  func(t admin.Txn) string { return t.ID },
	empty: "no transactions",
}

func (a *app) txnList() *cobra.Command {
	var regex bool
	var states []string
	var longer time.Duration
	return a.leaf(leaf{
		use: "list [ID…]", short: "List transactional ids, all or those that match, with their last transactions.",
		example: "ottla txn list --state Ongoing\nottla txn list 'flink-*' --longer-than 1m\nottla txn list -o wide",
		args:    cobra.ArbitraryArgs, complete: a.completeTxns, result: []admin.Txn{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVarP(&regex, "regex", "r", false, "ids are regular expressions, not globs")
			f.StringSliceVar(&states, "state", nil, "only those in these states, such as Ongoing or CompleteCommit")
			f.DurationVar(&longer, "longer-than", 0, "only transactions that have been open for longer")
		},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, args []string) error {
			idle := longer <= 0 && (among(states, "Empty") || among(states, "CompleteCommit") || among(states, "CompleteAbort"))
			all, incomplete := matchTxns(ctx, a.ask(client), args, regex, idle)
			var rows []admin.Txn
			for _, t := range all {
				if among(states, t.State) && (longer <= 0 || t.Started != nil && time.Since(*t.Started) > longer) {
					rows = append(rows, t)
				}
			}
			if len(rows) == 0 && incomplete != nil {
				return incomplete
			}
			return errors.Join(txnListing.show(a, rows), incomplete)
		}),
	})
}

// matchTxns returns the transactional ids that match one of the patterns, or all. An id without
// wildcards that does not exist is an error. If some brokers do not answer, it returns what the
// others know, and an error. Without idle, a wildcard may miss ids whose transactions have ended.
func matchTxns(ctx context.Context, c *admin.Cluster, patterns []string, regex, idle bool) ([]admin.Txn, error) {
	exact := exactNames(patterns, regex)
	return admin.Txns(ctx, c, admin.TxnQuery{
		Select:   func(all []string) ([]string, error) { return matchNames(all, patterns, regex) },
		Required: exact,
		SkipIdle: !idle || len(exact) > 0 && len(exact) == len(patterns),
	})
}

func (a *app) txnDescribe() *cobra.Command {
	return a.leaf(leaf{
		use: "describe ID", short: "Show a transactional id: its producer, its transaction, and the partitions in it.",
		example: "ottla txn describe orders-writer-0",
		args:    cobra.ExactArgs(1), complete: a.completeTxns, result: admin.Txn{},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, args []string) error {
			rows, err := matchTxns(ctx, a.ask(client), []string{args[0]}, false, true)
			if len(rows) != 1 {
				return cmp.Or(err, usagef("txn describe: %s matches %s; name one (see: ottla txn list)", args[0], humanize.Plural(len(rows), "transactional id")))
			}
			t := rows[0]
			return a.showOne(t, t.ID, func(w io.Writer) {
				fmt.Fprintf(w, "%s   %s   producer %d, epoch %d   coordinator %d\n", t.ID, t.State, t.ProducerID, t.ProducerEpoch, t.Coordinator)
				if t.Started != nil {
					fmt.Fprintf(w, "open for %s, aborted after %s\n", txnAge(t), humanize.ExactMillis(t.TimeoutMs))
				}
				for _, p := range t.Partitions {
					fmt.Fprintf(w, "  %s-%d\n", p.Topic, p.Partition)
				}
			})
		}),
	})
}

// A TxnAborted is a transaction that was, or with DryRun would be, aborted.
type TxnAborted struct {
	ID     string `json:"id"`
	DryRun bool   `json:"dry_run,omitempty"`
}

func (a *app) txnAbort() *cobra.Command {
	return a.leaf(leaf{
		use: "abort ID…", short: "Abort open transactions. Their producers are fenced, and must be restarted.",
		example: "ottla txn abort orders-writer-0\nottla txn abort 'old-job-*' --yes",
		args:    cobra.MinimumNArgs(1), complete: a.completeTxns, result: []TxnAborted{},
		flags: a.changes,
		run: func(ctx context.Context, args []string) error {
			return planned[[]admin.Txn]{
				plan: func(p *admin.Planner, client *kgo.Client) (*admin.Plan[[]admin.Txn], error) {
					txns, err := matchTxns(ctx, a.ask(client), args, false, false)
					return p.AbortTxns(txns...), err
				},
				show: func(txns []admin.Txn) error {
					var aborted []TxnAborted
					for _, t := range txns {
						aborted = append(aborted, TxnAborted{t.ID, a.dryRun})
					}
					return lines(a, aborted, func(t TxnAborted) (string, string) {
						return t.ID, a.tense("aborted", "would abort") + " the transaction of " + t.ID
					})
				},
			}.run(ctx, a)
		},
	})
}
