package tiered

import (
	"context"
	"fmt"

	"ottla/internal/storage"
)

// A deletion is what a pass has chosen to delete of one partition. It is carried out only after a
// barrier, and only if the replica has not changed: see [storage.Confirmer].
type deletion struct {
	start    int64 // the new log start offset; 0 if it stays
	segments []*Segment
	all      bool // the segments are all that the store has: remote storage is switched off
	// withdrawn are only marked, and deleted by a later pass: see [Tier.withdraw].
	withdrawn []*Segment
}

func (d *deletion) empty() bool { return d.start == 0 && len(d.segments)+len(d.withdrawn) == 0 }

func (d *deletion) raiseStart(offset int64) { d.start = max(d.start, offset) }

// startOf returns the start offset that a log will have after the deletion.
func (d *deletion) startOf(log *storage.Log) int64 { return max(d.start, log.StartOffset()) }

// carryOut carries out a deletion after its barrier. When the replica changes, it leaves the rest
// to a later pass.
func (t *Tier) carryOut(ctx context.Context, r Replica, d *deletion) error {
	if d.start > r.Log.StartOffset() && r.Unchanged() {
		if err := t.beginAt(r.Log, d.start); err != nil {
			return err
		}
	}
	if len(d.withdrawn) > 0 && r.Unchanged() {
		return t.markWithdrawn(ctx, d.withdrawn)
	}
	if len(d.segments) == 0 {
		return nil
	}
	if err := t.claim.verify(ctx); err != nil { // else the objects would stay, and count as deleted
		return err
	}
	// Where segments cannot be marked as withdrawn, replicas delete their own for them if remote
	// storage is switched on again. So first all are given up, which is quick.
	for _, s := range d.segments {
		if !d.all || !r.Unchanged() {
			break
		}
		if err := t.giveUp(ctx, s); err != nil {
			return err
		}
	}
	for _, s := range d.segments {
		if !r.Unchanged() {
			break
		}
		if err := t.delete(ctx, *s); err != nil {
			return err
		}
	}
	return nil
}

// beginAt raises the log start offset, on the disk too, and has the followers told.
func (t *Tier) beginAt(log *storage.Log, start int64) error {
	if _, err := log.DeleteRecordsBefore(start); err != nil {
		return err
	}
	t.Reader.o.Arrived(partitionOf(log))
	return log.SaveStart()
}

// giveUp records that a segment is about to be deleted, unless that is known.
func (t *Tier) giveUp(ctx context.Context, s *Segment) error {
	if t.o.Ledger.has(s, Deleting) {
		return nil
	}
	return t.o.Ledger.Record(ctx, *s, Deleting)
}

// delete deletes a segment from the store, and says so before and after. The topic's settings go
// with the last one of a partition.
func (t *Tier) delete(ctx context.Context, s Segment) error {
	if err := t.giveUp(ctx, &s); err != nil {
		return err
	}
	names := []string{s.String() + ManifestSuffix, s.String() + IndexesSuffix, s.String() + LogSuffix} // without the first it is none
	if left := t.o.Ledger.Segments(s.partition()); len(left) == 1 && left[0].ID == s.ID {
		names = append(names, s.folder()+settingsObject)
		t.forgetSettings(s.partition())
	}
	for _, name := range names {
		if err := t.metrics.failed("delete", t.o.Store.Delete(ctx, name)); err != nil {
			return fmt.Errorf("delete %s: %w", name, err)
		}
	}
	return t.o.Ledger.Record(ctx, s, Deleted)
}
