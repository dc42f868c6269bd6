package coordinator

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/coordinator/txn"
	"ottla/internal/protocol/records"
)

// A Join asks the coordinator of a transaction to have partitions take part, or with VerifyOnly
// whether they do. The leader of a partition sends it before it appends the first records of a
// transaction.
type Join struct {
	txn.AddPartitions
	Abortable bool  // the client knows TRANSACTION_ABORTABLE
	Retry     int16 // the code with which the client tries again, while no coordinator can be had
	// Done is called once, by any goroutine, with an error code for each partition, as the client
	// is to see it. It must not block.
	Done func(codes []int16)
}

// refuse answers all partitions with the same code.
func (j *Join) refuse(code int16) {
	j.Done(slices.Repeat([]int16{j.forClient(code)}, len(j.Partitions)))
}

// forClient returns what a producer is told for a code of the coordinator. Source: Apache's
// AddPartitionsToTxnManager and ReplicaManager.
func (j *Join) forClient(code int16) int16 {
	switch code {
	case kerr.ProducerFenced.Code:
		return kerr.InvalidProducerEpoch.Code
	case kerr.TransactionAbortable.Code:
		if !j.Abortable {
			return kerr.InvalidTxnState.Code
		}
	case kerr.ConcurrentTransactions.Code, kerr.CoordinatorNotAvailable.Code, kerr.CoordinatorLoadInProgress.Code, kerr.NotCoordinator.Code, kerr.NetworkException.Code:
		return j.Retry
	}
	return code
}

// Join asks the coordinator, on whichever broker it is. It does not block.
func (t *Transactions) Join(j Join) {
	if j.VerifyOnly && !t.config.Load().Bool("transaction.partition.verification.enable") {
		j.refuse(0)
		return
	}
	leader := leaderOf(t.runner.Image(), records.TransactionTopic, j.TransactionalID)
	if leader == nobody {
		j.refuse(kerr.CoordinatorNotAvailable.Code)
		return
	}
	t.joins.send(leader, j)
}

// sendJoins asks a coordinator about several transactions. A request names each only once.
func (t *Transactions) sendJoins(ctx context.Context, broker int32, joins []Join) {
	for len(joins) > 0 {
		named := map[string]*Join{}
		var later []Join
		req := kmsg.NewPtrAddPartitionsToTxnRequest()
		req.Version = 5
		for i := range joins {
			j := &joins[i]
			if named[j.TransactionalID] != nil {
				later = append(later, *j)
				continue
			}
			named[j.TransactionalID] = j
			req.Transactions = append(req.Transactions, j.request())
		}
		t.askCoordinator(ctx, broker, req, named)
		joins = later
	}
}

func (j *Join) request() kmsg.AddPartitionsToTxnRequestTransaction {
	r := kmsg.NewAddPartitionsToTxnRequestTransaction()
	r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.VerifyOnly = j.TransactionalID, j.ProducerID, j.ProducerEpoch, j.VerifyOnly
	for _, tp := range j.Partitions {
		i := slices.IndexFunc(r.Topics, func(t kmsg.AddPartitionsToTxnRequestTransactionTopic) bool { return t.Topic == tp.Topic })
		if i < 0 {
			i = len(r.Topics)
			r.Topics = append(r.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: tp.Topic})
		}
		r.Topics[i].Partitions = append(r.Topics[i].Partitions, tp.Partition)
	}
	return r
}

func (t *Transactions) askCoordinator(ctx context.Context, broker int32, req *kmsg.AddPartitionsToTxnRequest, joins map[string]*Join) {
	answer, err := t.options.Call(ctx, broker, req)
	resp, _ := answer.(*kmsg.AddPartitionsToTxnResponse)
	code := kerr.NetworkException.Code
	if err != nil {
		t.options.Logger.Debug("query the transaction coordinator", "broker", broker, "error", err)
	} else if resp.ErrorCode != 0 {
		code = resp.ErrorCode
	}
	if resp != nil {
		for i := range resp.Transactions {
			if r := &resp.Transactions[i]; joins[r.TransactionalID] != nil {
				joins[r.TransactionalID].Done(joins[r.TransactionalID].codes(r))
				delete(joins, r.TransactionalID)
			}
		}
	}
	for _, j := range joins {
		j.refuse(code)
	}
}

// codes returns the codes of an answer in the order of the partitions.
func (j *Join) codes(r *kmsg.AddPartitionsToTxnResponseTransaction) []int16 {
	byPartition := make(map[topicpartition.ByName]int16, len(j.Partitions))
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			byPartition[topicpartition.ByName{Topic: t.Topic, Partition: p.Partition}] = p.ErrorCode
		}
	}
	codes := make([]int16, len(j.Partitions))
	for i, tp := range j.Partitions {
		code, ok := byPartition[tp]
		if !ok {
			code = kerr.UnknownServerError.Code
		}
		codes[i] = j.forClient(code)
	}
	return codes
}
