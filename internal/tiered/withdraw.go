package tiered

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/storage"
)

// withdraw chooses the next step by which a log does without remote storage. First it begins where
// all replicas have it on their disks, or another leader would begin later. When all of them begin
// there, what was copied is deleted.
//
// A new replica may have much less on its disk than the local retention keeps. Then all stays in
// remote storage until the local retention has caught up.
//
// The copies of records that are still part of the log take two passes. This broker may be paused
// after a barrier, while remote storage is switched on again and replicas delete their segments for
// those copies. So the first pass only records them as Withdrawn, and the second deletes them. The
// second barrier shows that remote storage was still off when they were marked. So a replica that
// reads the Ledger after it was switched on finds the marks, and waits for new copies.
func (t *Tier) withdraw(ctx context.Context, p topicpartition.ByID, r Replica, d *deletion) error {
	log, copied := r.Log, t.o.Ledger.Segments(p)
	wholly := log.StartOffset() == log.LocalStart()
	if wholly && len(copied) == 0 {
		return log.RemoteEnded()
	}
	if !r.Leads {
		return nil
	}
	begin, othersWholly, err := r.OthersBegin(ctx)
	if err != nil {
		return fmt.Errorf("query the other replicas for their local log start offsets: %w", err)
	}
	if wholly && othersWholly && begin <= log.StartOffset() {
		for _, s := range copied {
			if s.State == Copied && !s.Withdrawn && s.LastOffset >= log.StartOffset() && t.o.MarksWithdrawn() {
				d.withdrawn = append(d.withdrawn, s)
			}
		}
		if len(d.withdrawn) == 0 {
			d.segments, d.all = copied, true
		}
		return nil
	}
	begin = max(begin, log.LocalStart())
	needed, err := t.keepsLocally(ctx, log, begin)
	if !needed && err == nil && begin > log.StartOffset() {
		d.raiseStart(begin)
	}
	return err
}

// markWithdrawn records segments as Withdrawn.
func (t *Tier) markWithdrawn(ctx context.Context, segments []*Segment) error {
	for _, s := range segments {
		marked := *s
		marked.Withdrawn = true
		if err := t.o.Ledger.Record(ctx, marked, Copied); err != nil {
			return err
		}
	}
	return nil
}

// isCopiedAgain reports whether a segment is withdrawn, and the segments of a path have all its
// records: remote storage was switched on again before it was deleted.
func isCopiedAgain(s *Segment, path []*Segment, log *storage.Log) bool {
	isRead := slices.ContainsFunc(path, func(on *Segment) bool { return on.ID == s.ID })
	return s.Withdrawn && !isRead && len(path) > 0 && min(s.endIn(log), path[len(path)-1].endIn(log)) > s.LastOffset
}

// keepsLocally reports whether the local retention keeps anything below an offset, which is on this
// disk. It does not heed what segments there are, as these differ between replicas.
func (t *Tier) keepsLocally(ctx context.Context, log *storage.Log, offset int64) (bool, error) {
	c := log.Config()
	if c.LocalRetentionBytes >= 0 {
		at, err := log.Position(offset)
		if err != nil || log.SizeFrom(at.SegmentBase)-int64(at.Pos) >= c.LocalRetentionBytes {
			return false, err
		}
	}
	if c.LocalRetention < 0 {
		return true, nil
	}
	since := time.Now().Add(-c.LocalRetention).UnixMilli()
	r, _, found, err := t.FindTimestamp(ctx, log, since)
	if err == nil && !found {
		r.Offset, _, _, found, err = log.OffsetForTimestamp(since)
	}
	return found && r.Offset < offset, err
}
