package state

import (
	"math"
	"slices"
)

// A log that copies its segments is compacted only in the store, and only by records that are in
// the store. So no election loses the record that has replaced another. Segments that the local
// retention keeps are left alone: a consumer that reads a value on a disk has to find its tombstone
// later, also if that has left the disk meanwhile.
//
// The disks of a topic may have been compacted before it had tiered storage, each to another
// offset. One may lack a tombstone whose value another one still has, and copies. owedCompaction
// and standsInFor keep such a value from reappearing. Likewise, one may have forgotten an aborted
// transaction whose records another one copies: see firstWithUnknownAborts.

// owedCompaction returns the offset up to which a disk has yet to be compacted before its segments
// are copied, or 0. Else the copies would not stand in for it.
func (p *Partition) owedCompaction(r *Replica) (to int64) {
	if r.Compact && r.Purged > r.LocalStart {
		to = r.Purged
	}
	if s := p.firstWithUnknownAborts(r); s != nil && r.Leads {
		to = max(to, min(r.Rewritten, s.LastOffset+1)) // a mirror may not reach Rewritten for long
	}
	if to <= r.CompactedTo {
		return 0
	}
	return to
}

// firstWithUnknownAborts returns the first stored segment that may have aborted records of which
// neither the store nor a replica's disk knows the outcome; nil if there is none. A follower keeps
// its own segments until the store has the markers. A leader copies its own in that one's place.
func (p *Partition) firstWithUnknownAborts(r *Replica) *Segment {
	if !r.Compact || r.Rewritten <= r.LocalStart {
		return nil
	}
	path, end := p.Path(r.LocalStart, r)
	for _, s := range path {
		if end < r.Rewritten && s.CompactedTo <= s.LastOffset {
			return s
		}
	}
	return nil
}

// standsInFor reports whether a replica may delete its records from an offset on for a segment.
func (s *Segment) standsInFor(r *Replica, from int64) bool {
	hasDeletedValues := r.Compact && max(from, s.CompactedTo) < r.Purged
	return s.CompactedTo <= r.End && !s.isForeignTo(r) && !hasDeletedValues
}

// CleanTo returns the first offset of a log whose record may replace or delete others that the
// segments of a path, from the floor on, still have.
func CleanTo(path []*Segment, log Lineage) int64 {
	if len(path) == 0 {
		return 0
	}
	to := path[len(path)-1].EndIn(log)
	for _, s := range path {
		to = min(to, max(s.CompactedFor(log), s.BaseOffset)) // what lies before a segment replaces nothing in it
	}
	return to
}

// EpochsNeededFrom returns an offset from which on a replica needs its leader epochs to tell its
// own segments from those of another history. A segment that is wholly compacted needs only the
// epochs of its compaction and the later ones: see [Segment.neverIn]. Any other needs all of its
// own, and so may one that the partition does not know yet, in a gap.
func (p *Partition) EpochsNeededFrom(r *Replica) int64 {
	if !r.Compact || p.BoundsIn(r) != p.bounds {
		return 0
	}
	_, from := p.Path(max(p.bounds.Floor, r.First), r)
	for _, s := range p.segments {
		if s.CompactedTo > s.LastOffset {
			from = min(from, r.FirstAbove(min(s.CompactedIn, s.CompactedBy)))
		} else {
			from = min(from, s.BaseOffset)
		}
	}
	return from
}

// isReplaced reports whether better compacted segments have all offsets of one from the floor on.
// It is not if it has other records than the log: their leader may need them.
func (p *Partition) isReplaced(s *Segment, log Lineage, floor int64) bool {
	for at := max(s.BaseOffset, floor); at <= s.LastOffset; {
		by := p.Find(at, log)
		if by == nil || by.CompactedFor(log) <= 0 || !by.replaces(s, log) {
			return false
		}
		at = by.EndIn(log)
	}
	return s.EndIn(log) > s.LastOffset
}

// UncompactedTo returns the offset up to which a log has to be compacted, so that no readable
// segment has a record that a later one below offset to replaces. It is 0 if that is so already.
func (p *Partition) UncompactedTo(log Lineage, to int64) (end int64) {
	for _, s := range p.segments[:p.firstFrom(to)] {
		if s.State == Copied && s.CompactedFor(log) < to {
			end = max(end, to, s.EndIn(log)) // a segment is replaced only as a whole
		}
	}
	return end
}

// dueForCompaction returns the segments that may be compacted, if it is time for that. They include
// the condemned ones, whose values an undeletion would otherwise bring back without their
// tombstones. Source: Kafka's LogCleanerManager.
func (p *Partition) dueForCompaction(r *Replica, now int64) []*Segment {
	first := max(p.BoundsIn(r).Floor, r.First)
	path, _ := p.Path(first, r)
	if slices.ContainsFunc(path, func(s *Segment) bool { return s.writerEpoch() > r.Epoch }) {
		return nil // a successor that writes no Lead would neither read nor delete the result
	}
	// The age of a compacted segment says nothing: one without records counts from its upload.
	onDisks := p.retainedFrom(r, r.Local, max(first, CleanTo(path, r)), now)
	requested := p.UncompactedTo(r, r.RequestedTo)
	if i := slices.IndexFunc(path, func(s *Segment) bool {
		if r.Total.Hold.keeps(s.EndIn(r)) {
			return true
		}
		// A segment without records has nothing to protect.
		return s.EndIn(r) > onDisks && s.BaseOffset >= requested || r.MinCompactionLag > 0 && s.Size > 0 && now-s.RetentionTime(r.CountsArrival) < r.MinCompactionLag.Milliseconds()
	}); i >= 0 {
		path = path[:i]
	}
	clean, all, dirty, urgent := CleanTo(path, r), int64(0), int64(0), false
	for _, s := range path {
		if all += s.Size; s.EndIn(r) > clean {
			dirty += s.Size
			late := r.MaxCompactionLag < math.MaxInt64 && s.MaxTimestamp >= 0 && now-s.MaxTimestamp > r.MaxCompactionLag.Milliseconds()
			urgent = urgent || late || clean < requested || s.isForeignTo(r) // followers delete nothing after a foreign one
		}
	}
	if !urgent && float64(dirty) <= r.MinDirtyRatio*float64(all) {
		return nil
	}
	return path
}
