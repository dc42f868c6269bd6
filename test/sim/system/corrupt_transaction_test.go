//go:build slow

package system

import (
	"fmt"
	"slices"
	"time"

	"ottla/internal/protocol/records"
	"ottla/internal/record"
)

// transactionDamage has the cases of corruptReplicas in which one batch of an open transaction
// becomes corrupt on a follower.
var transactionDamage = map[string]func(*producer, *transactor, *partition){
	"aborted":     corruptAborted,
	"coordinator": corruptCoordinator,
}

// corruptAborted kills the follower, which then gets the abort marker of a transaction whose batch
// it has not replayed.
func corruptAborted(w *producer, t *transactor, p *partition) {
	follower := w.machine(pick(w.rng, w.awaitSettled()[p.partitionID].replicasIn("follower")...))
	txn := &openTransaction{transaction: &transaction{id: *t.transactionalID}}
	t.valueBytes = 64 << 10 // it bypasses the journal, which would restore it
	if t.send(t.newBatch(p, txn.transaction)) != nil {
		return
	}
	w.sendSingly(p, 1)
	endFault, restart := w.beginFault(), follower.count(&follower.faults.down)
	follower.kill()
	w.flipBatch(follower, p.topicName, w.rng, t.hasWritten)
	_ = t.end(txn, false) // else it times out
	w.sleep(5 * time.Second)
	restart()
	endFault()
	w.awaitRejoin(follower, p)
	w.awaitRepairs()
}

// corruptCoordinator has the follower become the group coordinator. That writes the transaction's
// marker only once it has loaded the partition.
func corruptCoordinator(w *producer, t *transactor, p *partition) {
	t.offset = t.history.newGroupOffset(fmt.Sprint("group-", t.number), p)
	txn := &openTransaction{transaction: &transaction{id: *t.transactionalID}}
	defer t.settleOffset(txn)
	if t.addOffset(txn) != nil {
		return
	}
	w.sleep(time.Second) // until reads go to the file
	for id, s := range w.awaitSettled() {
		if at := slices.IndexFunc(s.isr, func(broker int32) bool { return broker != s.leader }); id.topicName == records.GroupTopic && at >= 0 {
			w.flipBatch(w.machine(s.isr[at]), id.topicName, w.rng, t.hasWritten)
			w.elect(map[partitionID]int32{id: s.isr[at]})
		}
	}
	_ = t.end(txn, true) // the transaction has the outcome
	_ = t.retry("fetch the group's offset", func() error {
		_, err := t.offset.fetch(t.client)
		return err
	})
}

// hasWritten reports whether a batch has records of the producer.
func (p *transactor) hasWritten(h record.Header) bool {
	return h.ProducerID == p.id && !h.Attributes.Control()
}
