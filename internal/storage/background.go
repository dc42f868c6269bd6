package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/sleep"
)

const (
	// trimInterval is how often the Dir looks whether there are too many producers.
	trimInterval = time.Second
	// sweepInterval is how often segments are closed that nobody uses.
	sweepInterval = time.Minute
)

// start runs the background work until Close, which ends the context that it returns.
func (d *Dir) start() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	d.stop = cancel
	d.workers.Go(func() { d.flusher.run(ctx) })
	for range writebackWorkers {
		d.workers.Go(func() { d.writeback.run(ctx) })
	}
	d.committer.start(ctx, &d.workers)
	d.workers.Go(func() { d.janitor.run(ctx) })
	d.workers.Go(func() { repeat(ctx, d.o.CheckpointInterval, &d.tasks.checkpoints, d.writeCheckpoints) })
	d.workers.Go(func() { repeat(ctx, d.o.RetentionInterval, &d.tasks.retention, d.retain) })
	evictor := &evictor{Dir: d, wake: make(chan struct{}, 1)}
	d.workers.Go(func() { evictor.run(ctx) })
	space := &spaceWatch{Dir: d, evictor: evictor, ranShort: make(chan struct{}, 1)}
	d.workers.Go(func() { d.overrideHolds(ctx, space.ranShort) })
	space.look() // before the first append
	d.workers.Go(func() { every(ctx, spaceInterval, space.look) })
	d.workers.Go(func() { every(ctx, syncReport, d.slowDiskReporter()) })
	d.workers.Go(func() { every(ctx, quarantineInterval, d.expireQuarantine) })
	d.workers.Go(func() { every(ctx, sweepInterval, d.cache.Sweep) })
	if d.o.MaxProducers > 0 {
		d.workers.Go(func() { every(ctx, trimInterval, d.trimProducers) })
	}
	if d.o.Compaction != nil {
		d.workers.Go(func() { d.compact(ctx) })
	}
	if d.o.ScrubRate > 0 {
		d.workers.Go(func() { d.scrub(ctx) })
	}
	return ctx
}

// awaitWake waits for a value on c. It returns false if ctx ends first.
func awaitWake[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-ctx.Done():
		return false
	case <-c:
		return true
	}
}

// concurrently calls f with 0 to n-1, on so many goroutines, and waits for them.
func concurrently(goroutines, n int, f func(i int)) {
	var next atomic.Int64
	var running sync.WaitGroup
	for range min(goroutines, n) {
		running.Go(func() {
			for i := next.Add(1) - 1; i < int64(n); i = next.Add(1) - 1 {
				f(int(i))
			}
		})
	}
	running.Wait()
}

func every(ctx context.Context, interval time.Duration, f func()) {
	t := time.NewTicker(interval)
	defer t.Stop()
	for awaitWake(ctx, t.C) {
		f()
	}
}

// repeat makes an attempt at a task once every interval, and sooner after a failure, until ctx
// ends.
func repeat(ctx context.Context, interval time.Duration, task *duty.Task, attempt func(context.Context) error) {
	for wait := interval; sleep.For(ctx, wait) == nil; {
		began := time.Now()
		task.End(attempt(task.Begin(ctx)))
		wait = task.Rest(interval) - time.Since(began)
	}
}

func (d *Dir) writeCheckpoints(context.Context) error {
	err := d.checkpoint()
	if err != nil {
		d.o.Logger.Error("writing checkpoints", "path", d.o.Path, "error", err.Error())
	}
	return err
}

// retain is one pass of retention over all logs, in the steps of a [Confirmer]. It goes on after an
// error, and returns the first.
func (d *Dir) retain(ctx context.Context) (failure error) {
	report := func(l *Log, deleted int, err error) {
		duty.Advance(ctx)
		failure = cmp.Or(failure, d.reportRetention(l, deleted, err))
	}
	type choice struct {
		Basis
		expiry
	}
	var chosen []choice
	hw, now := d.HighWatermarks(), time.Now()
	for _, l := range d.Logs() {
		l.scheduleSync() // a new log that nobody writes to has its identity to sync
		n, err := l.maintain(now)
		report(l, n, cmp.Or(err, l.checkpointArrivals()))
		basis, ok := d.o.Confirmer.Basis(l)
		if !ok {
			continue
		}
		e, err := l.chooseExpired(now, hw[l.tp])
		if err == nil {
			e, err = basis.hold.limitExpiry(e)
		}
		report(l, 0, err)
		if e.local > 0 {
			chosen = append(chosen, choice{basis, e})
		}
	}
	if len(chosen) == 0 {
		return failure
	}
	if err := d.o.Confirmer.Barrier(ctx); err != nil {
		return unconfirmed(err)
	}
	for _, c := range chosen {
		if c.Holds() {
			n, err := c.log.deleteExpired(c.expiry)
			report(c.log, n, err)
		}
	}
	return failure
}

// unconfirmed explains the error of a [Confirmer]'s barrier.
func unconfirmed(err error) error {
	return fmt.Errorf("the controller has not confirmed that this broker's settings are current: %w", err)
}

// reportRetention logs the outcome of a step of retention. It returns the error, unless the log or
// the directory is gone.
func (d *Dir) reportRetention(l *Log, deleted int, err error) error {
	switch {
	case errors.Is(err, ErrClosed): // it was deleted or moved just now
	case err != nil && d.health.err() != nil: // the directory has said why it is offline
	case err != nil:
		d.o.Logger.Error("applying retention", "topic", l.tp.Topic, "partition", l.tp.Partition, "error", err.Error())
		return fmt.Errorf("partition %s: %w", l.tp, err)
	case deleted > 0:
		d.o.Logger.Info("deleted segments past retention", "topic", l.tp.Topic, "partition", l.tp.Partition, "segments", deleted, "logStartOffset", l.StartOffset())
	}
	return nil
}
