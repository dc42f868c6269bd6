package txn

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/records"
)

// epochBumpSince is the version of EndTxn since which the epoch rises with the end of a
// transaction. Its clients speak the protocol of transaction.version 2 (KIP-890).
const epochBumpSince = 5

// endTxn commits or aborts a transaction.
func (m *Machine) endTxn(op Op, req *kmsg.EndTxnRequest) {
	t := m.ids.use(req.TransactionalID)
	switch {
	case t == nil:
		m.refuseOther(t, op, req.ProducerID)
	case req.Version < epochBumpSince:
		m.endOld(t, op, req)
	default:
		m.endNew(t, op, req)
	}
}

// endOld serves clients whose epoch stays the same. They may repeat a request, and nothing tells a
// repeated one from one that ends the next transaction.
func (m *Machine) endOld(t *transaction, op Op, req *kmsg.EndTxnRequest) {
	switch {
	case !t.isCurrent(req.ProducerID, req.ProducerEpoch):
		m.refuseOther(t, op, req.ProducerID)
	case t.state() == ongoing:
		m.end(t, t.next(prepared(req.Commit)), asked(req.Commit))
		m.replyEnded(t, req)
	case t.state() == prepared(req.Commit):
		m.wait(t, op)
	case t.state() == completed(req.Commit):
		m.replyEnded(t, req)
	default:
		m.refuse(op, kerr.InvalidTxnState)
	}
}

// endNew serves clients whose epoch rises. A request with the epoch before the current one was
// carried out, and is answered again. One with the current epoch is new: it ends a transaction, or
// aborts one to which no partition was added. (In a comment beside TransactionCoordinator Apache
// has the same as a table.)
func (m *Machine) endNew(t *transaction, op Op, req *kmsg.EndTxnRequest) {
	repeated := t.isRepeated(req)
	switch {
	case repeated && !t.ending() && t.last.ProducerEpoch > maxEpoch: // it was aborted for its client, to which no epoch is left
		m.refuse(op, kerr.ProducerFenced)
	case repeated && t.state() == completed(req.Commit):
		m.replyEnded(t, req)
	case repeated && t.state() == prepared(req.Commit):
		m.wait(t, op)
	case repeated && req.Commit:
		// A timeout or a new producer has aborted it. Kafka Streams recovers from this error, and
		// shuts down at INVALID_TXN_STATE. Source: KAFKA-20785.
		m.refuse(op, kerr.ProducerFenced)
	case repeated:
		m.refuse(op, kerr.InvalidTxnState)
	case !t.isCurrent(req.ProducerID, req.ProducerEpoch):
		m.refuseOther(t, op, req.ProducerID)
	case t.ending(): // the transaction before
		m.wait(t, op)
	case req.Commit && t.state() != ongoing:
		m.refuse(op, kerr.InvalidTxnState)
	case t.last.ProducerEpoch >= maxEpoch && op.NewProducerID == nil:
		m.reply(NeedProducerID{})
	default:
		next := t.raised(prepared(req.Commit))
		if t.last.ProducerEpoch >= maxEpoch {
			next.NextProducerID = *op.NewProducerID
		}
		m.end(t, next, asked(req.Commit))
		m.replyEnded(t, req)
	}
}

// isRepeated reports whether the request has ended the last transaction already. Its client may
// have got a new producer id by that, because there was no epoch left.
func (t *transaction) isRepeated(req *kmsg.EndTxnRequest) bool {
	v := t.last
	switch {
	case t.state() == empty || t.state() == ongoing:
		return false
	case req.ProducerID == v.ProducerID:
		return req.ProducerEpoch == v.ProducerEpoch-1
	}
	return !t.ending() && req.ProducerID == v.PreviousProducerID && req.ProducerEpoch == maxEpoch && v.ProducerEpoch == 0
}

func prepared(commit bool) state {
	if commit {
		return prepareCommit
	}
	return prepareAbort
}

func completed(commit bool) state {
	if commit {
		return completeCommit
	}
	return completeAbort
}

func asked(commit bool) Cause {
	if commit {
		return Committed
	}
	return Aborted
}

// replyEnded answers an EndTxn with the id and the epoch for the next transaction.
func (m *Machine) replyEnded(t *transaction, req *kmsg.EndTxnRequest) {
	resp := req.ResponseKind().(*kmsg.EndTxnResponse)
	resp.ProducerID, resp.ProducerEpoch = t.last.ProducerID, t.last.ProducerEpoch
	if t.last.NextProducerID >= 0 {
		resp.ProducerID, resp.ProducerEpoch = t.last.NextProducerID, 0
	}
	m.reply(resp)
}

// raised returns a copy of the last record with another state and the next epoch. The markers have
// that epoch, so that they fence what the producer sent before.
func (t *transaction) raised(s state) *records.TransactionLogValue {
	v := t.next(s)
	v.ProducerEpoch++
	v.ClientTransactionVersion = 2
	return v
}

// abort ends an open transaction whose client did not ask for it. The client is fenced.
func (m *Machine) abort(t *transaction, why Cause) {
	v := t.raised(prepareAbort)
	if m.version() < 2 {
		v.ClientTransactionVersion = 0
	}
	m.end(t, v, why)
}

// end writes how a transaction ends, and has its markers written.
func (m *Machine) end(t *transaction, v *records.TransactionLogValue, why Cause) {
	if t.state() != ongoing {
		v.TransactionStartTimestampMs = m.now.UnixMilli() // nothing was added to it
		v.TransactionPartitions = []records.PartitionsSchema{}
	}
	lastEpoch := t.lastEpoch
	if v.ProducerEpoch > t.last.ProducerEpoch {
		lastEpoch = t.last.ProducerEpoch
	} else {
		v.ClientTransactionVersion = 0
	}
	m.timers.Cancel(timer{timeoutTimer, t.id})
	m.write(t.id, v, lastEpoch)
	m.writeMarkers(t, why)
}
