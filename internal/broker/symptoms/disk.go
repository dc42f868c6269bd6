package symptoms

import (
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/storage"
	"ottla/internal/storage/iosched"
)

const (
	// stalledAfter is how long a disk may make no progress before it counts as stalled.
	stalledAfter = time.Second
	// probeFile exists in a log directory while its disk is probed. Apache Kafka ignores it.
	probeFile = ".ottla-probe"
)

// A disk finds out whether the disk of a log directory is stalled.
type disk struct {
	dir     *storage.Dir
	files   *vfs.Watched
	probes  *sync.WaitGroup
	logger  *slog.Logger
	probing atomic.Bool

	turns    iosched.Stats // at the last check
	progress vfs.Progress  // at the last check
	// stuck is how long there has been none. It is counted in checks and not by the clock, so that
	// a pause of the process does not count.
	stuck time.Duration
}

func (d *disk) isStalled() bool { return d.stuck >= stalledAfter }

// check is called once every interval. It does not wait for the disk.
func (d *disk) check() {
	d.checkTurns()
	was := d.progress
	if d.progress = d.files.Progress(); !d.progress.IsStuckSince(was) || d.dir.Err() != nil {
		if d.isStalled() {
			d.logger.Info("a disk is no longer stalled", "path", d.dir.Path(), "after", d.stuck.String())
		}
		d.stuck = 0
		return
	}
	if d.stuck += interval; d.stuck == stalledAfter {
		d.logger.Warn("a disk is stalled: it completes no write (check the device, and what else uses it)", "path", d.dir.Path(), "for", d.stuck.String())
	}
	d.probe()
}

// checkTurns probes the disk if its scheduler stands still. Writes then wait in its queues, where
// files does not see them: the turns may be held by reads, or by another log directory.
func (d *disk) checkTurns() {
	was := d.turns
	if d.turns = d.dir.Disk().Stats(); d.turns.IsStuckSince(was) && d.dir.Err() == nil {
		d.probe()
	}
}

// probe starts a write that takes no turn, unless one is in flight.
func (d *disk) probe() {
	if !d.probing.Swap(true) {
		d.probes.Go(func() {
			defer d.probing.Store(false)
			_ = d.files.Probe(filepath.Join(d.dir.Path(), probeFile)) // an error is a response too
		})
	}
}
