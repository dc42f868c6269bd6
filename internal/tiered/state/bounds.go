package state

import (
	"errors"
	"math"
	"slices"
	"time"
)

// ErrFenced says that a replica is not the leader that may write.
var ErrFenced = errors.New("another broker leads the partition in tiered storage")

// moveTo returns the bounds for a Move record, nil if they are the present ones.
func (p *Partition) moveTo(b Bounds) *Bounds {
	if b == p.bounds {
		return nil
	}
	b.Version++
	return &b
}

// nextBounds returns the bounds that are due by a leader's settings.
func (p *Partition) nextBounds(r *Replica, now int64) Bounds {
	b := p.BoundsIn(r)
	if b != p.bounds { // a move of its own, so that the spared records get a grace time of their own
		return b
	}
	b = p.withUnrecordedDeletions(b, r)
	if r.Delete {
		b.Start = p.retainedFrom(r, r.Total, b.Start, now)
	}
	switch {
	case r.Enabled:
		b.Phase = Enabled
	case b.Phase != Disabled:
		// A new replica may have less on its disk than the local retention keeps.
		if b.Phase = Disabled; r.Delete {
			b.Start = max(b.Start, min(r.LocalStart, p.retainedFrom(r, r.Local, b.Start, now)))
		}
	}
	for _, x := range p.rises {
		if !isOver(x.At, r.Grace, now) {
			break
		}
		b.Floor = max(b.Floor, x.To)
	}
	return p.withoutGrace(b, r)
}

// withUnrecordedDeletions adds to the bounds what was deleted without a Move: before the topic had
// tiered storage, under a leader that knows no bounds, or by emergency retention.
func (p *Partition) withUnrecordedDeletions(b Bounds, r *Replica) Bounds {
	first := max(b.Floor, r.First)
	if p.deletedTo > first && !r.Damaged {
		if gap := p.gap(r, first); gap.From == first {
			b.Floor = max(b.Floor, min(gap.To, p.deletedTo))
		}
	}
	b.Start = max(b.Start, b.Floor, r.Decided)
	return b
}

// withoutGrace raises the floor to the start if there is no grace time. A log that is about to be
// released has none: its retention would condemn new records for ever.
func (p *Partition) withoutGrace(b Bounds, r *Replica) Bounds {
	if r.Grace == 0 || !r.Enabled && len(p.segments) == 0 {
		b.Floor = b.Start
	}
	return b
}

// retainedFrom returns the first offset from start on that a retention keeps. It is start or the
// end of a segment. A gap expires with the segment after it.
func (p *Partition) retainedFrom(r *Replica, limit Retention, start, now int64) int64 {
	spans, excess := p.spans(r, start), -limit.Bytes
	for _, s := range spans {
		excess += s.Size
	}
	for _, s := range spans {
		excess -= s.Size
		if s.Timestamp < 0 || s.Next <= start {
			continue
		}
		tooOld := limit.Age >= 0 && now-s.Timestamp > limit.Age.Milliseconds() && !limit.Hold.keeps(s.Next)
		tooLarge := limit.Bytes >= 0 && excess >= 0
		if s.Next > r.HighWatermark || !tooOld && !tooLarge {
			break
		}
		start = s.Next
	}
	return start
}

// spans returns a leader's log from an offset on as if all its segments were local. Segments of
// different replicas overlap, and it is not recorded by how many bytes. So a stored one of which
// only a part is read has no size. A stored one without records is no younger than the next.
func (p *Partition) spans(r *Replica, from int64) (spans []LocalSegment) {
	var empty []int // indexes into spans
	for from < r.LocalStart {
		s := p.Find(from, r)
		if s == nil {
			from = p.gap(r, from).To
			continue
		}
		span := LocalSegment{Next: min(s.EndIn(r), r.LocalStart), Timestamp: s.RetentionTime(r.CountsArrival)}
		if s.BaseOffset == from && s.LastOffset < span.Next {
			span.Size = s.Size
		}
		if s.Size == 0 {
			empty = append(empty, len(spans))
		}
		spans, from = append(spans, span), span.Next
	}
	spans = append(spans, r.Segments...)
	for _, i := range slices.Backward(empty) {
		if i+1 < len(spans) && spans[i+1].Timestamp >= 0 {
			spans[i].Timestamp = min(spans[i].Timestamp, spans[i+1].Timestamp)
		}
	}
	return spans
}

// Trim returns the next Move toward a log start of at least offset, nil if it is there. The caller
// records the move, and asks again. The error is ErrFenced.
func (p *Partition) Trim(r *Replica, offset int64) (*Bounds, error) {
	if !p.isLedBy(r) {
		return nil, ErrFenced
	}
	b := p.BoundsIn(r)
	if b == p.bounds { // see nextBounds
		b.Start = max(b.Start, offset)
		b = p.withoutGrace(b, r)
	}
	return p.moveTo(b), nil
}

// An Undeletion says which condemned records can be made readable again. Oldest ≤ To ≤ From.
type Undeletion struct {
	From, To int64 // the log start offset before and after
	// Oldest is the first offset that was asked for. Retention would condemn those below To again.
	Oldest int64
	Move   *Bounds // to be recorded; nil if To is From
}

// Undelete takes back the moves of the log start within a duration before now, ms; for 0, all that
// the floor has not followed. It leaves the records that retention does not keep. The error is
// ErrFenced.
func (p *Partition) Undelete(r *Replica, within time.Duration, now int64) (Undeletion, error) {
	if !p.isLedBy(r) {
		return Undeletion{}, ErrFenced
	}
	since := int64(math.MinInt64)
	if within > 0 {
		since = now - within.Milliseconds()
	}
	b := p.BoundsIn(r)
	u := Undeletion{From: max(b.Start, r.First), Oldest: max(b.Floor, r.First)}
	for _, x := range p.rises {
		if x.At < since {
			u.Oldest = max(u.Oldest, min(x.To, u.From))
		}
	}
	for gap := p.gap(r, u.Oldest); !gap.IsEmpty() && gap.From < u.From; gap = p.gap(r, gap.To) {
		u.Oldest = min(gap.To, u.From) // readers would be stuck there
	}
	if u.To = u.Oldest; r.Delete {
		u.To = min(u.From, p.retainedFrom(r, r.Total, u.Oldest, now))
	}
	if b.Start = u.To; u.To < u.From {
		u.Move = p.moveTo(b)
	}
	return u, nil
}
