package state

// A Hold keeps records for the readers within the cluster, from retention by time and from
// compaction. The zero value keeps none.
type Hold struct {
	IsSet bool
	From  int64
}

// keeps reports whether the hold keeps a segment that ends before the offset next.
func (h Hold) keeps(next int64) bool { return h.IsSet && next > h.From }

// DueWithoutHold returns the offsets up to which a leader's retention and compaction would go at
// time now, ms, if no reader held them back. Each is 0 if nothing is due.
func (p *Partition) DueWithoutHold(r Replica, now int64) (retention, compaction int64) {
	r.Total.Hold = Hold{}
	plan := p.Next(&r, now)
	if move := plan.Deletion.Move; move != nil && move.Start > p.BoundsIn(&r).Start {
		retention = move.Start
	}
	if n := len(plan.Compact); n > 0 {
		compaction = plan.Compact[n-1].EndIn(&r)
	}
	return retention, compaction
}
