package group

import (
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/coordinator/runner"
	"ottla/internal/record"
)

// EndTxn is the marker that ends a transaction in this partition: its offsets are committed or
// dropped. It is answered with an int16, the error code.
type EndTxn struct {
	ProducerID    int64
	ProducerEpoch int16
	record.EndTxnMarker
	Version int8 // see [record.Fence.Judge]
}

// A fence keeps late markers and commits of a producer out.
type fence struct {
	record.Fence
	heard time.Time // when the producer's last record was written here
}

// fenceMemory is how long the fence of a producer is kept after its last transaction. Nothing is on
// its way for so long.
const fenceMemory = time.Hour

func (m *Machine) endTxn(req EndTxn) int16 {
	verdict := record.Fresh
	if f := m.offsets.fences[req.ProducerID]; f != nil {
		verdict = f.Judge(req.ProducerEpoch, req.EndTxnMarker, req.Version)
	}
	switch verdict {
	case record.StaleProducer:
		return kerr.InvalidProducerEpoch.Code
	case record.StaleCoordinator:
		return kerr.TransactionCoordinatorFenced.Code
	}
	for commit, j := range m.joining {
		j.over = j.over || commit.ProducerID == req.ProducerID && record.Ends(req.ProducerEpoch, req.Version, commit.ProducerEpoch)
	}
	if verdict == record.Repeated {
		return 0
	}
	m.abortIfMarkerLost(req.ProducerID, req.ProducerEpoch, true)
	m.writeMarker(req.ProducerID, req.ProducerEpoch, req.EndTxnMarker)
	return 0
}

func (m *Machine) writeMarker(producerID int64, epoch int16, marker record.EndTxnMarker) {
	txn := runner.Txn{ProducerID: producerID, ProducerEpoch: epoch, End: &marker}
	m.out.Records = append(m.out.Records, runner.Record{Txn: &txn})
	m.replayEnd(&txn)
}

// ReportLostMarker is a task: to report that the offsets of a producer's transaction were dropped,
// since its marker was lost.
type ReportLostMarker struct{ ProducerID int64 }

// abortIfMarkerLost aborts a producer's open transaction if its next record belongs to a later one,
// whose outcome it would share. See [record.Fence.LacksMarker].
func (m *Machine) abortIfMarkerLost(producerID int64, epoch int16, isMarker bool) {
	if f := m.offsets.fences[producerID]; f != nil && f.LacksMarker(epoch, isMarker) {
		m.writeMarker(producerID, f.ProducerEpoch, record.EndTxnMarker{CoordinatorEpoch: max(f.CoordinatorEpoch, 0)})
		m.out.Tasks = append(m.out.Tasks, ReportLostMarker{producerID})
	}
}

// replayEnd applies a marker.
func (m *Machine) replayEnd(txn *runner.Txn) {
	for id := range m.offsets.pending[txn.ProducerID] {
		m.touch(id)
	}
	m.offsets.end(txn.ProducerID, txn.End.Commit)
	f := m.fence(txn)
	f.CoordinatorEpoch, f.Open = txn.End.CoordinatorEpoch, false
}

// fence returns the fence of a producer that has written a record, with the record's epoch.
func (m *Machine) fence(txn *runner.Txn) *fence {
	f := m.offsets.fences[txn.ProducerID]
	if f == nil {
		f = &fence{Fence: record.Fence{CoordinatorEpoch: -1}}
		m.offsets.fences[txn.ProducerID] = f
	}
	f.ProducerEpoch, f.heard = txn.ProducerEpoch, m.now
	return f
}

// forgetFences forgets producers that have not been heard of for long.
func (m *Machine) forgetFences() {
	maps.DeleteFunc(m.offsets.fences, func(_ int64, f *fence) bool { return !f.Open && m.now.Sub(f.heard) >= fenceMemory })
}
