package writer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"ottla/internal/base/humanize"
	"ottla/internal/base/sleep"
	"ottla/internal/objstore"
	"ottla/internal/table/catalog"
	"ottla/internal/table/datafile"
	"ottla/internal/table/format"
	"ottla/internal/table/merge"
	"ottla/internal/table/rows"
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

var errNoGC = errors.New("the table property gc.enabled is false, so ottla expires no snapshot and deletes no file; leave that to the catalog's tools with --no-upkeep")

// maintain applies the retention, merges small files and expires snapshots. It runs at the end of a
// cycle, since its commits would conflict with one. more says that it has run out of time or has
// failed, so that the next cycle should try again.
func maintain(ctx context.Context, t *target, key []int) (more bool) {
	obstacle, err := removeOldDays(ctx, t)
	if t.table.Spec.Upkeep {
		if !upkeep.GCEnabled(t.metadata) {
			obstacle = errors.Join(obstacle, errNoGC)
		}
		if err == nil {
			more, err = compact(ctx, t, key)
		}
	}
	reportUpkeep(ctx, t.job, maintaining, errors.Join(err, obstacle))
	return more || err != nil
}

func compact(ctx context.Context, t *target, key []int) (more bool, _ error) {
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

// removeOldDays removes the rows that are beyond the table's retention. obstacle is why some stay.
func removeOldDays(ctx context.Context, t *target) (obstacle, _ error) {
	if t.table.Spec.RetentionMs == 0 {
		return nil, nil
	}
	schema, err := t.metadata.Schema()
	if err != nil {
		return nil, err
	}
	var old []datafile.File
	var mixed int
	err = t.pacer.compute(ctx, func() (err error) {
		cutoff := time.UnixMilli(time.Now().UnixMilli() - t.table.Spec.RetentionMs)
		old, mixed, err = upkeep.OldDays(format.Files(ctx, t.dir, t.metadata), schema.Fields[schema.Index(rows.TimestampColumn)].ID, cutoff)
		return err
	})
	if err == nil && len(old) > 0 {
		err = t.addSnapshot(ctx, format.Change{Removed: old})
	}
	if err != nil {
		return nil, fmt.Errorf("apply the retention: %w", err)
	}
	if mixed > 0 {
		obstacle = fmt.Errorf("rows beyond the retention stay in %s that another engine has repartitioned; delete them with that engine", humanize.Plural(mixed, "file"))
	}
	return obstacle, nil
}

func mergeSmallFiles(ctx context.Context, t *target, key []int) (merge.Result, error) {
	options := fileOptions(ctx, t)
	options.Key = key
	targetBytes := options.FileBytes
	if t.keyed() { // A merge of files that a full cycle has written would only make changes dearer.
		targetBytes /= 2
	}
	small, err := upkeep.SmallFiles(format.Files(ctx, t.dir, t.metadata), targetBytes, time.Now())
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
	for wait := sweepPeriod/2 + rand.N(sweepPeriod); sleep.For(ctx, wait) == nil; {
		var more bool
		err := j.budget.inSlot(ctx, true, func() (err error) {
			more, err = sweep(ctx, newTarget(j))
			return err
		})
		switch reportUpkeep(ctx, j, sweeping, err); {
		case err != nil:
			wait = upkeepPeriod
		case more:
			wait = 0
		default:
			wait = sweepPeriod/2 + rand.N(sweepPeriod)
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

// reportUpkeep shows the result of a part of the upkeep, unless it has only lost a race.
func reportUpkeep(ctx context.Context, j *job, part int, err error) {
	if ctx.Err() == nil && !errors.Is(err, catalog.ErrConflict) && j.status.setUpkeep(part, err) {
		logUpkeep(ctx, j, err)
	}
}

// logUpkeep handles an error of upkeep, which never stops a table.
func logUpkeep(ctx context.Context, j *job, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, catalog.ErrConflict) {
		j.logger.Warn("upkeep of table failed", "error", err)
	}
}
