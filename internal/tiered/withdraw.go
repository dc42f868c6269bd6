package tiered

import (
	"context"
	"fmt"
	"time"

	"ottla/internal/storage"
)

// withdraw chooses the next step by which a log does without remote storage. First it begins where
// all replicas have it on their disks, or another leader would begin later. When all of them begin
// there, what was copied is deleted.
//
// A new replica may have much less on its disk than the local retention keeps. Then all stays in
// remote storage until the local retention has caught up.
func (t *Tier) withdraw(ctx context.Context, p Partition, r Replica, d *deletion) error {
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
		return fmt.Errorf("ask the other replicas what they have on their disks: %w", err)
	}
	if wholly && othersWholly && begin <= log.StartOffset() {
		d.segments, d.all = copied, true
		return nil
	}
	begin = max(begin, log.LocalStart())
	needed, err := t.keepsLocally(ctx, log, begin)
	if !needed && err == nil && begin > log.StartOffset() {
		d.raiseStart(begin)
	}
	return err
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
