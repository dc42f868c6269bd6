package tiered

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/uuid"
	"ottla/internal/storage"
	"ottla/internal/tiered/state"
)

// copiedTo returns the offset up to which the store stands in for a log's segments.
func (t *Tier) copiedTo(log *storage.Log) int64 {
	r := t.snapshot(Replica{Log: log})
	return query(t.o.RemoteMetadata.Catalog, partitionOf(log), func(p *state.Partition) int64 { return p.CopiedTo(r) })
}

// copyDue copies the sealed segments from an offset on that can change no more. It stops when the
// log's settings change.
func (t *Tier) copyDue(ctx context.Context, r Replica, from int64) error {
	for log := r.Log; log.Config() == r.Config; {
		if s := t.o.RemoteMetadata.find(partitionOf(log), from, log.Epochs()); s != nil && s.NewestEpoch() > r.LeaderEpoch {
			return nil // a successor has compacted these records, and would delete another copy
		}
		if copied, err := t.copyNext(ctx, r, from); err != nil || !copied {
			return err
		}
		to := t.copiedTo(log)
		if to <= from && log.Compaction().CompactedTo() < log.Compaction().Marks().Compacted {
			return nil // the next plan has the disk compacted first
		}
		if to <= from {
			return fmt.Errorf("offset %d of %s was copied, and is no longer part of the log", from, log.TopicPartition())
		}
		duty.Complete(ctx)
		from = to
		log.Remote().SetLimits(r.Config, storage.RemoteLimits{CopiedTo: to})
	}
	return nil
}

// copyNext copies the segment that has an offset, and reports whether that was due.
func (t *Tier) copyNext(ctx context.Context, r Replica, offset int64) (bool, error) {
	if !isDue(r.Log, offset, time.Now()) { // first, since an export reads the whole segment
		return false, nil
	}
	compactedTo := r.Log.Compaction().CompactedTo() // before the export, so that it holds for that
	leave := duty.Queue(ctx)                        // the logs of a disk take turns, and each read is watched itself
	e, err := r.Log.Export(offset, r.LastStable)
	leave()
	if err != nil || e == nil {
		return false, err
	}
	defer e.Release()
	if !r.Config.CleanupCompact || compactedTo <= e.Base {
		compactedTo = 0
	}
	return true, t.copy(ctx, r.Log, t.writerOf(r.Log, r.LeaderEpoch), e, compactedTo)
}

// isDue reports whether the segment at an offset need not wait any longer before it is copied.
// Source: KIP-1241.
func isDue(log *storage.Log, offset int64, now time.Time) bool {
	c := log.Config()
	if requested, _ := log.RequestedCompaction(); c.CopyLag == 0 || c.CopyLagBytes == 0 || offset < requested {
		return true
	}
	next, maxTimestamp, err := log.SegmentEnd(offset)
	return err != nil || // the export meets it too, and reports the corruption
		c.CopyLag > 0 && now.UnixMilli()-maxTimestamp >= c.CopyLag.Milliseconds() ||
		c.CopyLagBytes > 0 && log.SizeFrom(next) >= c.CopyLagBytes
}

// copy copies a segment of a log that this broker leads; for compactedTo see [state.Segment]. If
// the upload fails or is fenced, nothing stays of it.
func (t *Tier) copy(ctx context.Context, log *storage.Log, w writer, e *storage.Export, compactedTo int64) error {
	s := &Segment{
		SegmentName: nameOf(log), LastOffset: e.Next - 1, Size: e.Size(), MaxTimestamp: e.MaxTimestamp, Arrived: e.Arrived,
		NoneAborted: len(e.Indexes.Aborted) == 0, Changed: time.Now().UnixMilli(),
	}
	s.BaseOffset, s.ID = e.Base, uuid.Random()
	for _, start := range e.Epochs {
		s.Epochs = append(s.Epochs, state.EpochStart(start))
	}
	if compactedTo > 0 {
		s.CompactedTo, s.CompactedIn, s.CompactedBy = compactedTo, w.epoch, log.Epochs().At(compactedTo-1)
	}
	t.copying.Store(s.ID, nil)
	defer t.copying.Delete(s.ID)
	if err := t.metrics.failed("copy", t.claim.verify(ctx)); err != nil {
		return err
	}
	if err := w.record(ctx, s, state.Copying); err != nil {
		return err
	}
	err := w.check()
	if err == nil {
		err = t.metrics.failed("copy", t.upload(ctx, log, w.epoch, s, e))
	}
	if err == nil {
		// After an error here nothing may be deleted: others may have read that the segment is
		// there, and have deleted theirs.
		if err := w.record(ctx, s, state.Copied); err != nil || t.o.RemoteMetadata.stateOf(s) == state.Copied {
			return err
		}
		err = cmp.Or(w.check(), errors.New("it was deleted meanwhile"))
	}
	if ctx.Err() == nil { // else a later leader finds what is left
		err = errors.Join(err, t.delete(ctx, w, s))
	}
	return fmt.Errorf("copy %s: %w", s, err)
}

// upload writes the objects of a segment, and checks that the claimed store has them.
func (t *Tier) upload(ctx context.Context, log *storage.Log, epoch int32, s *Segment, e *storage.Export) error {
	if err := t.keepSettings(ctx, log, epoch); err != nil { // a restore must know the leader epoch of all records
		return err
	}
	if err := t.put(ctx, s, e); err != nil {
		return err
	}
	if err := t.claim.verifyStored(ctx, s); err != nil {
		return err
	}
	t.metrics.copied.Add(float64(s.Size))
	return nil
}

func (t *Tier) put(ctx context.Context, s *Segment, e *storage.Export) error {
	manifest, indexes, err := newManifest(s, t.o.RemoteMetadata.broker, &e.Indexes)
	if err != nil {
		return err
	}
	c, err := newContents(s, &e.Indexes)
	if err == nil {
		indexes, err = appendSums(indexes, c, e)
	}
	if err != nil {
		return err
	}
	if err := t.o.Store.Put(ctx, s.String()+LogSuffix, pacedReaderAt{e, ctx, t.limiter}, e.Size()); err != nil {
		return err
	}
	if err := t.o.Store.Put(ctx, s.String()+IndexesSuffix, bytes.NewReader(indexes), int64(len(indexes))); err != nil {
		return err
	}
	manifest = seal(manifest)
	return t.o.Store.Put(ctx, s.String()+ManifestSuffix, bytes.NewReader(manifest), int64(len(manifest)))
}
