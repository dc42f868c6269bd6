package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
	"ottla/internal/protocol"
	"ottla/internal/protocol/idletxns"
	"ottla/internal/protocol/records"
)

// A Txn is a transactional id with its last transaction.
type Txn struct {
	ID            string         `json:"id" doc:"the producer's transactional.id"`
	State         string         `json:"state" doc:"Kafka's name of the state: Ongoing is open, PrepareCommit and PrepareAbort are ending, the others have ended"`
	ProducerID    int64          `json:"producer_id"`
	ProducerEpoch int16          `json:"producer_epoch"`
	Coordinator   int32          `json:"coordinator" doc:"broker id of its transaction coordinator"`
	TimeoutMs     int64          `json:"timeout_ms" doc:"after which an open transaction is aborted"`
	Started       *time.Time     `json:"started" doc:"when the open or ending transaction began; null if there is none"`
	Partitions    []TxnPartition `json:"partitions" doc:"in the transaction"`
}

// A TxnPartition takes part in a transaction.
type TxnPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// IsOpen reports whether the transaction has started and is not yet committing or aborting.
func (t Txn) IsOpen() bool { return t.State == "Ongoing" }

// A TxnQuery selects transactional ids.
type TxnQuery struct {
	// Select returns the ids to describe, given all that the brokers list.
	Select func(all []string) ([]string, error)

	// Required are selected ids that must exist. Any other id is left out if it has expired since
	// it was listed.
	Required []string

	// SkipIdle lets brokers leave ids without an open or ending transaction out of their lists.
	// There can be millions.
	SkipIdle bool
}

// Txns describes the selected transactional ids, in the order of the selection. If some
// coordinators are missing, it returns the transactions of the others, and an error. An error of
// q.Select is returned as it is.
func Txns(ctx context.Context, c *Cluster, q TxnQuery) ([]Txn, error) {
	maxIdle := AllIdleTxns
	if q.SkipIdle {
		maxIdle = suggestedTxns
	}
	listed, incomplete := ListTxns(ctx, c, maxIdle)
	ids, err := q.Select(listed.IDs)
	if err != nil {
		return nil, err
	}
	rows, err := describeTxns(ctx, c.admin, ids, q.Required, listed.IDs)
	return rows, cmp.Or(err, incomplete)
}

const (
	// AllIdleTxns makes [ListTxns] list every transactional id.
	AllIdleTxns int32 = idletxns.All
	// suggestedTxns is how many idle ids are compared with a mistyped one.
	suggestedTxns = 5000
	// txnsPerRequest keeps DescribeTransactions within the memory that a small broker gives a
	// request.
	txnsPerRequest = 5000
)

// A TxnListing has the transactional ids of a cluster.
type TxnListing struct {
	IDs       []string // sorted
	Truncated bool     // some idle ids are omitted
}

// ListTxns lists all transactional ids with an open or ending transaction, and about maxIdle others
// at most. Apache Kafka lists all. If some coordinators are missing, it returns the ids of the
// others, and an error.
func ListTxns(ctx context.Context, c *Cluster, maxIdle int32) (TxnListing, error) {
	req := kmsg.NewPtrListTransactionsRequest()
	idletxns.SetLimit(req, maxIdle)
	var listed TxnListing
	var err error
	for _, shard := range c.client.RequestSharded(ctx, req) {
		if shard.Err != nil {
			err = cmp.Or(err, shard.Err)
			continue
		}
		resp := shard.Resp.(*kmsg.ListTransactionsResponse)
		err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
		listed.Truncated = listed.Truncated || idletxns.Truncated(resp)
		for _, t := range resp.TransactionStates {
			listed.IDs = append(listed.IDs, t.TransactionalID)
		}
	}
	slices.Sort(listed.IDs)
	listed.IDs = slices.Compact(listed.IDs) // two brokers list an id whose coordinator moves
	if err != nil {
		return listed, Failed("list transactions", err, "", "see: ottla cluster health")
	}
	return listed, offlineCoordinator(ctx, c.admin, "list transactions", records.TransactionTopic)
}

// DescribeTxns describes those of the transactional ids that exist, in their order. If some
// coordinators are missing, it returns the transactions of the others, and an error.
func DescribeTxns(ctx context.Context, c *Cluster, ids []string) ([]Txn, error) {
	return describeTxns(ctx, c.admin, ids, nil, nil)
}

// describeTxns describes transactional ids. For a missing required id, it suggests one of all.
func describeTxns(ctx context.Context, adm *kadm.Client, ids, required, all []string) (rows []Txn, incomplete error) {
	for batch := range slices.Chunk(ids, txnsPerRequest) {
		described, err := adm.DescribeTransactions(ctx, batch...)
		incomplete = cmp.Or(incomplete, err)
		for _, id := range batch {
			d, ok := described[id]
			if !ok || errors.Is(d.Err, kerr.TransactionalIDNotFound) && !slices.Contains(required, id) {
				continue
			}
			if d.Err != nil {
				return nil, Failed("transaction "+id, d.Err, "", txnHint(id, all, d.Err))
			}
			rows = append(rows, txnOf(d))
		}
	}
	return rows, Failed("describe transactions", incomplete, "", "see: ottla cluster health")
}

func txnHint(id string, all []string, err error) string {
	if !errors.Is(err, kerr.TransactionalIDNotFound) {
		return ""
	}
	if near := config.Suggest(id, all); near != "" {
		return "did you mean " + near + "?"
	}
	return "see: ottla txn list"
}

func txnOf(d kadm.DescribedTransaction) Txn {
	t := Txn{ID: d.TxnID, State: d.State, ProducerID: d.ProducerID, ProducerEpoch: d.ProducerEpoch, Coordinator: d.Coordinator,
		TimeoutMs: int64(d.TimeoutMillis), Partitions: []TxnPartition{}}
	if t.IsOpen() || strings.HasPrefix(d.State, "Prepare") {
		t.Started = new(time.UnixMilli(d.StartTimestamp))
	}
	for _, topic := range d.Topics.Sorted() {
		for _, p := range topic.Partitions {
			t.Partitions = append(t.Partitions, TxnPartition{topic.Topic, p})
		}
	}
	return t
}

// AbortTxns aborts the open transactions of transactional ids, and fences their producers. It
// returns the ids for which that succeeded, and the joined errors of the others.
func AbortTxns(ctx context.Context, c *Cluster, ids []string) (aborted []string, err error) {
	var errs []error
	for _, id := range ids {
		req := kmsg.NewPtrInitProducerIDRequest() // a new producer epoch aborts the open transaction
		req.TransactionalID, req.TransactionTimeoutMillis = &id, 1000
		protocol.MarkAdministrative(&req.UnknownTags)
		resp, err := req.RequestWith(ctx, c.client)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			errs = append(errs, Failed("abort the transaction of "+id, err, "", ""))
			continue
		}
		aborted = append(aborted, id)
	}
	return aborted, errors.Join(errs...)
}
