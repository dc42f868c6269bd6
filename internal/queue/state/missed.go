package state

// Unfinished returns the records that [Partition.SkipTo] would give up: the first offset, the one
// after the last, and their number.
func (p *Partition) Unfinished(logStart int64) (first, next, count int64) {
	for i := 0; i < len(p.spans) && p.spans[i].first < logStart; i++ {
		s := &p.spans[i]
		if s.state.finished() || s.state == Acquired || s.state == Archiving {
			continue
		}
		if count == 0 {
			first = s.first
		}
		next = min(s.next, logStart)
		count += next - s.first
	}
	return first, next, count
}
