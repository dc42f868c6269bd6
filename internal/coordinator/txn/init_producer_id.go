package txn

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// initProducerID gives a producer its id and an epoch that fences all producers before it. An open
// transaction of theirs is aborted first.
//
// A client that names its producer id and epoch goes on after an error (KIP-360). It is refused if
// another producer has come since.
func (m *Machine) initProducerID(op Op, req *kmsg.InitProducerIDRequest) {
	id := *req.TransactionalID
	t := m.ids.use(id)
	if t == nil {
		if !m.admit(op, id) {
			return
		}
		if op.NewProducerID == nil {
			m.reply(NeedProducerID{})
			return
		}
		v := records.NewTransactionLogValue()
		v.ProducerID, v.PreviousProducerID = *op.NewProducerID, *op.NewProducerID
		m.begin(id, v, req)
		return
	}
	if req.ProducerID >= 0 && !t.mayGoOn(req.ProducerID, req.ProducerEpoch) {
		m.refuse(op, kerr.ProducerFenced)
		return
	}
	switch t.state() {
	case ongoing:
		m.abort(t, Fenced)
		op.onlyAborts = protocol.IsAdministrative(&req.UnknownTags)
		m.wait(t, op)
	case prepareCommit, prepareAbort:
		m.wait(t, op)
	default:
		m.renew(t, op, req)
	}
}

// mayGoOn reports whether the last producer of the id may be the one that asks. Its epoch is looked
// at later, unless a transaction is open: one that is another producer's must not be aborted for
// it. (Apache aborts it.)
func (t *transaction) mayGoOn(producerID int64, epoch int16) bool {
	if t.state() == ongoing {
		return t.isCurrent(producerID, epoch)
	}
	repeated := producerID == t.last.PreviousProducerID && epoch >= maxEpoch // the answer with the new producer id was lost
	return producerID == t.last.ProducerID || producerID == t.last.NextProducerID || repeated
}

// renew gives an id without an open transaction a new epoch, or a new producer id if there is no
// epoch left for clients.
func (m *Machine) renew(t *transaction, op Op, req *kmsg.InitProducerIDRequest) {
	current := req.ProducerID < 0 || req.ProducerEpoch == t.last.ProducerEpoch
	repeated := !current && req.ProducerEpoch == t.lastEpoch // the answer with the current epoch was lost
	v := t.next(empty)
	switch {
	case !current && !repeated:
		m.refuse(op, kerr.ProducerFenced)
		return
	case repeated && v.ProducerEpoch <= maxEpoch: // it is answered again
		v.PreviousProducerID = t.last.PreviousProducerID // this response may be lost as well
	case v.ProducerEpoch < maxEpoch:
		v.ProducerEpoch++
		// No producer follows an administrator's abort, so the id goes on showing how its last
		// transaction has ended. This is the second epoch after the fenced producer's, so no
		// request of that producer looks repeated.
		if op.onlyAborts && t.state() == completeAbort {
			v.TransactionStatus = int8(completeAbort)
		}
	case op.NewProducerID == nil:
		m.reply(NeedProducerID{})
		return
	default:
		v.ProducerID, v.ProducerEpoch = *op.NewProducerID, 0
	}
	m.begin(t.id, v, req)
}

// begin writes the state of a new producer and answers with it.
func (m *Machine) begin(id string, v *records.TransactionLogValue, req *kmsg.InitProducerIDRequest) {
	if v.TransactionTimeoutMs == 0 || !protocol.IsAdministrative(&req.UnknownTags) { // an administrator's is a placeholder
		v.TransactionTimeoutMs = req.TransactionTimeoutMillis
	}
	v.TransactionPartitions, v.TransactionStartTimestampMs, v.NextProducerID = nil, -1, -1
	m.write(id, v, req.ProducerEpoch)
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	resp.ProducerID, resp.ProducerEpoch = v.ProducerID, v.ProducerEpoch
	m.reply(resp)
}
