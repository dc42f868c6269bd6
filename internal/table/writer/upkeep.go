package writer

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/table/catalog"
	"ottla/internal/table/format"
	"ottla/internal/table/merge"
	"ottla/internal/table/upkeep"
)

const (
	// maxMerging is the time after which a turn begins no further merge of small files.
	maxMerging = 2 * time.Second
	// sweepPeriod is the mean time between two searches for orphans, and orphanGrace their least
	// age.
	sweepPeriod = time.Hour
	orphanGrace = time.Hour
)

// maintain merges small files and expires snapshots. It runs at the end of a turn, since its
// commits would conflict with one. more says that it has run out of time.
func maintain(ctx context.Context, t *target, key []int) (more bool, _ error) {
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

func mergeSmallFiles(ctx context.Context, t *target, key []int) (merge.Result, error) {
	options := fileOptions(ctx, t)
	options.Key = key
	targetBytes := options.FileBytes
	if t.keyed() { // A merge of files that a full turn has written would only make changes dearer.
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

// sweepRegularly deletes orphans until ctx ends. It commits nothing, so it runs beside the turns.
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
		swept, err = upkeep.Sweep(ctx, t.dir, t.metadata, orphanGrace)
		return err
	})
	if swept.Files > 0 {
		t.logger.Debug("deleted unreferenced files of table", "files", swept.Files, "bytes", swept.Bytes)
	}
	return swept.More, err
}

// logUpkeep handles an error of upkeep, which never stops a table.
func logUpkeep(ctx context.Context, j *job, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, catalog.ErrConflict) {
		j.logger.Warn("upkeep of table failed", "error", err)
	}
}
