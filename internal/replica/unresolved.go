package replica

import "ottla/internal/storage"

// A log may have lost transaction markers, see [integrity.UnresolvedTxns]. This file keeps readers
// from taking the records around such a gap for what they are not.

// limitAtUnresolved returns up to where a reader at offset may read, at most upTo. It is a
// *storage.CorruptError if a read_committed consumer has reached unresolved transactions, or a
// follower their gap.
func limitAtUnresolved(log *storage.Log, i Isolation, offset int64, upTo storage.Position) (storage.Position, error) {
	if i == ReadUncommitted || i == ReadCommitted && offset < upTo.Offset { // the last stable offset is before them
		return upTo, nil
	}
	u, ok := log.IntegrityKeeper().Unresolved()
	switch {
	case !ok:
	case i == ReadCommitted && offset >= u.First, i == ReadReplica && offset == u.From:
		return upTo, &storage.CorruptError{Path: log.Path(), Reason: u.String()}
	case i == ReadReplica && offset < u.From && u.From < upTo.Offset:
		return storage.Position{Offset: u.From, Pos: -1}, nil
	}
	return upTo, nil
}

// addAborted completes the result of a read_committed read from offset on with its aborted
// transactions. If the marker of one is missing from the log, the records end before that gap.
func (r *ReadResult) addAborted(log *storage.Log, offset int64, upTo storage.Position) error {
	from := max(offset, r.Slice.FirstOffset) // a marker before the first batch ends nothing in the response
	r.Aborted = r.Slice.AbortedWithin(from, upTo.Offset)
	if len(log.Integrity().Ranges) == 0 {
		return nil
	}
	shortened, err := r.Slice.EndAtLostMarker(r.Aborted)
	if err != nil {
		r.Slice.Release()
	}
	r.Older = r.Older || shortened // more bytes will not come by waiting
	return err
}

// HasUnresolvedTxns reports whether the outcome of some transactions in the replica is unknown.
func (p *Partition) HasUnresolvedTxns() (unresolved bool) {
	if log := p.view.Load().log; log != nil {
		_, unresolved = log.IntegrityKeeper().Unresolved()
	}
	return unresolved
}
