package state

import (
	"cmp"
	"slices"

	"ottla/internal/base/uuid"
)

// Name returns the part of a name that all segments of the partition share.
func (p *Partition) Name() SegmentName { return p.name }

// Epoch returns the leader epoch that may write, NoEpoch before the first Lead.
func (p *Partition) Epoch() int32 { return p.epoch }

// Bounds returns the bounds, and the leader epoch that has set them; NoEpoch before the first Move.
func (p *Partition) Bounds() (b Bounds, epoch int32) { return p.bounds, p.movedIn }

// BoundsIn returns the bounds as they apply to a log. After an unclean election, or a power failure
// under acks=1, it may have later records at offsets that were condemned. Those are spared.
func (p *Partition) BoundsIn(log Lineage) Bounds {
	b, later := p.bounds, log.FirstAbove(p.movedIn)
	b.Start, b.Floor = min(b.Start, later), min(b.Floor, later)
	return b
}

// SeenAt returns a time at which the topic existed, ms.
func (p *Partition) SeenAt() int64 { return p.seenAt }

// HasServed reports whether a leader is known to have served the partition. Brokers that write no
// Lead show that only by their deletions.
func (p *Partition) HasServed() bool { return p.served || p.bounds.Floor > 0 || p.deletedTo > 0 }

// IsGone reports whether the topic is deleted, and the store has nothing of the partition.
func (p *Partition) IsGone() bool { return p.bounds.Phase == Dropped && len(p.segments) == 0 }

// Size returns the bytes of the Copied segments.
func (p *Partition) Size() int64 { return p.size }

// Len returns the number of segments, whatever their state.
func (p *Partition) Len() int { return len(p.segments) }

// Segments returns all segments, whatever their state, by base offset. The caller owns the slice.
func (p *Partition) Segments() []*Segment { return slices.Clone(p.segments) }

// StateOf returns the state of a segment; Deleted if it is unknown.
func (p *Partition) StateOf(id uuid.UUID) SegmentState {
	if s := p.byID[id]; s != nil {
		return s.State
	}
	return Deleted
}

// around returns a run of segments that includes all which span an offset.
func (p *Partition) around(offset int64) []*Segment {
	return p.segments[p.firstFrom(offset-p.widest):p.firstFrom(offset+1)]
}

// Find returns the segment that has a log's record at an offset, nil if none can be read. Of
// several it returns the one that is compacted best, or else the one that begins last.
func (p *Partition) Find(offset int64, log Lineage) (found *Segment) {
	for _, s := range slices.Backward(p.around(offset)) {
		if s.State != Copied || s.LastOffset < offset || s.EndIn(log) <= offset {
			continue
		}
		if found == nil || max(s.CompactedTo, found.CompactedTo) > 0 && s.replaces(found, log) {
			found = s
		}
	}
	return found
}

// FindWrittenIn returns the segment that has the record at offset of a leader epoch; of several,
// the one that was copied last. After unclean elections it may go on with other records than the
// leader has, which tells so when they are compared. If there is none, a compacted segment with
// another epoch there will do: replicas of a compacted log differ in where epochs begin.
func (p *Partition) FindWrittenIn(offset int64, epoch int32) *Segment {
	var exact, compacted *Segment
	for _, s := range p.around(offset) {
		if s.State != Copied || offset > s.LastOffset {
			continue
		}
		if s.epochAt(offset) == epoch && (exact == nil || s.Changed > exact.Changed) {
			exact = s
		}
		if s.CompactedTo > 0 && (compacted == nil || s.Changed > compacted.Changed) {
			compacted = s
		}
	}
	return cmp.Or(exact, compacted)
}

// Path returns the segments that a reader of a log goes through from an offset on, and the first
// offset that it cannot read from the store.
func (p *Partition) Path(from int64, log Lineage) (path []*Segment, end int64) {
	for s := p.Find(from, log); s != nil; s = p.Find(from, log) {
		path, from = append(path, s), s.EndIn(log)
	}
	return path, from
}

// After returns the first segment of a log that begins after an offset, nil if there is none.
func (p *Partition) After(offset int64, log Lineage) *Segment {
	for _, s := range p.segments[p.firstFrom(offset+1):] {
		if s.State == Copied && s.EndIn(log) > s.BaseOffset {
			return s
		}
	}
	return nil
}

// Newest returns the readable segment that was copied in the latest leader epoch, and of these the
// last; nil if there is none. Segments below the floor come last: a gap may follow them.
func (p *Partition) Newest() (newest *Segment) {
	rank := func(s *Segment) int32 {
		if s.LastOffset < p.bounds.Floor && s.epochAt(s.LastOffset) <= p.movedIn {
			return NoEpoch
		}
		return s.writerEpoch()
	}
	for _, s := range p.segments {
		if s.State == Copied && (newest == nil || cmp.Or(cmp.Compare(rank(s), rank(newest)), cmp.Compare(s.LastOffset, newest.LastOffset)) > 0) {
			newest = s
		}
	}
	return newest
}

// StoredTo returns the offset after the last record of any readable segment, whatever its history;
// 0 if there is none.
func (p *Partition) StoredTo() (to int64) {
	for _, s := range p.segments {
		if s.State == Copied {
			to = max(to, s.LastOffset+1)
		}
	}
	return to
}

// writerEpoch returns the leader epoch in which a segment was copied, or else a lower bound of it.
func (s *Segment) writerEpoch() int32 { return max(s.CopiedIn, s.NewestEpoch()) }

// IsAheadOf reports whether the store has records that a newly elected log lacks. The store wins
// then: the log has to continue after its end. The log has the offsets [start, end), and latest is
// its last leader epoch before this election.
//
// A log with a later epoch than a segment's writer descends from a leader that has made this
// comparison. If it lacks the segment all the same, that belongs to an abandoned history.
func (p *Partition) IsAheadOf(log Lineage, start, end int64, latest int32) bool {
	return slices.ContainsFunc(p.segments, func(s *Segment) bool {
		return s.State == Copied && s.LastOffset >= start && s.writerEpoch() >= latest && !s.IsIn(log, end)
	})
}

// MayComplete reports whether the leader may record an unfinished copy as Copied, if the store has
// all its objects. The record that did so may have been lost. The arguments are as for IsAheadOf.
//
// The records of the copy were committed. But a leader in between may have gone on without them,
// and the copy would then give their offsets a second history.
func (p *Partition) MayComplete(s *Segment, log Lineage, end int64, latest int32) bool {
	switch {
	case s.State != Copying || s.CopiedIn >= p.epoch: // the leader finishes its own
		return false
	case s.CopiedIn == NoEpoch || s.IsIn(log, end):
		return true
	}
	return s.CopiedIn >= latest && !slices.ContainsFunc(p.segments, func(later *Segment) bool {
		return later.State == Copied && later.writerEpoch() > s.CopiedIn
	})
}
