package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordinator/runner"
)

// A TxnOffsetCommit commits offsets as a part of a transaction. They count once that is committed.
// It is answered as an OffsetCommit, which its other fields are.
type TxnOffsetCommit struct {
	*kmsg.OffsetCommitRequest
	TransactionalID string
	ProducerID      int64
	ProducerEpoch   int16
	// VerifyOnly: the client has added this partition to the transaction itself, or should have.
	VerifyOnly bool
	Abortable  bool // the client knows TRANSACTION_ABORTABLE
}

// JoinTxn is a task: to ask the coordinator of a transaction to have this partition take part. The
// answer comes as a [Joined].
type JoinTxn struct{ *TxnOffsetCommit }

// Joined is the answer to a [JoinTxn]: an error code for the client, or 0. It is answered with nil.
// A machine that did not give the task ignores it.
type Joined struct {
	JoinTxn
	Code int16
}

// A joining is a commit that waits for the coordinator of its transaction.
type joining struct {
	ticket runner.Ticket
	sender sender
	over   bool // the transaction has ended meanwhile
}

// txnOffsetCommit commits offsets in a transaction that is open in this partition. If it is not,
// its coordinator has to know of the partition first: it will send the marker here.
func (m *Machine) txnOffsetCommit(req *TxnOffsetCommit) {
	f := m.offsets.fences[req.ProducerID]
	switch {
	case f != nil && req.ProducerEpoch < f.ProducerEpoch:
		m.commitInTxn(req, kerr.InvalidProducerEpoch.Code)
	case f != nil && f.Open && req.ProducerEpoch == f.ProducerEpoch:
		m.commitInTxn(req, 0)
	default:
		m.joining[req] = &joining{ticket: m.ticket, sender: m.sender}
		m.out.Tasks = append(m.out.Tasks, JoinTxn{req})
	}
}

// joined goes on with a commit. If the transaction ended while its coordinator was asked, the
// answer was about the one before the next.
func (m *Machine) joined(r Joined) {
	j := m.joining[r.TxnOffsetCommit]
	if j == nil {
		return
	}
	delete(m.joining, r.TxnOffsetCommit)
	m.ticket, m.sender = j.ticket, j.sender
	switch f := m.offsets.fences[r.ProducerID]; {
	case r.Code != 0:
	case f != nil && r.ProducerEpoch < f.ProducerEpoch: // as if the marker had come first
		r.Code = kerr.InvalidProducerEpoch.Code
	case j.over:
		r.Code = kerr.InvalidTxnState.Code
	case !m.writable:
		r.Code = kerr.CoordinatorNotAvailable.Code
	}
	m.commitInTxn(r.TxnOffsetCommit, r.Code)
}

// commitInTxn commits the offsets, unless refusal is an error code.
func (m *Machine) commitInTxn(req *TxnOffsetCommit, refusal int16) {
	if refusal == 0 {
		m.abortIfMarkerLost(req.ProducerID, req.ProducerEpoch, false)
		refusal = codeOf(m.checkCommitInTxn(req.OffsetCommitRequest))
	}
	txn := &runner.Txn{ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch}
	m.reply(m.commitAll(req.OffsetCommitRequest, refusal, txn))
}

// checkCommitInTxn returns why the group does not take the commit of a transaction, or nil. A
// rebalance does not end the transaction, so it may still commit. Source: validateOffsetCommit of
// Apache's ClassicGroup and ConsumerGroup, and OffsetMetadataManager.
func (m *Machine) checkCommitInTxn(req *kmsg.OffsetCommitRequest) *kerr.Error {
	g, anybody := m.group(req.Group), req.Generation < 0 && req.MemberID == "" && req.InstanceID == nil
	switch {
	case anybody && !isShare(g): // the producers of clients before Kafka 2.5 name no member
		return nil
	case g == nil && req.Generation < 0: // a consumer that assigns its partitions itself
		return nil
	case g == nil:
		return kerr.IllegalGeneration
	}
	switch err := g.checkOffsetCommit(req); err {
	case kerr.RebalanceInProgress:
		return nil
	case kerr.StaleMemberEpoch:
		return kerr.IllegalGeneration
	default:
		return err
	}
}
