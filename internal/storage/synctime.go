package storage

import (
	"errors"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"ottla/internal/base/vfs"
)

// SlowSync is how long an fsync may take, on average, before somebody should know that acks=all
// waits for it. A flash disk takes about a millisecond, a hard disk ten.
const SlowSync = 20 * time.Millisecond

const (
	// syncReport is how often it is looked at how long acknowledgements wait for the disk.
	syncReport = time.Minute
	// repeatReport is how long the log says nothing more of a slow disk.
	repeatReport = time.Hour
	// fewSyncs say nothing of a disk.
	fewSyncs = 10
)

// awaitedSyncs adds up the syncs that acknowledgements waited for.
type awaitedSyncs struct{ count, nanoseconds atomic.Int64 }

func (s *awaitedSyncs) add(took time.Duration) {
	s.count.Add(1)
	s.nanoseconds.Add(int64(took))
}

// mean returns how long a sync took since the last call; 0 if there were too few to tell.
func (s *awaitedSyncs) mean() time.Duration {
	count, sum := s.count.Swap(0), s.nanoseconds.Swap(0)
	if count < fewSyncs {
		return 0
	}
	return time.Duration(sum / count)
}

// slowDiskReporter returns a function that says so in the log if the disk is slow.
func (d *Dir) slowDiskReporter() func() {
	var last time.Time
	return func() {
		mean := d.flusher.awaited.mean()
		if mean < SlowSync || !last.IsZero() && time.Since(last) < repeatReport {
			return
		}
		last = time.Now()
		d.o.Logger.Warn("acks=all waits for this disk, and the disk is slow (docs/explain/durability.md says how to choose)",
			"path", d.o.Path, "fsync", mean.Round(time.Millisecond).String())
	}
}

// SyncTime measures how long an fsync takes in a directory: the median of a few. It writes a small
// file there, and removes it.
func SyncTime(fsys vfs.FS, dir string) (median time.Duration, err error) {
	name := filepath.Join(dir, ".ottla-fsync")
	f, err := fsys.Create(name)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close(), fsys.Remove(name)) }()
	var took [9]time.Duration
	block := make([]byte, 4096)
	for i := range took {
		if _, err := f.WriteAt(block, int64(i*len(block))); err != nil {
			return 0, err
		}
		begun := time.Now()
		if err := f.Sync(); err != nil {
			return 0, err
		}
		took[i] = time.Since(begun)
	}
	slices.Sort(took[:])
	return took[len(took)/2], nil
}
