package txn

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/topicpartition"
)

// AddPartitions asks that partitions take part in a transaction. AddPartitionsToTxn and
// AddOffsetsToTxn come to this. The answer is a []int16 with an error code for each partition, in
// their order.
type AddPartitions struct {
	TransactionalID string
	ProducerID      int64
	ProducerEpoch   int16
	Partitions      []topicpartition.ByName
	// VerifyOnly: nothing is added. A broker asks this before it appends records of a client that
	// has added the partition itself, or should have.
	VerifyOnly bool
	// Version is that of the client's protocol: 2 if its partitions are added by brokers, else 0.
	Version int16
}

// answer returns the same code for all partitions.
func (a *AddPartitions) answer(code int16) []int16 {
	return slices.Repeat([]int16{code}, len(a.Partitions))
}

// addPartitions adds partitions to the open transaction, or begins one with them.
func (m *Machine) addPartitions(op Op, req *AddPartitions) {
	t := m.ids.use(req.TransactionalID)
	switch {
	case t == nil || !t.isCurrent(req.ProducerID, req.ProducerEpoch):
		m.refuseOther(t, op, req.ProducerID)
	case t.ending() && req.VerifyOnly: // its client has ended the transaction, and writes no more to it
		m.refuse(op, kerr.ConcurrentTransactions)
	case t.ending():
		m.wait(t, op)
	case req.VerifyOnly:
		m.reply(t.verify(req.Partitions))
	default:
		m.add(t, req)
		m.reply(req.answer(0))
	}
}

// verify returns an error code for each partition that does not take part in the transaction.
func (t *transaction) verify(partitions []topicpartition.ByName) []int16 {
	codes := make([]int16, len(partitions))
	for i, tp := range partitions {
		if !t.has(tp) {
			codes[i] = kerr.TransactionAbortable.Code
		}
	}
	return codes
}

func (m *Machine) add(t *transaction, req *AddPartitions) {
	all := t.sorted()
	before := len(all)
	for _, tp := range req.Partitions {
		if i, there := slices.BinarySearchFunc(all, tp, topicpartition.ByName.Compare); !there {
			all = slices.Insert(all, i, tp)
		}
	}
	begins := t.state() != ongoing
	if !begins && len(all) == before {
		return
	}
	v := t.next(ongoing)
	v.TransactionPartitions, v.ClientTransactionVersion = byTopic(all), req.Version
	if begins {
		v.TransactionStartTimestampMs = m.now.UnixMilli()
	}
	m.write(t.id, v, t.lastEpoch)
	if begins {
		m.startTimeout(t)
	}
}
