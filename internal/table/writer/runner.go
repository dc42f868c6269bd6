package writer

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
	"ottla/internal/table"
	"ottla/internal/table/catalog"
)

const (
	// requestTimeout bounds a request within the cluster.
	requestTimeout = 10 * time.Second
	// The wait after a failure doubles from minBackoff to maxBackoff. Each commit that a catalog
	// refuses leaves files behind, so that wait grows further.
	minBackoff, maxBackoff, maxRefusedBackoff = time.Second, 30 * time.Second, 10 * time.Minute
	// firstRowsPeriod replaces the period of a new, empty table, whose user is watching.
	firstRowsPeriod = 2 * time.Second
	// A table gets upkeep after upkeepCycles cycles, or after upkeepPeriod. The latter is also how
	// soon a change by another engine is noticed while the topic is idle.
	upkeepCycles = 8
	upkeepPeriod = 10 * time.Minute
)

// A job is one version of a table's assignment, with the means to carry it out. It is immutable.
type job struct {
	host     table.Host
	budget   *budget
	catalogs *catalogs
	table    table.Assignment
	status   *status
	logger   *slog.Logger
}

func (j *job) keyed() bool { return j.table.Spec.Mode != protocol.TableAppend }

// period is the time between the starts of two cycles. The rest of the interval is for the cycle.
func (j *job) period() time.Duration { return j.table.Spec.Interval() * 2 / 3 }

// A runner decides when a table has its cycles.
type runner struct {
	*job
	backoff    time.Duration  // 0 unless the last step has failed
	behind     bool           // the last cycle ended at a limit
	advanced   bool           // the last cycle has committed
	rotation   int32          // the partition that the next cycle reads first
	checked    []table.Bounds // those of the last cycle without an error
	lastUpkeep time.Time      // zero before the first
	cycles     int            // since lastUpkeep

	siblings    func() []*job // of all tables of the broker, this one included
	lastReclaim time.Time
}

func (r *runner) run(ctx context.Context, steps *duty.Task) {
	for {
		began := time.Now()
		err := r.step(steps.Begin(ctx))
		steps.End(err)
		if ctx.Err() != nil {
			return
		}
		r.report(err)
		if sleep.For(ctx, r.delay(began, err)) != nil {
			return
		}
	}
}

func (r *runner) step(ctx context.Context) error {
	r.behind, r.advanced = false, false
	switch {
	case r.table.IsPaused():
		return r.observe(ctx)
	case r.table.Partitions == 0:
		return pause(ctx, r.job, table.Pause{Cause: protocol.TableTopicDeleted, Message: "topic " + r.table.Spec.Topic + " was deleted"})
	}
	at := time.Now()
	bounds, err := r.bounds(ctx)
	if err != nil {
		return err
	}
	sameLeaders := slices.EqualFunc(bounds, r.checked, func(a, b table.Bounds) bool { return a.Epoch == b.Epoch })
	if r.status.atEnd() && sameLeaders && !r.table.IsRebuilding() && r.backoff == 0 && time.Since(r.lastUpkeep) < upkeepPeriod && !r.mustReclaim() {
		return nil
	}
	return r.budget.inSlot(ctx, r.keyed(), func() error {
		return r.withinSpace(ctx, func() error { return r.runCycle(ctx, bounds, at) })
	})
}

// observe keeps the status of a paused table current.
func (r *runner) observe(ctx context.Context) error {
	if r.table.Partitions > 0 {
		if _, err := r.bounds(ctx); err != nil {
			return err
		}
	}
	if r.status.hasExisted() || r.table.Pause.Cause == protocol.TableForeign {
		return nil
	}
	return r.budget.inSlot(ctx, false, func() error {
		t := newTarget(r.job)
		defer t.survey(ctx)
		defer t.publishStatus()
		return t.load(ctx)
	})
}

func (r *runner) bounds(ctx context.Context) ([]table.Bounds, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	at := time.Now()
	bounds, err := r.host.Log.Bounds(ctx, r.table.Definition)
	r.status.sawTopic(bounds, at)
	return bounds, err
}

func (r *runner) runCycle(ctx context.Context, bounds []table.Bounds, at time.Time) error {
	c := cycle{target: newTarget(r.job), boundsAt: at, rotation: r.rotation}
	defer c.survey(ctx)
	err := c.run(ctx, bounds)
	if err == nil {
		r.checked = bounds
	}
	r.behind, r.rotation, r.advanced = c.behind, c.rotation, c.committed
	if r.cycles++; !c.sound || time.Since(r.lastUpkeep) < upkeepPeriod && (r.cycles < upkeepCycles || r.behind) {
		return err
	}
	r.lastUpkeep, r.cycles = time.Now(), 0
	if maintain(ctx, c.target, c.key) {
		r.lastUpkeep = time.Time{}
	}
	return err
}

func (r *runner) report(err error) {
	if r.backoff == 0 && (errors.Is(err, catalog.ErrConflict) || errors.Is(err, table.ErrConflict)) {
		return // One lost race is normal.
	}
	switch changed := r.status.setProblem(err); {
	case changed && err != nil:
		r.logger.Warn("table cannot be written; retrying", "error", err)
	case changed && !r.table.IsPaused():
		r.logger.Info("table is written again")
	}
}

// delay returns the wait after a step.
func (r *runner) delay(began time.Time, err error) time.Duration {
	// If one partition is unavailable, the others keep their usual pace.
	if err != nil && (!r.advanced || r.backoff == 0 && !r.behind) {
		limit := min(maxBackoff, r.period())
		if errors.Is(err, errRefusedCommit) {
			limit = maxRefusedBackoff
		}
		r.backoff = max(min(2*r.backoff, limit), minBackoff)
		return r.backoff
	}
	if err == nil {
		r.backoff = 0
	}
	if r.behind && r.advanced {
		return 0
	}
	period := r.period()
	if s, _ := r.status.report(); s.Rows == 0 && time.Since(time.UnixMilli(r.table.CreatedMs)) < min(period, upkeepPeriod) {
		period = min(period, firstRowsPeriod)
	}
	return period - time.Since(began)
}

func pause(ctx context.Context, j *job, p table.Pause) error {
	// The pause ends ctx, possibly before the response arrives, so it is logged first.
	j.logger.Warn("pausing table", "cause", p.Cause) // The message may quote a record.
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return j.host.Controller.Pause(ctx, j.table.Definition, p)
}
