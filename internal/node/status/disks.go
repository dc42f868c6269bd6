package status

import (
	"context"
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
	trend       health.Trend // of who looks
}

// WatchDisks checks the log directories until ctx ends.
func (r *Reporter) WatchDisks(ctx context.Context) error {
	var watching sync.WaitGroup
	for d, s := range r.disks { // one goroutine each, because a disk may hang
		watching.Go(func() { r.serveProbes(ctx, d) })
		watching.Go(func() {
			for next := time.Second; sleep.For(ctx, next) == nil; next = lookInterval { // soon after the start there is more to find
				s.look(d)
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

// look checks the disk of d. If that fails, the last known free space stays.
func (s *dirState) look(d *storage.Dir) {
	s.history.add(time.Now(), d.Disk().Stats())
	s.setAside.Store(new(d.SetAside()))
	if total, free, err := d.Space(); err == nil {
		s.total.Store(int64(total))
		s.free.Store(int64(free))
		s.fullIn.Store(int64(s.trend.Add(time.Now(), int64(free))))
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
