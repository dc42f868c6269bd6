package storage

import (
	"cmp"
	"slices"

	"ottla/internal/record"
)

// A replica that begins after the last record of an open transaction cannot learn of it from the
// log. In a partition with a coordinator that does no harm, since the marker comes anyway. A
// mirror's leader writes the markers itself at a failover, and a copy of that mirror may still have
// the records. So its followers take such transactions over from it.

// TxnsBefore returns the transactions that began below offset start and are open at offset at, with
// only their producer id, producer epoch and first offset. It may leave out those whose marker is
// below the high watermark.
func (l *Log) TxnsBefore(start, at int64) (open []ProducerState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range l.mu.producers.txns {
		if p := l.mu.producers.byID[t.producerID]; p != nil && t.first.Offset < start && (t.last < 0 || t.last >= at) {
			open = append(open, ProducerState{ProducerID: t.producerID, ProducerEpoch: p.epoch, CurrentTxnStartOffset: t.first.Offset})
		}
	}
	return open
}

// InheritTxns takes over what [Log.TxnsBefore] has returned on the leader for this log's end, and
// saves it. It skips the producers that the log knows: their later batches have told it more.
// Errors are those of the disk.
func (l *Log) InheritTxns(open []ProducerState) error {
	if err := l.lock(); err != nil {
		return err
	}
	l.mu.Lock()
	changed := l.mu.producers.inherit(open)
	l.mu.Unlock()
	end := l.End().Offset
	if changed {
		l.snapshotProducers(end)
	}
	l.unlock()
	if !changed {
		return nil
	}
	if err := l.Flush(end); err != nil {
		return err
	}
	l.flushing <- struct{}{} // Flush has written no snapshot if the records were durable already
	defer func() { <-l.flushing }()
	if err := l.writeSnapshots(l.RecoveryPoint()); err != nil {
		return l.health.judge(err)
	}
	return nil
}

// inherit opens the transactions of unknown producers, and reports whether there were any.
func (s *producers) inherit(open []ProducerState) (changed bool) {
	for _, t := range open {
		if s.byID[t.ProducerID] != nil {
			continue
		}
		first := record.Header{
			BaseOffset: t.CurrentTxnStartOffset, Attributes: record.FlagTransactional, MaxTimestamp: record.NoTimestamp,
			ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch,
		}
		s.data(&first, Position{Offset: first.BaseOffset, Pos: -1})
		changed = true
	}
	slices.SortFunc(s.txns, func(a, b txn) int { return cmp.Compare(a.first.Offset, b.first.Offset) })
	return changed
}
