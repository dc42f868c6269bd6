package tiered

import (
	"context"
	"fmt"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/tiered/state"
)

// carryOut carries out a deletion after its barrier, for as long as what it rests on holds. It
// leaves the rest to a later pass.
func (t *Tier) carryOut(ctx context.Context, w writer, d state.Deletion, holds func() bool) error {
	if !holds() {
		return nil
	}
	if d.Move != nil {
		was := w.bounds()
		if err := w.move(ctx, *d.Move); err != nil || w.bounds() != *d.Move {
			return err
		}
		if d.Move.Start > was.Start {
			t.o.Logger.Info("raised the log start offset", "topic", w.name.Topic, "partition", w.name.Partition, "logStartOffset", d.Move.Start, "was", was.Start)
		}
	}
	for _, s := range d.Segments {
		if !holds() {
			break
		}
		if err := t.delete(ctx, w, s); err != nil {
			return err
		}
	}
	return nil
}

// delete records a segment as Deleting, and removes its objects if the state machine allows that.
// It is the only place that does. The topic's settings go with the last segment of a partition.
func (t *Tier) delete(ctx context.Context, w writer, s *Segment) error {
	if t.o.RemoteMetadata.stateOf(s) < state.Deleting {
		if err := w.record(ctx, s, state.Deleting); err != nil {
			return err
		}
	}
	var removable, forgotten, last bool
	grace := t.grace()
	t.o.RemoteMetadata.view(s.Key(), func(p *state.Partition) {
		removable = p.MayRemove(s.ID, grace, time.Now().UnixMilli())
		forgotten = p.StateOf(s.ID) == state.Deleted // an upload may have ended after that
		last = p.Len() == 0 || p.Len() == 1 && removable
	})
	if !removable && !forgotten {
		return w.check()
	}
	if err := t.claim.verify(ctx); err != nil { // else the objects would stay, and count as deleted
		return err
	}
	names := []string{s.String() + ManifestSuffix, s.String() + IndexesSuffix, s.String() + LogSuffix} // without the first it is none
	if last {
		names = append(names, s.Folder()+settingsObject)
		t.forgetSettings(s.Key())
	}
	for _, name := range names {
		duty.Advance(ctx)
		if err := t.metrics.failed("delete", t.o.Store.Delete(ctx, name)); err != nil {
			return fmt.Errorf("delete %s: %w", name, err)
		}
	}
	if forgotten {
		return nil
	}
	return w.record(ctx, s, state.Deleted)
}
