package pages

import (
	"cmp"
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"ottla/internal/admin"
	"ottla/internal/auth"
	"ottla/internal/base/humanize"
	"ottla/internal/observe/health"
)

// Transactions is the page of the transactional ids.
type Transactions struct {
	Answer       Answer        `json:"answer"`
	Transactions []Transaction `json:"transactions" doc:"open and ending ones first, the oldest first; then by id"`
	Truncated    bool          `json:"truncated" doc:"some ids without an open or ending transaction are omitted, to save the node's memory"`
}

// A Transaction is a transactional id with its last transaction.
type Transaction struct {
	admin.Txn
	Operations []string `json:"operations" doc:"that the visitor may do to it"`
}

// memoryPerTxn is for how many bytes of Go's memory limit the console describes one idle
// transactional id.
const memoryPerTxn = 32 << 10

// A txnList has the transactional ids of all visitors.
type txnList struct {
	txns      []admin.Txn
	missing   bool // those of brokers that do not answer
	truncated bool
}

// Transactions lists the transactional ids that the visitor may describe, with the partitions of
// the topics that the visitor may describe.
func (p *Pages) Transactions(ctx context.Context) (Transactions, error) {
	all, err := remember(ctx, &p.memory, "transactions", func(ctx context.Context) (txnList, error) {
		maxIdle := min(debug.SetMemoryLimit(-1)/memoryPerTxn, int64(admin.AllIdleTxns))
		listed, incomplete := admin.ListTxns(ctx, p.ask(), int32(maxIdle))
		txns, err := admin.DescribeTxns(ctx, p.ask(), listed.IDs)
		return txnList{txns, cmp.Or(incomplete, err) != nil, listed.Truncated}, nil // an error may name any id
	})
	if err != nil {
		return Transactions{}, err
	}
	page := Transactions{Transactions: []Transaction{}, Truncated: all.truncated}
	for _, t := range all.txns {
		if p.rights.May(auth.Describe, auth.TransactionalID, t.ID) {
			page.Transactions = append(page.Transactions, Transaction{p.visibleTxn(t), p.operations(auth.TransactionalID, t.ID, auth.Write)})
		}
	}
	now := time.Now()
	slices.SortFunc(page.Transactions, func(a, b Transaction) int {
		return cmp.Or(cmp.Compare(ageOf(b.Txn, now), ageOf(a.Txn, now)), cmp.Compare(a.ID, b.ID))
	})
	page.Answer = aboutTransactions(page.Transactions, all.missing, now)
	return page, nil
}

func (p *Pages) visibleTxn(t admin.Txn) admin.Txn {
	t.Partitions = only(t.Partitions, func(in admin.TxnPartition) bool { return p.seesTopic(in.Topic) })
	return t
}

// ageOf returns for how long a transaction has lasted, or -1 if it has ended.
func ageOf(t admin.Txn, now time.Time) time.Duration {
	if t.Started == nil {
		return -1
	}
	return max(now.Sub(*t.Started), 0)
}

// aboutTransactions takes the oldest transaction first.
func aboutTransactions(txns []Transaction, missing bool, now time.Time) Answer {
	open := only(txns, func(t Transaction) bool { return t.Started != nil })
	switch {
	case len(open) > 0 && ageOf(open[0].Txn, now) > health.BehindAfter:
		return Answer{health.Warning, fmt.Sprintf("The transaction of %s has been open for %s. Consumers with read_committed wait for it.",
			open[0].ID, humanize.Duration(ageOf(open[0].Txn, now).Truncate(time.Second)))}
	case missing:
		return Answer{health.Warning, "Transactions of coordinators that do not respond are missing from this list."}
	case len(open) > 0:
		return Answer{Text: fmt.Sprintf("%s %s open.", humanize.Plural(len(open), "transaction"), humanize.Word(len(open), "is", "are"))}
	}
	return Answer{Text: "No transaction is open."}
}

// AbortTransaction aborts the open transaction of a transactional id, and fences its producer.
func (p *Pages) AbortTransaction(ctx context.Context, id string, _ Typed) (*admin.Plan[[]admin.Txn], error) {
	if err := p.authorize(auth.Write, auth.TransactionalID, id); err != nil {
		return nil, err
	}
	txns, err := admin.DescribeTxns(ctx, p.ask(), []string{id})
	switch {
	case len(txns) == 0:
		return nil, cmp.Or[error](err, &NotFoundError{"transactional id", id})
	case !txns[0].IsOpen():
		return nil, wrong("%s has no open transaction: its last one has ended, in the state %s", id, txns[0].State)
	}
	return p.planner(ctx).AbortTxns(p.visibleTxn(txns[0])), nil
}
