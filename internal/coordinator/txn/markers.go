package txn

import (
	"ottla/internal/base/topicpartition"
	"ottla/internal/coordinator/runner"
	"ottla/internal/protocol/records"
)

// A Cause says why a transaction has ended.
type Cause string

const (
	Committed Cause = "commit"  // its client committed it
	Aborted   Cause = "abort"   // its client aborted it
	TimedOut  Cause = "timeout" // it was open for longer than its client's transaction.timeout.ms
	Fenced    Cause = "fence"   // a new producer with its transactional id has begun
	// Resumed: it ended under another coordinator, which may have written some of the markers.
	Resumed Cause = "resume"
)

// WriteMarkers is a task: to write the marker that ends a transaction to each of its partitions.
// When all have it, or are gone, [MarkersWritten] is to be submitted. Until then no other
// transaction of the id begins. After that no marker may be written any more: it could end the next
// transaction, which has the same epoch if its client speaks the old protocol.
type WriteMarkers struct {
	TransactionalID string
	ProducerID      int64
	ProducerEpoch   int16 // of the markers
	Commit          bool
	Version         int8 // 2: the epoch of the markers is higher than that of the records
	Partitions      []topicpartition.ByName
	Cause           Cause
}

// MarkersWritten says that a [WriteMarkers] is done. It is answered with nil. It counts only if
// this machine gave that task: one that was loaded since has given it again.
type MarkersWritten struct{ *WriteMarkers }

// writeMarkers begins to end the transaction in its partitions.
func (m *Machine) writeMarkers(t *transaction, why Cause) {
	t.ended = m.now
	t.markers = &WriteMarkers{
		TransactionalID: t.id, ProducerID: t.last.ProducerID, ProducerEpoch: t.last.ProducerEpoch, Commit: t.state() == prepareCommit,
		Version: int8(t.last.ClientTransactionVersion), Partitions: t.sorted(), Cause: why,
	}
	m.out.Tasks = append(m.out.Tasks, t.markers)
}

// markersWritten completes a transaction, once the log takes records.
func (m *Machine) markersWritten(w MarkersWritten) {
	t := m.ids.use(w.TransactionalID)
	switch {
	case t == nil || t.markers != w.WriteMarkers:
	case m.writable:
		m.complete(t)
	default:
		m.timers.Set(timer{writtenTimer, t.id}, m.now.Add(runner.PutOff))
	}
}

// complete notes that all markers of a transaction are written, and performs the operations that
// wait for that.
func (m *Machine) complete(t *transaction) {
	t.markers = nil
	v := t.next(completed(t.state() == prepareCommit))
	v.TransactionPartitions = []records.PartitionsSchema{}
	if v.NextProducerID >= 0 {
		v.ProducerID, v.ProducerEpoch, v.NextProducerID = v.NextProducerID, 0, -1
	}
	m.write(t.id, v, t.lastEpoch)
	m.wakeWaiting(t)
}
