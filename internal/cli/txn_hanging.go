package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin"
)

// A HangingTxn is a transaction that is open in a partition, but not for any coordinator. Nobody
// will end it, and consumers with read_committed wait before it.
type HangingTxn struct {
	Topic         string    `json:"topic"`
	Partition     int32     `json:"partition"`
	ProducerID    int64     `json:"producer_id"`
	ProducerEpoch int16     `json:"producer_epoch"`
	StartOffset   int64     `json:"start_offset" doc:"its first record; consumers with read_committed get no further"`
	LastWrite     time.Time `json:"last_write"`
	Aborted       bool      `json:"aborted" doc:"it was aborted now"`

	coordinatorEpoch int32 // of the last marker
}

func (t HangingTxn) name() string { return fmt.Sprintf("%s-%d", t.Topic, t.Partition) }

var hangingListing = listing[HangingTxn]{
	columns: []column[HangingTxn]{
		{title: "TOPIC", cell: func(t HangingTxn) string { return t.Topic }},
		{title: "PARTITION", right: true, cell: func(t HangingTxn) string { return number(t.Partition) }},
		{title: "FROM OFFSET", right: true, cell: func(t HangingTxn) string { return count(t.StartOffset) }},
		{title: "LAST WRITE", cell: func(t HangingTxn) string { return t.LastWrite.UTC().Format(time.RFC3339) }},
		{title: "PRODUCER", right: true, cell: func(t HangingTxn) string { return fmt.Sprintf("%d/%d", t.ProducerID, t.ProducerEpoch) }},
	},
	name:  HangingTxn.name,
	empty: "no transaction hangs",
}

func (a *app) txnHanging() *cobra.Command {
	var older time.Duration
	var abort bool
	return a.leaf(leaf{
		use: "hanging [TOPIC[:PARTITION,…]…]", short: "Find transactions that no coordinator will end, and end them with --abort.",
		example: "ottla txn hanging\nottla txn hanging orders:3 --abort",
		args:    cobra.ArbitraryArgs, complete: a.completeTopics, result: []HangingTxn{},
		flags: func(f *pflag.FlagSet) {
			f.DurationVar(&older, "older-than", 15*time.Minute, "only those whose producer has not written for so long; at least the longest transaction timeout there is")
			f.BoolVar(&abort, "abort", false, "abort them")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			set, err := parsePartitions(args)
			if err != nil {
				return err
			}
			adm, err := a.admin(ctx)
			if err != nil {
				return err
			}
			defer adm.Close()
			found, err := hanging(ctx, adm, set, older)
			if err != nil || !abort || len(found) == 0 {
				return errors.Join(hangingListing.show(a, found), err)
			}
			agreed, err := a.confirm("abort " + plenty(len(found), "hanging transaction"))
			if err != nil || !agreed {
				return errors.Join(hangingListing.show(a, found), err)
			}
			err = abortHanging(ctx, adm, found)
			return errors.Join(hangingListing.show(a, found), err)
		},
	})
}

// hanging returns the transactions that are open in the partitions, in which nobody has written for
// long, and of which no coordinator knows. Source: Apache's TransactionsCommand, find-hanging.
func hanging(ctx context.Context, adm *kadm.Client, set kadm.TopicsSet, older time.Duration) ([]HangingTxn, error) {
	if set == nil {
		topics, err := adm.ListTopicsWithInternal(ctx)
		if err != nil {
			return nil, admin.Failed("list topics", err, "", "")
		}
		set = topics.TopicsSet()
	} else if err := admin.WholeTopics(ctx, adm, set); err != nil {
		return nil, err
	}
	producers, err := adm.DescribeProducers(ctx, set)
	if err != nil {
		return nil, admin.Failed("describe producers", err, "", "")
	}
	var found []HangingTxn
	var owners []int64
	producers.EachProducer(func(p kadm.DescribedProducer) {
		if last := time.UnixMilli(p.LastTimestamp); p.CurrentTxnStartOffset >= 0 && time.Since(last) >= older {
			found = append(found, HangingTxn{Topic: p.Topic, Partition: p.Partition, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch,
				StartOffset: p.CurrentTxnStartOffset, LastWrite: last, coordinatorEpoch: p.CoordinatorEpoch})
			owners = append(owners, p.ProducerID)
		}
	})
	if len(found) == 0 {
		return nil, nil
	}
	listed, err := adm.ListTransactions(ctx, owners, nil)
	if err != nil { // a coordinator that does not answer may know of them
		return nil, admin.Failed("list transactions", err, "", "see: ottla cluster health")
	}
	known := kadm.DescribedTransactions{}
	if ids := listed.TransactionalIDs(); len(ids) > 0 {
		if known, err = adm.DescribeTransactions(ctx, ids...); err != nil {
			return nil, admin.Failed("describe transactions", err, "", "see: ottla cluster health")
		}
	}
	return unclaimed(found, known)
}

// unclaimed returns the open transactions that no coordinator has.
func unclaimed(found []HangingTxn, known kadm.DescribedTransactions) (left []HangingTxn, err error) {
	for id, d := range known {
		if d.Err != nil && !errors.Is(d.Err, kerr.TransactionalIDNotFound) { // it may be alive
			return nil, admin.Failed("describe transaction "+id, d.Err, "", "see: ottla cluster health")
		}
	}
	for _, t := range found {
		ended := true
		known.Each(func(d kadm.DescribedTransaction) {
			if _, ok := d.Topics[t.Topic][t.Partition]; ok && d.ProducerID == t.ProducerID {
				ended = false
			}
		})
		if ended {
			left = append(left, t)
		}
	}
	return left, nil
}

// abortHanging writes the markers that nobody else writes, and notes which of them were taken.
func abortHanging(ctx context.Context, adm *kadm.Client, found []HangingTxn) error {
	var errs []error
	for i := range found {
		t, set := &found[i], kadm.TopicsSet{}
		set.Add(t.Topic, t.Partition)
		resp, err := adm.WriteTxnMarkers(ctx, kadm.TxnMarkers{ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch,
			CoordinatorEpoch: max(t.coordinatorEpoch, 0), Topics: set})
		if err == nil {
			err = resp[t.ProducerID].Topics[t.Topic].Partitions[t.Partition].Err
		}
		t.Aborted = err == nil
		errs = append(errs, admin.Failed("abort the transaction in "+t.name(), err, "", ""))
	}
	return errors.Join(errs...)
}
