package queue

import (
	"ottla/internal/coordinator/share"
	"ottla/internal/protocol"
)

// noteMissedLocked remembers the unfinished records below the log start offset, before the state
// skips them.
func (p *partition) noteMissedLocked(logStart int64) {
	if first, next, count := p.mu.state.Unfinished(logStart); count > 0 {
		p.mu.missed = p.mu.missed.With(protocol.Miss{From: first, To: next, Records: count})
	}
}

// reportMissed is called before changes are stored, with the records that those skip. Afterwards no
// leader could tell them from finished ones.
func (p *partition) reportMissed(missed protocol.Miss) {
	if missed.Records > 0 && p.set.o.Missed != nil {
		p.set.o.Missed(p.ctx, p.key, missed)
	}
}

// Serves reports whether a share-partition is in use here. If so, it reports its misses itself.
func (s *Set) Serves(key share.Key) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.partitions[key] != nil
}
