package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// A partitionDir is the directory of one log, as the log's parts share it. It knows whether it may
// still be written, and what in it is not durable beside the records.
type partitionDir struct {
	fs      vfs.FS
	path    string
	tp      topicpartition.ByName
	logger  *slog.Logger
	health  *health
	janitor *janitor

	appending chan struct{} // the append lock
	closed    atomic.Bool
	unsynced  atomic.Uint32 // see unsyncedIdentity
	gate      commitGate
}

// usable returns ErrClosed or a *DirFailedError if nothing can be written any more.
func (d *partitionDir) usable() error {
	if d.closed.Load() {
		return ErrClosed
	}
	return d.health.err()
}

// lock takes the append lock, unless it returns the error of usable.
func (d *partitionDir) lock() error {
	d.appending <- struct{}{}
	err := d.usable()
	if err != nil {
		d.unlock()
	}
	return err
}

func (d *partitionDir) unlock() { <-d.appending }

// syncNames makes durable what was created and renamed in the directory. The flush lock is held.
func (d *partitionDir) syncNames() error {
	if d.unsynced.Load()&unsyncedNames == 0 {
		return nil
	}
	d.gate.close() // the bit is cleared before the names are durable
	defer d.gate.open()
	d.unsynced.And(^unsyncedNames)
	if err := d.fs.SyncDir(d.path); err != nil {
		d.unsynced.Or(unsyncedNames)
		return fmt.Errorf("sync %s: %w", d.path, err)
	}
	return nil
}

// remove removes a file that need not be there.
func (d *partitionDir) remove(path string) error {
	if err := d.fs.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", path, err)
	}
	return nil
}

// classifyRewrite is [health.judge] for an error of writing a segment beside the log, which takes
// no lock that Close waits for. err may be nil.
func (d *partitionDir) classifyRewrite(err error) error {
	if err == nil || d.closed.Load() {
		return err // a deleted log has lost its directory
	}
	return d.health.judge(fmt.Errorf("compact %s: %w", d.tp, err))
}

// spaceWait bounds the wait of awaitSpace. File systems that copy on write need space even for a
// rename, and regain that of removed files only with their next commit: Btrfs after up to 30 s.
const spaceWait = 35 * time.Second

// awaitSpace runs a step of a change that cannot be undone any more, and repeats it while the disk
// is full. Such a change has made all its files before, so the step only renames them. The log
// waits meanwhile, as for a stalled disk. After an error only a start can finish the change.
func (d *partitionDir) awaitSpace(step func() error) error {
	backoff := sleep.Backoff{Min: time.Millisecond, Max: time.Second}
	for deadline := time.Now().Add(spaceWait); ; time.Sleep(backoff.Next()) {
		err := step()
		if !vfs.Full(err) || !segment.Exhausted(err) || time.Now().After(deadline) { // an fsync is never retried
			return err
		}
		d.janitor.removeAll()
	}
}

// putInPlace gives the files of a segment their names without a mark. See awaitSpace.
func (d *partitionDir) putInPlace(files segment.Files) error {
	return d.awaitSpace(func() error {
		_, err := files.Rename("")
		return err
	})
}
