package symptoms

import (
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"

	"ottla/internal/base/vfs"
	"ottla/internal/storage"
	"ottla/internal/storage/iosched"
)

const (
	// stalledAfter is in how many checks in a row a disk may make no progress before it counts as
	// stalled. They are counted and not timed, so that a pause of the process does not count.
	stalledAfter = 5
	// probeFile exists in a log directory while its writes are probed. Apache Kafka ignores it.
	probeFile = ".ottla-probe"
	// readProbeFile is in every log directory, and is never written in place.
	readProbeFile = "meta.properties"
)

// A disk finds out whether the disk of a log directory is stalled: whether all its writes hang, or
// all its reads.
type disk struct {
	dir           *storage.Dir
	probes        *sync.WaitGroup
	logger        *slog.Logger
	scheduler     iosched.Stats // at the last check
	writes, reads direction
}

// A direction is the writes or the reads of a disk.
type direction struct {
	operation string // for the log
	progress  func() vfs.Progress
	probe     func() error // takes no permit of the disk's scheduler
	probing   atomic.Bool
	last      vfs.Progress // at the last check
	stuck     int          // checks in a row without progress
}

func newDisk(dir *storage.Dir, files *vfs.Watched, probes *sync.WaitGroup, logger *slog.Logger) *disk {
	return &disk{
		dir: dir, probes: probes, logger: logger,
		writes: direction{operation: "write", progress: files.Writes, probe: func() error { return files.ProbeWrite(filepath.Join(dir.Path(), probeFile)) }},
		reads:  direction{operation: "read", progress: files.Reads, probe: func() error { return files.ProbeRead(filepath.Join(dir.Path(), readProbeFile)) }},
	}
}

func (r *direction) isStalled() bool { return r.stuck >= stalledAfter }

func (d *disk) isStalled() bool { return d.writes.isStalled() || d.reads.isStalled() }

// stuck returns in how many checks in a row the writes or the reads have made no progress.
func (d *disk) stuck() int { return max(d.writes.stuck, d.reads.stuck) }

// check is called at regular intervals. It does not wait for the disk.
func (d *disk) check() {
	d.checkDirection(&d.writes)
	d.checkDirection(&d.reads)
	d.checkScheduler() // last, so that its probe has until the next check
}

func (d *disk) checkDirection(r *direction) {
	was := r.last
	r.last = r.progress()
	// A stall lasts until its probe returns. A frozen file system still completes the sync of a
	// clean file, and the controller would put the broker back in service for that.
	isStuck := r.last.IsStuckSince(was) || r.isStalled() && r.probing.Load()
	if !isStuck || d.dir.Err() != nil {
		if r.isStalled() {
			d.logger.Info("a disk is no longer stalled", "path", d.dir.Path(), "operation", r.operation)
		}
		r.stuck = 0
		return
	}
	r.stuck++
	if r.stuck == stalledAfter {
		d.logger.Warn("a disk is stalled: it completes no "+r.operation+" (check the device, and what else uses it)", "path", d.dir.Path())
	}
	d.probe(r)
}

// checkScheduler probes the disk if its scheduler stands still. Writes then wait in its queues,
// where the file system does not see them: the permits may be held by reads, or by another log
// directory.
func (d *disk) checkScheduler() {
	was := d.scheduler
	if d.scheduler = d.dir.Disk().Stats(); d.scheduler.IsStuckSince(was) && d.dir.Err() == nil {
		d.probe(&d.writes)
	}
}

// probe starts a probe, unless one is in flight.
func (d *disk) probe(r *direction) {
	if !r.probing.Swap(true) {
		d.probes.Go(func() {
			defer r.probing.Store(false)
			_ = r.probe() // an error is a response too
		})
	}
}
