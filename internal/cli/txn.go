package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
)

func (a *app) txns() *cobra.Command {
	return plural(group("txn", "Transactions: list, describe, abort; find those that hang.", a.txnList(), a.txnDescribe(), a.txnAbort(), a.txnHanging()))
}

// A TxnRow is a transactional id with its last transaction.
type TxnRow struct {
	ID            string         `json:"id" doc:"the producer's transactional.id"`
	State         string         `json:"state" doc:"in Kafka's words: Ongoing is open, PrepareCommit and PrepareAbort are ending, the others have ended"`
	ProducerID    int64          `json:"producer_id"`
	ProducerEpoch int16          `json:"producer_epoch"`
	Coordinator   int32          `json:"coordinator" doc:"the broker that looks after it"`
	TimeoutMs     int64          `json:"timeout_ms" doc:"after which an open transaction is aborted"`
	Started       *time.Time     `json:"started" doc:"when the open or ending transaction began; null if there is none"`
	Partitions    []TxnPartition `json:"partitions" doc:"that take part in it"`
}

// A TxnPartition takes part in a transaction.
type TxnPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// age returns how long the transaction has been open; a dash if it is not.
func (t TxnRow) age() string {
	if t.Started == nil {
		return "-"
	}
	return time.Since(*t.Started).Round(100 * time.Millisecond).String()
}

var txnListing = listing[TxnRow]{
	columns: []column[TxnRow]{
		{title: "ID", cell: func(t TxnRow) string { return t.ID }},
		{title: "STATE", cell: func(t TxnRow) string { return t.State }},
		{title: "AGE", right: true, cell: TxnRow.age},
		{title: "PARTITIONS", right: true, cell: func(t TxnRow) string { return count(len(t.Partitions)) }},
		{title: "PRODUCER", right: true, wide: true, cell: func(t TxnRow) string { return fmt.Sprintf("%d/%d", t.ProducerID, t.ProducerEpoch) }},
		{title: "TIMEOUT", right: true, wide: true, cell: func(t TxnRow) string { return span(time.Duration(t.TimeoutMs) * time.Millisecond) }},
		{title: "COORDINATOR", right: true, wide: true, cell: func(t TxnRow) string { return number(t.Coordinator) }},
	},
	name:  func(t TxnRow) string { return t.ID },
	empty: "no transactions",
}

func (a *app) txnList() *cobra.Command {
	var regex bool
	var states []string
	var longer time.Duration
	return a.leaf(leaf{
		use: "list [ID…]", short: "List transactional ids, all or those that match, with their last transactions.",
		example: "ottla txn list --state Ongoing\nottla txn list 'flink-*' --longer-than 1m\nottla txn list -o wide",
		args:    cobra.ArbitraryArgs, complete: a.completeTxns, result: []TxnRow{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVarP(&regex, "regex", "r", false, "ids are regular expressions, not globs")
			f.StringSliceVar(&states, "state", nil, "only those in these states, such as Ongoing or CompleteCommit")
			f.DurationVar(&longer, "longer-than", 0, "only transactions that have been open for longer")
		},
		run: func(ctx context.Context, args []string) error {
			adm, err := a.admin(ctx)
			if err != nil {
				return err
			}
			defer adm.Close()
			all, incomplete := matchTxns(ctx, adm, args, regex)
			var rows []TxnRow
			for _, t := range all {
				if among(states, t.State) && (longer <= 0 || t.Started != nil && time.Since(*t.Started) > longer) {
					rows = append(rows, t)
				}
			}
			if len(rows) == 0 && incomplete != nil {
				return incomplete
			}
			return errors.Join(txnListing.show(a, rows), incomplete)
		},
	})
}

// matchTxns returns the transactional ids that match one of the patterns, or all. An id without
// wildcards that does not exist is an error. If some brokers do not answer, it returns what the
// others know, and an error.
func matchTxns(ctx context.Context, adm *kadm.Client, patterns []string, regex bool) ([]TxnRow, error) {
	listed, err := adm.ListTransactions(ctx, nil, nil)
	incomplete := admin.Failed("list transactions", err, "", "see: ottla cluster health")
	ids, err := matchNames(listed.TransactionalIDs(), patterns, regex)
	if err != nil || len(ids) == 0 {
		return nil, cmp.Or(err, incomplete)
	}
	rows, err := describeTxns(ctx, adm, ids, exactNames(patterns, regex), listed.TransactionalIDs())
	return rows, cmp.Or(err, incomplete)
}

// describeTxns describes transactional ids. It leaves out one that has expired since it was listed,
// unless the user named it. The error for that suggests one of all.
func describeTxns(ctx context.Context, adm *kadm.Client, ids, named, all []string) ([]TxnRow, error) {
	described, err := adm.DescribeTransactions(ctx, ids...)
	var rows []TxnRow
	for _, id := range ids {
		d, ok := described[id]
		if !ok || errors.Is(d.Err, kerr.TransactionalIDNotFound) && !slices.Contains(named, id) {
			continue
		}
		if d.Err != nil {
			return nil, admin.Failed("transaction "+id, d.Err, "", txnHint(id, all, d.Err))
		}
		rows = append(rows, txnRow(d))
	}
	return rows, admin.Failed("describe transactions", err, "", "see: ottla cluster health")
}

func txnHint(id string, all []string, err error) string {
	if !errors.Is(err, kerr.TransactionalIDNotFound) {
		return ""
	}
	return suggestion(id, all, "ottla txn list shows what there is")
}

func txnRow(d kadm.DescribedTransaction) TxnRow {
	t := TxnRow{ID: d.TxnID, State: d.State, ProducerID: d.ProducerID, ProducerEpoch: d.ProducerEpoch, Coordinator: d.Coordinator,
		TimeoutMs: int64(d.TimeoutMillis), Partitions: []TxnPartition{}}
	if d.State == "Ongoing" || strings.HasPrefix(d.State, "Prepare") {
		began := time.UnixMilli(d.StartTimestamp)
		t.Started = &began
	}
	for _, topic := range d.Topics.Sorted() {
		for _, p := range topic.Partitions {
			t.Partitions = append(t.Partitions, TxnPartition{topic.Topic, p})
		}
	}
	return t
}

func (a *app) txnDescribe() *cobra.Command {
	return a.leaf(leaf{
		use: "describe ID", short: "Show a transactional id: its producer, its transaction, and the partitions in it.",
		example: "ottla txn describe orders-writer-0",
		args:    cobra.ExactArgs(1), complete: a.completeTxns, result: TxnRow{},
		run: func(ctx context.Context, args []string) error {
			adm, err := a.admin(ctx)
			if err != nil {
				return err
			}
			defer adm.Close()
			rows, err := matchTxns(ctx, adm, []string{args[0]}, false)
			if len(rows) != 1 {
				return cmp.Or(err, usagef("txn describe: %s matches %s; name one (see: ottla txn list)", args[0], plenty(len(rows), "transactional id")))
			}
			t := rows[0]
			return a.showOne(t, t.ID, func(w io.Writer) {
				fmt.Fprintf(w, "%s   %s   producer %d, epoch %d   coordinator %d\n", t.ID, t.State, t.ProducerID, t.ProducerEpoch, t.Coordinator)
				if t.Started != nil {
					fmt.Fprintf(w, "open for %s, aborted after %s\n", t.age(), span(time.Duration(t.TimeoutMs)*time.Millisecond))
				}
				for _, p := range t.Partitions {
					fmt.Fprintf(w, "  %s-%d\n", p.Topic, p.Partition)
				}
			})
		},
	})
}

// A TxnAborted is a transaction that was aborted.
type TxnAborted struct {
	ID string `json:"id"`
}

func (a *app) txnAbort() *cobra.Command {
	return a.leaf(leaf{
		use: "abort ID…", short: "Abort open transactions. Their producers are fenced: they have to begin anew.",
		example: "ottla txn abort orders-writer-0\nottla txn abort 'old-job-*' --yes",
		args:    cobra.MinimumNArgs(1), complete: a.completeTxns, result: []TxnAborted{},
		flags: a.changes,
		run: func(ctx context.Context, args []string) error {
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			all, err := matchTxns(ctx, kadm.NewClient(client), args, false)
			if err != nil {
				return err
			}
			var ids []string
			for _, t := range all {
				if t.State == "Ongoing" {
					ids = append(ids, t.ID)
				}
			}
			if len(ids) == 0 {
				a.note("no transaction is open")
				return lines(a, []TxnAborted(nil), nil)
			}
			a.note("aborts %s and fences the producers: %s", plenty(len(ids), "transaction"), few(ids))
			agreed, err := a.confirm("abort " + plenty(len(ids), "transaction"))
			if err != nil || !agreed {
				return err
			}
			var aborted []TxnAborted
			var errs []error
			for _, id := range ids {
				req := kmsg.NewPtrInitProducerIDRequest() // a new producer with the same id ends what the last one left open
				req.TransactionalID, req.TransactionTimeoutMillis = &id, 1000
				resp, err := req.RequestWith(ctx, client)
				if err == nil {
					err = kerr.ErrorForCode(resp.ErrorCode)
				}
				if err != nil {
					errs = append(errs, admin.Failed("abort the transaction of "+id, err, "", ""))
					continue
				}
				aborted = append(aborted, TxnAborted{id})
			}
			return errors.Join(append(errs, lines(a, aborted, func(t TxnAborted) (string, string) { return t.ID, "aborted the transaction of " + t.ID }))...)
		},
	})
}
