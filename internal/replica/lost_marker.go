package replica

import (
	"errors"
	"time"

	"ottla/internal/record"
	"ottla/internal/storage"
	"ottla/internal/storage/producerstate"
)

// A leader's log may have lost a transaction marker without a trace: in an unclean election, or
// with a tail that no recovery point covered. The coordinator has completed the transaction, and
// never sends the marker again. The producer's next epoch proves the loss, see
// [record.Fence.LacksMarker]. The leader then aborts the transaction, which would otherwise share
// the outcome of the next one.
//
// It does so even if the transaction was committed. Its last records may be lost with the marker,
// so a commit could serve a part of it. The marker is in the log, so all replicas agree.

// abortForLostMarker aborts the transaction that lost names, and reports that. It returns nil also
// if another marker has ended the transaction meanwhile.
func (p *Partition) abortForLostMarker(lost *storage.LostMarkerError, o AppendOptions) error {
	batch, h := abortMarker(lost.Producer)
	a, err := p.Append(batch, h, AppendOptions{LeaderEpoch: o.LeaderEpoch, Acks: o.Acks})
	if a.Duplicate || errors.As(err, new(*storage.InvalidProducerEpochError)) || errors.As(err, new(*storage.CoordinatorFencedError)) {
		return nil
	}
	if err != nil {
		return err
	}
	// A deposed leader lacks the markers that its successor has got. Its own is never committed.
	w := new(Waiter)
	report := func() {
		if _, err := w.Done(); err != nil && !errors.As(err, new(*NotEnoughReplicasError)) {
			return
		}
		p.set.logger.Error("a transaction is aborted, since its marker was lost: if it was committed, only read_uncommitted consumers get its records",
			"topic", p.topic, "partition", p.id, "producerId", lost.ProducerID, "firstOffset", lost.CurrentTxnStartOffset, "abortOffset", a.LastOffset)
		if log := p.view.Load().log; log != nil {
			log.IntegrityKeeper().ReportLoss(a.LastOffset)
		}
	}
	if p.Await(w, a.LeaderEpoch, a.LastOffset+1, report) {
		report()
	}
	return nil
}

// abortMarker returns a marker that aborts a producer's open transaction, and its header. It fences
// neither the producer nor its coordinator.
func abortMarker(s storage.ProducerState) ([]byte, record.Header) {
	marker := record.EndTxnMarker{CoordinatorEpoch: s.CoordinatorEpoch}
	if s.CoordinatorEpoch != producerstate.ForeignCoordinatorEpoch {
		marker.CoordinatorEpoch = max(s.CoordinatorEpoch, 0)
	}
	batch := record.AppendEndTxnBatch(nil, s.ProducerID, s.ProducerEpoch, marker, time.Now().UnixMilli())
	h, err := record.ParseHeader(batch)
	if err != nil {
		panic("replica: a marker of our own is invalid: " + err.Error())
	}
	return batch, h
}
