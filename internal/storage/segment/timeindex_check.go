package segment

// Retention goes by a segment's largest timestamp, and the time index that has it has no checksum.
// An entry is checked against the batch that it names. That does not notice an index that has lost
// its last entries, so the batches after that one are checked too. As a rule they are few: the
// newest batch has the largest timestamp.

// exceeds reports whether a batch that begins in bytes [pos, end) has a timestamp above ts, ms. It
// stops at corruption, which is for readers to meet.
func (p *Pin) exceeds(pos, end, ts int64) bool {
	w := p.Walk(pos, p.s.Size())
	defer w.Close()
	for {
		h, at, err := w.Next()
		if err != nil || at >= end {
			return false
		}
		if h.MaxTimestamp > ts {
			return true
		}
	}
}

// largestRefuted reports whether the batches before byte end contradict the largest timestamp that
// was loaded from the time index of an active segment.
func (a *Active) largestRefuted(p *Pin, end int64) bool {
	x := &a.mu.index
	h, pos, err := p.Find(x.maxTimestampOffset, a.Size())
	return err == nil && (h.MaxTimestamp != x.maxTimestamp || p.exceeds(pos, end, x.maxTimestamp))
}
