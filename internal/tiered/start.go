package tiered

import (
	"context"
	"errors"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/storage"
	"ottla/internal/storage/segment"
	"ottla/internal/tiered/state"
)

// Moved gives the replica of a partition, if this broker has one, its new log start offset. It is
// for [RemoteMetadataOptions].Moved.
func (t *Tier) Moved(p topicpartition.ByID) {
	if r, ok := t.o.Replica(p); ok {
		t.publishStart(r.Log)
	}
}

// publishStart hides a log's condemned records from clients, and shows the others.
func (t *Tier) publishStart(log *storage.Log) {
	key, was := partitionOf(log), log.ReadableStart()
	if !t.o.RemoteMetadata.hasReplayed(key) {
		return
	}
	t.o.RemoteMetadata.view(key, func(p *state.Partition) { // within the view, so that no older start overtakes this one
		b, epoch := p.Bounds()
		log.SetRemoteStart(b.Start, epoch)
	})
	if log.ReadableStart() != was {
		t.o.StartMoved(key)
	}
}

// followBounds publishes the log start offset. A leader deletes its records below the floor.
func (t *Tier) followBounds(r Replica) error {
	log, key := r.Log, partitionOf(r.Log)
	t.publishStart(log)
	s := t.snapshot(r)
	floor := query(t.o.RemoteMetadata.Catalog, key, func(p *state.Partition) int64 { return p.FloorFor(s) })
	if floor > log.StartOffset() && r.Unchanged() {
		if _, err := log.DeleteRecordsBefore(floor); err != nil {
			return err
		}
		t.o.StartMoved(key)
	}
	return nil
}

// saveStart writes the log start offset to the disk, for the time after a restart in which the
// remote metadata is not read yet.
func saveStart(log *storage.Log) error {
	if err := log.SaveStart(); !segment.Exhausted(err) { // else a later pass does it
		return err
	}
	return nil
}

// leader returns the replica of a partition once it may write, or state.ErrFenced.
func (t *Tier) leader(ctx context.Context, p topicpartition.ByID) (Replica, writer, error) {
	r, ok := t.o.Replica(p)
	if !ok || !r.Leads {
		return r, writer{}, state.ErrFenced
	}
	w := t.writerOf(r.Log, r.LeaderEpoch)
	if err := errors.Join(t.load(ctx, r), r.Log.Remote().Mark()); err != nil {
		return r, w, err
	}
	return r, w, w.lead(ctx, true)
}

// Trim condemns the records of a log below an offset, which is committed in the given leader epoch.
// It returns when that is recorded, and this replica hides them. The error is state.ErrFenced if it
// no longer leads in that epoch. Others are a *RemoteMetadataError, or of the disk. After any error
// the trim may take effect all the same.
func (t *Tier) Trim(ctx context.Context, log *storage.Log, epoch int32, offset int64) error {
	r, w, err := t.leader(ctx, partitionOf(log))
	if err == nil && r.LeaderEpoch != epoch {
		err = state.ErrFenced
	}
	for err == nil {
		var move *state.Bounds
		s := t.snapshot(r)
		t.o.RemoteMetadata.view(partitionOf(log), func(p *state.Partition) { move, err = p.Trim(s, offset) })
		if move == nil {
			return errors.Join(err, t.followBounds(r))
		}
		err = w.move(ctx, *move)
	}
	return err
}

// Undelete makes the condemned records of a partition readable again: see
// [state.Partition.Undelete]. It goes by the current retention settings. With dryRun it only says
// what it would do. Errors are as for Trim, or those of the barrier.
func (t *Tier) Undelete(ctx context.Context, key topicpartition.ByID, within time.Duration, dryRun bool) (u state.Undeletion, err error) {
	if err := t.o.Barrier(ctx); err != nil {
		return u, err
	}
	for {
		r, w, err := t.leader(ctx, key)
		if err != nil {
			return u, err
		}
		s, err := t.fullSnapshot(r)
		if err != nil {
			return u, err
		}
		t.o.RemoteMetadata.view(key, func(p *state.Partition) { u, err = p.Undelete(s, within, time.Now().UnixMilli()) })
		if u.Move == nil || dryRun {
			return u, err
		}
		if err := w.move(ctx, *u.Move); err != nil {
			return u, err
		}
		if w.bounds().Start < u.From { // else another move came first
			t.o.Logger.Warn("undeleted records", "topic", r.Log.Topic(), "partition", key.Partition, "logStartOffset", u.To, "was", u.From)
			return u, errors.Join(t.followBounds(r), saveStart(r.Log))
		}
	}
}
