package state

import (
	"time"

	"ottla/internal/base/uuid"
)

// A Plan says what a replica is to do.
type Plan struct {
	// Release says that the replica needs nothing of tiered storage, and is an ordinary log from
	// now on. The other fields are zero then.
	Release bool
	// CopiedTo is the offset below which the store stands in for the replica's segments.
	CopiedTo int64
	// CompactDisk says that the replica's own segments may be compacted. Tombstones and transaction
	// markers have to stay.
	CompactDisk bool
	// CompactTo is the offset up to which they must be compacted before any is copied, or 0.
	CompactTo int64

	// Lead says that a leader has to write its Lead record, and ask again. The fields below are
	// only for a leader that has read it back, and is not fenced.
	Lead bool
	// Gap is the first run of readable offsets that neither the disk nor a recorded segment has.
	Gap Range
	// Copy says that sealed segments are to be copied, from CopiedTo up to the last stable offset.
	Copy bool
	// Deletion and Compact rest on the settings. Carry them out only when the controllers have
	// confirmed that these were current.
	Deletion Deletion
	// Compact are the segments that a round of compaction is to rewrite, from the floor on.
	Compact []*Segment
}

// A Range has the offsets [From, To).
type Range struct{ From, To int64 }

// IsEmpty reports whether the range has no offset.
func (r Range) IsEmpty() bool { return r.From >= r.To }

// A Deletion is carried out in the order of its fields. If a record has no effect, the rest is
// dropped.
type Deletion struct {
	Move *Bounds // to be recorded; nil if the bounds stay
	// Segments are to be recorded as Deleting, unless they are. Where [Partition.MayRemove] then
	// allows it, the objects are removed, and the segment is recorded as Deleted.
	Segments []*Segment
}

// IsEmpty reports whether there is nothing to do.
func (d *Deletion) IsEmpty() bool { return d.Move == nil && len(d.Segments) == 0 }

// Next returns what a replica is to do at time now, ms. The state must include all records that
// were written before the replica got its leader epoch and its settings.
func (p *Partition) Next(r *Replica, now int64) Plan {
	b := p.BoundsIn(r)
	if !r.Enabled && len(p.segments) == 0 && b.Start <= r.First && (r.First == r.LocalStart || !r.Damaged) {
		return Plan{Release: true}
	}
	plan := Plan{CopiedTo: p.CopiedTo(r), CompactDisk: true, Lead: r.Leads && p.NeedsLead(r.Epoch, true)}
	if r.copies() {
		plan.CompactTo = p.owedCompaction(r)
		plan.CompactDisk = plan.CompactTo > 0
	}
	if !p.isLedBy(r) {
		return plan
	}
	next := p.nextBounds(r, now)
	plan.Gap = p.gap(r, max(next.Start, r.First))
	plan.Deletion = Deletion{Move: p.moveTo(next), Segments: p.unneeded(r, next.Floor, now)}
	if plan.Copy = !plan.CompactDisk; plan.Copy && r.Compact {
		plan.Compact = p.dueForCompaction(r, now)
	}
	return plan
}

// NeedsLead reports whether the leader of an epoch has a Lead record to write. One that has written
// it for a recovery writes another when it is the first to serve.
func (p *Partition) NeedsLead(epoch int32, serving bool) bool {
	return epoch > p.epoch || epoch == p.epoch && serving && !p.HasServed()
}

// isLedBy reports whether a replica may write. A successor need not have written a Lead record, so
// a later epoch in the replica's own log fences it too.
func (p *Partition) isLedBy(r *Replica) bool {
	return r.Leads && r.Epoch == p.epoch && p.bounds.Phase != Dropped && r.FirstAbove(r.Epoch) > r.End
}

// FloorFor returns the offset below which a replica deletes its records. It is 0 except for the
// leader, whose log start offset the followers take over as in any partition.
func (p *Partition) FloorFor(r *Replica) int64 {
	if !p.isLedBy(r) {
		return 0
	}
	return min(p.BoundsIn(r).Floor, r.HighWatermark)
}

// CopiedTo returns the offset up to which the store stands in for the segments on a replica's disk.
func (p *Partition) CopiedTo(r *Replica) int64 {
	to, unknown := r.LocalStart, p.firstWithUnknownAborts(r)
	for s := p.Find(to, r); s != nil && s != unknown && s.standsInFor(r, to); s = p.Find(to, r) {
		to = s.EndIn(r)
	}
	return to
}

// gap returns the first run of offsets from one on that is neither stored nor on the disk.
func (p *Partition) gap(r *Replica, from int64) Range {
	_, from = p.Path(from, r)
	if from >= r.LocalStart {
		return Range{}
	}
	if s := p.After(from, r); s != nil {
		return Range{from, min(s.BaseOffset, r.LocalStart)}
	}
	return Range{from, r.LocalStart}
}

// abandonedAfter is the time after which an unfinished copy is given up. Until then its writer may
// still upload objects, which nothing would remove once the segment is forgotten.
const abandonedAfter = time.Hour

// unneeded returns the segments for [Deletion], once the floor has moved to an offset.
func (p *Partition) unneeded(r *Replica, floor, now int64) (found []*Segment) {
	for _, s := range p.segments {
		due := false
		switch s.State {
		case Copying:
			due = s.LastOffset < floor || isOver(s.Changed, abandonedAfter, now) && !p.mayBeReliedOn(s, r, floor)
		case Copied:
			due = s.LastOffset < floor || p.isReplaced(s, r, floor)
		default:
			due = p.MayRemove(s.ID, r.Grace, now)
		}
		if due && s.writerEpoch() <= r.Epoch { // else a successor that writes no Lead has copied it
			found = append(found, s)
		}
	}
	return found
}

// mayBeReliedOn reports whether an unfinished copy may be complete, and all that is left of some
// records from the floor on.
func (p *Partition) mayBeReliedOn(s *Segment, r *Replica, floor int64) bool {
	if s.CopiedIn == NoEpoch { // without fencing, Apply would not save it if it was completed meanwhile
		return p.isOnlyCopy(s)
	}
	// The record that completed it may be lost, and the disks have given up their segments since.
	gap := p.gap(r, max(s.BaseOffset, floor))
	return !gap.IsEmpty() && gap.From <= s.LastOffset
}

// MayRemove reports whether the objects of a segment may be removed at time now, ms. That never
// changes back, so the caller needs neither a current state nor the leadership.
func (p *Partition) MayRemove(id uuid.UUID, grace time.Duration, now int64) bool {
	s := p.byID[id]
	return s != nil && s.State == Deleting && (!s.InGrace || isOver(s.Changed, grace, now))
}

// Sweep is Next for a partition whose topic is deleted. It also returns the leader epoch for the
// records, which the leader of a restored topic fences.
func (p *Partition) Sweep(grace time.Duration, now int64) (d Deletion, epoch int32) {
	b, since := p.bounds, p.movedAt
	if b.Phase != Dropped {
		b.Phase, since = Dropped, now
	}
	if d.Move = p.moveTo(b); isOver(since, grace, now) {
		d.Segments = p.Segments()
	}
	return d, max(p.epoch, 0)
}

// isOver reports whether a duration has passed between two times, ms. They may be of different
// clocks, and a duration of 0 is over whatever these say.
func isOver(since int64, d time.Duration, now int64) bool {
	return d == 0 || now-since >= d.Milliseconds()
}
