package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"ottla/internal/base/vfs"
)

// incompleteFile is an empty file in the directory of a log that has lost records and has not been
// in sync since. The evidence of the loss, such as the recovery point, is overwritten while the
// broker runs; this file outlives it. It is ours, and ignored by Apache.
const incompleteFile = "ottla-incomplete"

// MarkIncomplete durably notes that the log may lack records that it once had. Errors are
// *ExhaustedError and *DirFailedError.
func (l *Log) MarkIncomplete() error {
	if err := markIncomplete(l.fs, l.path); err != nil {
		return l.health.judge(fmt.Errorf("mark %s as incomplete: %w", l.tp, err))
	}
	return nil
}

func markIncomplete(fsys vfs.FS, dir string) error {
	return vfs.WriteFileAtomic(fsys, filepath.Join(dir, incompleteFile), nil)
}

// MarkedIncomplete reports whether [Log.MarkIncomplete] was called, by any process, and
// [Log.MarkComplete] not since. It reads the disk, and returns true if that fails.
func (l *Log) MarkedIncomplete() bool { return !missing(l.fs, filepath.Join(l.path, incompleteFile)) }

// MarkComplete undoes [Log.MarkIncomplete]. An error means that the disk has failed, or that the
// log is closed.
func (l *Log) MarkComplete() error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	err := l.fs.Remove(filepath.Join(l.path, incompleteFile))
	if err == nil {
		err = l.fs.SyncDir(l.path)
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return l.health.judge(fmt.Errorf("mark %s as complete: %w", l.tp, err))
}
