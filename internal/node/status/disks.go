package status

import (
	"context"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/observe/checklist"
	"ottla/internal/observe/health"
	"ottla/internal/storage"
)

// A dirState is the result of the last check of a log directory.
type dirState struct {
	total, free atomic.Int64                        // bytes of its file system; total is 0 before the first check
	fullIn      atomic.Int64                        // ns; see health.Dir.FullIn
	setAside    atomic.Pointer[[]string]            // see storage.Dir.SetAside
	truncations atomic.Pointer[[]health.Truncation] // nil before the first check
	probes      chan chan<- checklist.Disk          // see Reporter.serveProbes
	history     diskHistory
	forecaster  health.Forecaster // only look uses it
}

// WatchDisks checks the log directories until ctx ends.
func (r *Reporter) WatchDisks(ctx context.Context) error {
	var watching sync.WaitGroup
	for d, s := range r.disks { // one goroutine each, because a disk may hang
		watching.Go(func() { r.serveProbes(ctx, d) })
		watching.Go(func() {
			for next := time.Second; sleep.For(ctx, next) == nil; next = lookInterval { // soon after the start there is more to find
				r.lookAtDisk(d)
				s.truncations.Store(new(truncations(d, r.view.Image, r.view.NodeID)))
			}
		})
	}
	watching.Wait()
	return ctx.Err()
}

// Space returns the size and the free bytes of a log directory's file system, as of the last check.
// They are 0 if unknown.
func (r *Reporter) Space(dir uuid.UUID) (total, free int64) {
	for d, s := range r.disks {
		if d.ID() == dir {
			return s.total.Load(), s.free.Load()
		}
	}
	return 0, 0
}

// lookAtDisk checks the disk of d. If that fails, the last known free space stays.
func (r *Reporter) lookAtDisk(d *storage.Dir) {
	s := r.disks[d]
	s.history.add(time.Now(), d.Disk().Stats())
	s.setAside.Store(new(d.SetAside()))
	if total, free, err := d.Space(); err == nil {
		s.total.Store(int64(total))
		s.free.Store(int64(free))
		s.fullIn.Store(int64(s.forecaster.Add(time.Now(), int64(free), r.logUses(d))))
	}
}

// FullIn returns the forecast of a [health.Forecaster] for a log directory.
func (r *Reporter) FullIn(d *storage.Dir) time.Duration {
	return time.Duration(r.disks[d].fullIn.Load())
}

// logUses yields the logs of a directory, with the retention that applies to its disk.
func (r *Reporter) logUses(d *storage.Dir) iter.Seq[health.LogUse] {
	return func(yield func(health.LogUse) bool) {
		img := r.view.Image()
		for _, l := range d.Logs() {
			c, p := l.Config(), img.PartitionByName(l.Topic(), l.Partition())
			use := health.LogUse{ID: l, Bytes: l.Size(), Copying: p == nil || !slices.Contains(p.ISR, r.view.NodeID),
				KeptBytes: -1, KeptFor: -1, Compacted: c.CleanupCompact, SegmentBytes: c.SegmentBytes, SegmentAge: c.SegmentAge}
			switch {
			case c.Remote && !c.CopyDisabled:
				use.KeptBytes, use.KeptFor = c.LocalRetentionBytes, c.LocalRetention
			case c.CleanupDelete:
				use.KeptBytes, use.KeptFor = c.RetentionBytes, c.Retention
			}
			if c.RollAfter > 0 {
				use.SegmentAge = min(c.SegmentAge, c.RollAfter)
			}
			if !yield(use) {
				return
			}
		}
	}
}

// truncations returns the truncations below the high watermark in a log directory of a broker. It
// may wait for the disk.
func truncations(d *storage.Dir, image func() *metadata.Image, broker int32) (found []health.Truncation) {
	before := image() // a replica that is in sync by now has fetched all that it will get again
	for _, q := range d.Truncations() {
		p := before.PartitionByName(q.Partition.Topic, q.Partition.Partition)
		inSync := p != nil && slices.Contains(p.ISR, broker)
		var mirrored *metadata.Mirrored // a reversal may have begun meanwhile
		if p := image().PartitionByName(q.Partition.Topic, q.Partition.Partition); p != nil {
			mirrored = p.Mirrored
		}
		for _, t := range q.Truncations {
			found = append(found, health.Truncation{Path: q.Path, From: t.From, To: t.To, Kept: len(q.Files) > 0, Lost: inSync,
				Mirror: mirrored.ReversedBy(t.To, t.Epoch, t.At)})
		}
	}
	return found
}
