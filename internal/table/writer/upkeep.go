package writer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/objstore"
	"ottla/internal/table/catalog"
	"ottla/internal/table/datafile"
	"ottla/internal/table/format"
	"ottla/internal/table/merge"
	"ottla/internal/table/upkeep"
)

const (
	// maxMerging is the time after which a cycle begins no further merge of small files.
	maxMerging = 2 * time.Second
	// sweepPeriod is the mean time between two searches for orphans, and orphanGrace their least
	// age.
	sweepPeriod = time.Hour
	orphanGrace = time.Hour
)

// maintain applies the retention, merges small files and expires snapshots. It runs at the end of a
// cycle, since its commits would conflict with one. more says that it has run out of time.
func maintain(ctx context.Context, t *target, key []int) (more bool, _ error) {
	if err := removeOldDays(ctx, t); err != nil || !t.table.Spec.Upkeep {
		return false, err
	}
	for began := time.Now(); time.Since(began) < maxMerging; {
		var merged merge.Result
		err := t.pacer.compute(ctx, func() (err error) {
			merged, err = mergeSmallFiles(ctx, t, key)
			return err
		})
		if len(merged.Added) >= len(merged.Removed) {
			t.discard(ctx, merged.Added)
			return false, errors.Join(err, expire(ctx, t))
		}
		if err := t.addSnapshot(ctx, format.Change{Added: merged.Added, Removed: merged.Removed, Compaction: true}); err != nil {
			return false, err
		}
	}
	return true, nil
}

// removeOldDays removes the rows that are beyond the table's retention.
func removeOldDays(ctx context.Context, t *target) error {
	if t.table.Spec.RetentionMs == 0 {
		return nil
	}
	var old []datafile.File
	err := t.pacer.compute(ctx, func() (err error) {
		cutoff := time.UnixMilli(time.Now().UnixMilli() - t.table.Spec.RetentionMs)
		old, err = upkeep.OldDays(format.Files(ctx, t.dir, t.metadata), cutoff)
		return err
	})
	if err != nil { // The rest of the upkeep may still succeed.
		logUpkeep(ctx, t.job, fmt.Errorf("apply the retention: %w", err))
	}
	if len(old) == 0 {
		return nil
	}
	return t.addSnapshot(ctx, format.Change{Removed: old})
}

func mergeSmallFiles(ctx context.Context, t *target, key []int) (merge.Result, error) {
	options := fileOptions(ctx, t)
	options.Key = key
	targetBytes := options.FileBytes
	if t.keyed() { // A merge of files that a full cycle has written would only make changes dearer.
		targetBytes /= 2
	}
	small, err := upkeep.SmallFiles(format.Files(ctx, t.dir, t.metadata), targetBytes, time.Now())
	if errors.Is(err, format.ErrDeleteFiles) || errors.Is(err, format.ErrUnsupported) {
		return merge.Result{}, nil // Only the engine that wrote such files can merge them.
	}
	if err != nil || small == nil {
		return merge.Result{}, err
	}
	schema, err := t.metadata.Schema()
	if err != nil {
		return merge.Result{}, err
	}
	return merge.Compact(ctx, t.dir, schema, small, options)
}

// expire is for idle tables. Others lose their old snapshots with each new one.
func expire(ctx context.Context, t *target) error {
	if expired := t.expired(); len(expired) > 0 {
		return t.commit(ctx, format.Expire(t.metadata, expired))
	}
	return nil
}

// sweepRegularly deletes orphans until ctx ends. It commits nothing, so it runs beside the cycles.
func sweepRegularly(ctx context.Context, j *job) {
	for sleep.For(ctx, sweepPeriod/2+rand.N(sweepPeriod)) == nil {
		for more := true; more; {
			err := j.budget.inSlot(ctx, true, func() (err error) {
				more, err = sweep(ctx, newTarget(j))
				return err
			})
			logUpkeep(ctx, j, err)
			more = more && err == nil
		}
	}
}

func sweep(ctx context.Context, t *target) (more bool, _ error) {
	if err := t.load(ctx); err != nil || t.stored().Owner != t.owner() {
		return false, err
	}
	var swept upkeep.Swept
	err := t.pacer.compute(ctx, func() (err error) {
		if swept, err = upkeep.Sweep(ctx, t.dir, t.metadata, orphanGrace); swept.Files > 0 {
			err = errors.Join(err, t.measure(ctx))
		}
		return err
	})
	err = errors.Join(err, removeUnfinished(ctx, t))
	if swept.Files > 0 {
		t.logger.Debug("deleted unreferenced files of table", "files", swept.Files, "bytes", swept.Bytes)
	}
	return swept.More, err
}

// removeUnfinished deletes what a killed broker was writing to a directory. No listing has that.
func removeUnfinished(ctx context.Context, t *target) error {
	dir, err := t.catalogs.dir(t.table.Definition, t.metadata.Location) // without the wrappers of t.dir
	if store, ok := dir.Store.(objstore.Cleaner); ok && err == nil {
		return store.RemoveUnfinished(ctx, dir.ListPrefix(), time.Now().Add(-orphanGrace))
	}
	return err
}

// logUpkeep handles an error of upkeep, which never stops a table.
func logUpkeep(ctx context.Context, j *job, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, catalog.ErrConflict) {
		j.logger.Warn("upkeep of table failed", "error", err)
	}
}
