package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/humanize"
	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
	"ottla/internal/protocol/coordinators"
	"ottla/internal/protocol/records"
)

// A HangingTxn is a transaction that is open in a partition, but unknown to every coordinator. It
// never ends by itself, and read_committed consumers cannot read past it.
type HangingTxn struct {
	Topic         string    `json:"topic"`
	Partition     int32     `json:"partition"`
	ProducerID    int64     `json:"producer_id"`
	ProducerEpoch int16     `json:"producer_epoch"`
	StartOffset   int64     `json:"start_offset" doc:"offset of its first record; read_committed consumers cannot read past it"`
	LastWrite     time.Time `json:"last_write"`
	Aborted       bool      `json:"aborted" doc:"this command aborted it"`

	leader           int32
	coordinatorEpoch int32 // of the last marker
}

// Name returns the name of the partition, such as hello-0.
func (t HangingTxn) Name() string { return fmt.Sprintf("%s-%d", t.Topic, t.Partition) }

// FindHangingTxns returns the hanging transactions in the partitions of set; nil is all partitions.
// It adds the partitions of whole topics to set. It considers only producers that have not written
// for the time older, which should be at least the longest transaction timeout.
//
// It leaves out the partitions that a mirror copies. Their transactions have their coordinators at
// the source, and they would acknowledge an abort marker without writing it.
//
// If a coordinator is missing, or the client may not describe all transactional ids, no transaction
// is known to hang, and the result is an error.
// Source: Apache Kafka's TransactionsCommand, find-hanging.
func FindHangingTxns(ctx context.Context, c *Cluster, set kadm.TopicsSet, older time.Duration) ([]HangingTxn, error) {
	adm := c.admin
	if set == nil {
		topics, err := adm.ListTopicsWithInternal(ctx)
		if err != nil {
			return nil, Failed("list topics", err, "", "")
		}
		set = topics.TopicsSet()
	} else if err := WholeTopics(ctx, adm, set); err != nil {
		return nil, err
	}
	producers, err := adm.DescribeProducers(ctx, set)
	if err != nil {
		return nil, Failed("describe producers", err, "", "")
	}
	var found []HangingTxn
	var owners []int64
	producers.EachProducer(func(p kadm.DescribedProducer) {
		if last := time.UnixMilli(p.LastTimestamp); p.CurrentTxnStartOffset >= 0 && time.Since(last) >= older {
			found = append(found, HangingTxn{Topic: p.Topic, Partition: p.Partition, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch,
				StartOffset: p.CurrentTxnStartOffset, LastWrite: last, leader: p.Leader, coordinatorEpoch: p.CoordinatorEpoch})
			owners = append(owners, p.ProducerID)
		}
	})
	if found, err = withoutMirrored(ctx, c, found); err != nil || len(found) == 0 {
		return nil, err
	}
	known, err := transactionsOf(ctx, c, owners)
	if err != nil {
		return nil, err
	}
	return unclaimed(found, known)
}

// transactionsOf describes the transactions that the coordinators have for these producer ids. It
// fails rather than miss one.
func transactionsOf(ctx context.Context, c *Cluster, producers []int64) (kadm.DescribedTransactions, error) {
	// A probe would wait for a coordinator that is offline, and not name it.
	if err := offlineCoordinator(ctx, c.admin, "list transactions", records.TransactionTopic); err != nil {
		return nil, err
	}
	if err := checkSeesAllTxnIDs(ctx, c); err != nil {
		return nil, err
	}
	var ids []string
	asked := 0
	err := coordinators.Each(ctx, c.client, records.TransactionTopic, func(broker kmsg.Requestor) error {
		asked++
		req := kmsg.NewPtrListTransactionsRequest()
		req.ProducerIDFilters = producers
		resp, err := req.RequestWith(ctx, broker)
		if err != nil {
			return err
		}
		for _, t := range resp.TransactionStates {
			ids = append(ids, t.TransactionalID)
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	if err != nil || asked == 0 {
		return nil, CoordinatorsFailed("list transactions", err)
	}
	if err := checkSeesAllTxnIDs(ctx, c); err != nil || len(ids) == 0 { // an ACL may have come meanwhile
		return nil, err
	}
	known, err := c.admin.DescribeTransactions(ctx, ids...)
	return known, Failed("describe transactions", err, "", "see: ottla cluster health")
}

// withoutMirrored removes the transactions in read-only partitions. A caller that may not list the
// mirrors gets all, and may not abort any.
func withoutMirrored(ctx context.Context, c *Cluster, found []HangingTxn) ([]HangingTxn, error) {
	if len(found) == 0 {
		return nil, nil
	}
	leader := c.client.Broker(int(found[0].leader)) // it has just responded
	if LacksAPI(ctx, c.client, leader, protocol.DescribeMirrorsKey) {
		return found, nil
	}
	answer, err := leader.RetriableRequest(ctx, &protocol.DescribeMirrorsRequest{AllPartitions: true})
	if err != nil {
		return nil, Failed("list the mirrors", err, "", "")
	}
	resp, readOnly := answer.(*protocol.DescribeMirrorsResponse), map[topicpartition.ByName]bool{}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return nil, Failed("list the mirrors", err, "", "")
	}
	for _, m := range resp.Mirrors {
		for _, p := range m.Partitions {
			readOnly[topicpartition.ByName{Topic: p.Topic, Partition: p.Partition}] = p.Phase != protocol.PhaseStopped
		}
	}
	return slices.DeleteFunc(found, func(t HangingTxn) bool {
		return readOnly[topicpartition.ByName{Topic: t.Topic, Partition: t.Partition}]
	}), nil
}

// unclaimed returns the open transactions that no coordinator has.
func unclaimed(found []HangingTxn, known kadm.DescribedTransactions) (left []HangingTxn, err error) {
	for id, d := range known {
		if d.Err != nil && !errors.Is(d.Err, kerr.TransactionalIDNotFound) { // it may be alive
			return nil, Failed("describe transaction "+id, d.Err, "", "see: ottla cluster health")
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

// AbortHangingTxns plans to abort the transactions that [FindHangingTxns] finds.
func (p *Planner) AbortHangingTxns(ctx context.Context, set kadm.TopicsSet, older time.Duration) (*Plan[[]HangingTxn], error) {
	found, err := FindHangingTxns(ctx, p.c, set, older)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(found, func(a, b HangingTxn) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.StartOffset, b.StartOffset))
	})
	plan := &Plan[[]HangingTxn]{Result: found, Apply: func(ctx context.Context) ([]HangingTxn, error) {
		aborted := slices.Clone(found)
		err := AbortHangingTxns(ctx, p.c, aborted)
		return aborted, err
	}}
	for _, t := range found {
		plan.Effects = append(plan.Effects, fmt.Sprintf("aborts the transaction of producer %d in %s, from offset %s on", t.ProducerID, t.Name(), humanize.Count(t.StartOffset)))
	}
	if plan.RestOn("other transactions hang now", found); len(found) > 0 {
		plan.Action, plan.Losses = "abort "+humanize.Plural(len(found), "hanging transaction"), []string{abortLoss}
	}
	return plan, nil
}

// AbortHangingTxns writes an abort marker for each transaction that [FindHangingTxns] returned. It
// sets Aborted in found where the leader accepted the marker, and joins the errors of the others.
func AbortHangingTxns(ctx context.Context, c *Cluster, found []HangingTxn) error {
	var errs []error
	for i := range found {
		t, set := &found[i], kadm.TopicsSet{}
		set.Add(t.Topic, t.Partition)
		resp, err := c.admin.WriteTxnMarkers(ctx, kadm.TxnMarkers{ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch,
			CoordinatorEpoch: max(t.coordinatorEpoch, 0), Topics: set})
		if err == nil {
			err = resp[t.ProducerID].Topics[t.Topic].Partitions[t.Partition].Err
		}
		t.Aborted = err == nil
		errs = append(errs, Failed("abort the transaction in "+t.Name(), err, "", ""))
	}
	return errors.Join(errs...)
}
