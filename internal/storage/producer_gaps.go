package storage

import "ottla/internal/storage/integrity"

// This file has what a log does about lost transaction markers between two replays. See
// [integrity.UnresolvedTxns].

// InterruptTxnsOfLostTail makes the open transactions unresolved, if the log has lost records at
// its end that were once whole on the disk. It is for a log without another replica, before its
// first append: the markers may have been in the tail, and no coordinator sends them again.
//
// After an *ExhaustedError it must be called again before any append. A lost tail leaves no gap, so
// only the marker of the transactions tells a later start where it was.
func (l *Log) InterruptTxnsOfLostTail() error {
	end := l.End().Offset
	if _, open := l.producers.FirstUnstable(end); !open {
		return nil
	}
	if err := l.lockBoth(); err != nil {
		return err
	}
	defer l.unlockBoth()
	// The mark may be all that is left of a loss which an earlier start has found.
	marked := l.Integrity().LacksTail && !l.Integrity().Recreated
	if _, lost := l.integrity.LostTo(); !lost && !marked {
		if corrupt, err := l.segments.active().TailMayHideMarker(end); err != nil || !corrupt {
			return err
		}
	}
	l.producers.interruptAtEnd()
	l.integrity.logUnresolved()
	return l.integrity.save(integrity.ProducersPart)
}

// interruptAtEnd ends the open transactions at the log's end, as unresolved ones. The append lock
// is held.
func (p *Producers) interruptAtEnd() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if first, ok := p.mu.state.EndOpenTxns(); ok {
		p.integrity.update(func(s *integrity.State) { s.InterruptAtEnd(first, p.extent.endOffset()) })
	}
}

// EndAtLostMarker shortens the slice to the batches before the first gap that has held the marker
// of an aborted transaction, and reports whether it did. aborted is in the order of the markers,
// and none of them is before the slice. Errors are those of the disk.
//
// A consumer takes all records of the producer for aborted until it meets the marker or the end of
// the response. The gap is found by the batch headers, as the object store has no list of gaps.
func (s *Slice) EndAtLostMarker(aborted []AbortedTxn) (shortened bool, err error) {
	if len(aborted) == 0 {
		return false, nil
	}
	w := s.pin.Walk(s.pos, s.pin.Segment().Size())
	defer w.Close()
	for len(aborted) > 0 {
		h, pos, err := w.Next()
		switch {
		case pos >= s.pos+int64(s.size):
			return false, nil
		case err != nil && pos == s.pos:
			return false, err
		case err != nil, aborted[0].LastOffset < h.BaseOffset: // the next read meets the error, and reports it
			s.size = int(pos - s.pos)
			return true, nil
		}
		for len(aborted) > 0 && aborted[0].LastOffset <= h.LastOffset() {
			aborted = aborted[1:]
		}
	}
	return false, nil
}
