package writer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"ottla/internal/base/humanize"
	"ottla/internal/objstore"
	"ottla/internal/protocol"
	"ottla/internal/table"
	"ottla/internal/table/format"
	"ottla/internal/table/upkeep"
)

const (
	// shortHistory is what a table keeps while space is short, so that running queries succeed.
	shortHistory = 10 * time.Minute
	// noHistory keeps only the current snapshot. A zero would mean the default.
	noHistory = time.Nanosecond
	// reclaimPeriod limits how often a table whose disk stays short of space reads all its
	// manifests.
	reclaimPeriod = time.Minute
)

var errNoSpace = errors.New("the rest of its disk is reserved")

// A guardedStore refuses a data file that would take reserved space. Metadata is small, and is
// needed to expire snapshots.
type guardedStore struct {
	objstore.Store
	job *job
}

func (s guardedStore) Put(ctx context.Context, name string, data io.ReaderAt, size int64) error {
	if space, known := s.job.space(); known && strings.HasSuffix(name, ".parquet") && size > space.Spare {
		return fmt.Errorf("%w: %s are free", errNoSpace, humanize.Bytes(space.Free))
	}
	return s.Store.Put(ctx, name, data, size)
}

func (j *job) space() (table.Space, bool) { return j.host.Stores.Space(j.table.Definition) }

// mustReclaim reports whether space is short, and the table may have some to give.
func (r *runner) mustReclaim() bool {
	period := upkeepPeriod
	if r.status.hasHistory() {
		period = reclaimPeriod
	}
	space, known := r.space()
	return known && space.Short && r.table.Spec.Upkeep && time.Since(r.lastReclaim) >= period
}

// withinSpace calls cycle. Old snapshots go first if space is short: this table's before the cycle,
// and those of all of the broker's tables if the cycle runs out of space. If it does again, the
// table pauses.
func (r *runner) withinSpace(ctx context.Context, cycle func() error) error {
	if r.mustReclaim() {
		r.lastReclaim = time.Now()
		history := min(shortHistory, r.table.Spec.History())
		if space, _ := r.space(); space.Spare <= 0 {
			history = noHistory
		}
		logUpkeep(ctx, r.job, reclaim(ctx, newTarget(r.job), history))
	}
	if err := cycle(); !errors.Is(err, errNoSpace) {
		return err
	}
	for _, j := range r.siblings() {
		if j.table.Placement.Store == r.table.Placement.Store && j.table.Spec.Upkeep && !j.table.IsPaused() {
			logUpkeep(ctx, j, reclaim(ctx, newTarget(j), noHistory))
		}
	}
	if err := cycle(); !errors.Is(err, errNoSpace) {
		return err
	}
	space, _ := r.space()
	message := fmt.Sprintf("its next commit does not fit on its disk: %s are free, and %s are reserved", humanize.Bytes(space.Free), humanize.Bytes(space.Free-space.Spare))
	return pause(ctx, r.job, table.Pause{Cause: protocol.TableNoSpace, Message: message})
}

// reclaim expires the snapshots beyond a history, and deletes their files at once.
func reclaim(ctx context.Context, t *target, history time.Duration) error {
	if err := t.load(ctx); err != nil || t.stored().Owner != t.owner() {
		return err
	}
	before := t.metadata
	if s := t.stored(); s.Staged != "" && s.Current != "" && !t.table.IsRebuilding() {
		// The rebuild was cancelled. Any snapshot removes its rows, and this one needs no space.
		if err := t.addSnapshot(ctx, format.Change{Compaction: true}); err != nil {
			return err
		}
	}
	expired := upkeep.Expired(t.metadata, upkeep.Retention{MaxAge: history, MinAge: history}, time.Now())
	if len(expired) > 0 {
		if err := t.commit(ctx, format.Expire(t.metadata, expired)); err != nil {
			return err
		}
		t.logger.Info("expired snapshots of table early, since its disk is short of space", "snapshots", len(expired))
	}
	return t.pacer.compute(ctx, func() error {
		return errors.Join(upkeep.Reclaim(ctx, t.dir, before, t.metadata), t.measure(ctx))
	})
}
