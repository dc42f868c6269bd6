package state

import (
	"cmp"
	"slices"
)

// A Snapshot is the state of a partition, or a part of it. It stands in for the records that led to
// that state.
type Snapshot struct {
	Name     SegmentName // without offset and id
	Summary  *Summary    // nil in a part without it
	Rises    []Rise      // by offset
	Segments []*Segment  // by base offset
}

// A Summary has the numbers of a state. [Partition] explains them.
type Summary struct {
	Epoch, MovedIn             int32
	Bounds                     Bounds
	MovedAt, SeenAt, DeletedTo int64
	Served                     bool
}

// Snapshot returns the whole state. Later records do not change the result.
func (p *Partition) Snapshot() Snapshot {
	return Snapshot{
		Name: p.name, Rises: slices.Clone(p.rises), Segments: p.Segments(),
		Summary: &Summary{Epoch: p.epoch, MovedIn: p.movedIn, Bounds: p.bounds, MovedAt: p.movedAt, SeenAt: p.seenAt, DeletedTo: p.deletedTo, Served: p.served},
	}
}

// Restore adds the next part of a snapshot to a state that has applied no record.
func (p *Partition) Restore(part *Snapshot) {
	if p.byID == nil {
		p.begin(part.Name)
	}
	if s := part.Summary; s != nil {
		p.epoch, p.movedIn, p.bounds = s.Epoch, s.MovedIn, s.Bounds
		p.movedAt, p.seenAt, p.deletedTo, p.served = s.MovedAt, s.SeenAt, s.DeletedTo, s.Served
	}
	p.rises = append(p.rises, part.Rises...)
	for _, s := range part.Segments {
		p.insert(*s)
	}
}

// Echoes returns the updates for the brokers of Apache Kafka, which know no snapshots. To
// them a snapshot only announces its segments, and they have skipped the updates that came before.
// So p must have applied all records up to the snapshot's last segment. A later update may overtake
// an echo, since states only rise.
func (p *Partition) Echoes(of *Snapshot) (echoes []Record) {
	echo := func(s *Segment, to SegmentState) {
		echoes = append(echoes, Record{Kind: Update, Epoch: NoEpoch, Time: s.Changed, Segment: Segment{SegmentName: s.SegmentName, State: to}})
	}
	for _, s := range of.Segments {
		for to := Deleting; to <= p.StateOf(s.ID); to++ { // Apache Kafka lets no segment skip Deleting
			echo(s, to)
		}
	}
	// Of the segments that begin a leader epoch, Apache Kafka reads the one that was completed
	// last. So those that are newer than the snapshot are echoed too.
	copied := slices.DeleteFunc(p.Segments(), func(s *Segment) bool { return s.State != Copied || p.isEnclosed(s) })
	slices.SortStableFunc(copied, func(a, b *Segment) int {
		return cmp.Or(cmp.Compare(b.CompactedTo, a.CompactedTo), cmp.Compare(a.LastOffset, b.LastOffset))
	})
	for _, s := range copied {
		echo(s, Copied)
	}
	return echoes
}

// isEnclosed reports whether an uncompacted segment has all records of s, and later ones. Apache
// Kafka would find none of those later ones: it looks only at the segment that begins last.
func (p *Partition) isEnclosed(s *Segment) bool {
	return s.CompactedTo == 0 && slices.ContainsFunc(p.around(s.BaseOffset), func(by *Segment) bool {
		return by.State == Copied && by.CompactedTo == 0 && by.LastOffset > s.LastOffset && by.epochAt(s.LastOffset) == s.epochAt(s.LastOffset)
	})
}
