package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// remoteFile is an empty file in the directory of a log of which remote storage may have records.
// The topic's settings do not always tell: remote.log.delete.on.disable may be taken back before
// remote storage has ended, or stay long after. The file is ours, and ignored by Apache.
const remoteFile = "ottla-remote"

// RemoteEnds reports whether remote storage is switched off, and may still have some of the log.
func (l *Log) RemoteEnds() bool {
	c := l.Config()
	return c.RemoteEnds || !c.Remote && l.markedRemote.Load()
}

// mayReadCopies reports whether copies in remote storage are read, or would be if it were switched
// on again. Compaction has to leave what these need.
func (l *Log) mayReadCopies() bool { return l.hasRemote() || l.markedRemote.Load() }

// prepareGap is called before the first segments go, and when the log has begun anew. If the log
// may have remote storage, a start looks there for all between the saved log start and the first
// segment. The append slot is held.
func (l *Log) prepareGap() error {
	if l.hasRemote() {
		if err := l.markRemote(); err != nil {
			return err
		}
	} else if !l.RemoteEnds() {
		return nil
	}
	return l.SaveStart()
}

// MarkRemote says that remote storage has some of the log. If the disk is full, a later call has to
// note it.
func (l *Log) MarkRemote() error {
	if l.markedRemote.Load() {
		return nil
	}
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	if err := l.markRemote(); !segment.Exhausted(err) {
		return err
	}
	return nil
}

// markRemote makes the remoteFile, if it is not there. The append slot is held.
func (l *Log) markRemote() error {
	if l.markedRemote.Load() {
		return nil
	}
	if err := vfs.WriteFileAtomic(l.fs, filepath.Join(l.path, remoteFile), nil); err != nil {
		return l.health.judge(fmt.Errorf("record that %s is in remote storage: %w", l.tp, err))
	}
	l.markedRemote.Store(true)
	return nil
}

// RemoteEnded says that remote storage has nothing of the log any more. It removes the remoteFile,
// unless remote storage was switched on again.
func (l *Log) RemoteEnded() error {
	if !l.markedRemote.Load() {
		return nil
	}
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	if l.hasRemote() || !l.markedRemote.Load() {
		return nil
	}
	if err := l.fs.Remove(filepath.Join(l.path, remoteFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return l.health.judge(fmt.Errorf("record that %s has left remote storage: %w", l.tp, err))
	}
	l.markedRemote.Store(false)
	return nil
}
