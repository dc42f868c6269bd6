// Package tempdir makes the temporary data directories of nodes in tests. A directory that its
// process leaves behind is removed by the next call of [Make], in any process.
package tempdir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"ottla/internal/base/vfs"
)

const (
	dirPattern = "ottla-temp-*"
	lockName   = "owner.lock"
	// lockedName is created after the lock is taken. Without it, a free lock could also mean that
	// the owner is just about to take it.
	lockedName = "owner.locked"
)

// Make returns a new directory, and a function that removes it. A second call of remove does
// nothing. The caller must keep remove while it uses the directory: the function holds the lock,
// which the garbage collector would release.
func Make() (path string, remove func() error, err error) {
	removeOrphans()
	if path, err = os.MkdirTemp("", dirPattern); err != nil {
		return "", nil, fmt.Errorf("make a temporary data directory: %w", err)
	}
	lock, err := vfs.OS.Lock(filepath.Join(path, lockName))
	if err != nil {
		return "", nil, errors.Join(err, os.RemoveAll(path))
	}
	remove = sync.OnceValue(func() error { return unlockAndRemove(path, lock) })
	if err := os.WriteFile(filepath.Join(path, lockedName), nil, 0o600); err != nil {
		return "", nil, errors.Join(err, remove())
	}
	return path, remove, nil
}

// unlockAndRemove removes the mark first, so that no other process takes the lock and thereby
// creates its file again. It unlocks before the rest, since Windows removes no open file.
func unlockAndRemove(path string, lock io.Closer) error {
	return errors.Join(os.RemoveAll(filepath.Join(path, lockedName)), lock.Close(), os.RemoveAll(path))
}

// removeOrphans removes the directories of processes that could not do so: after SIGKILL, a panic,
// or the timeout of a test. It leaves alone what it cannot lock, such as another user's.
func removeOrphans() {
	temp := os.TempDir()
	entries, _ := os.ReadDir(temp) // Make reports a directory that is unusable
	for _, e := range entries {
		if ours, _ := filepath.Match(dirPattern, e.Name()); !ours || !e.IsDir() {
			continue
		}
		path := filepath.Join(temp, e.Name())
		if _, err := os.Stat(filepath.Join(path, lockedName)); err != nil {
			continue
		}
		if lock, err := vfs.OS.Lock(filepath.Join(path, lockName)); err == nil {
			_ = unlockAndRemove(path, lock) // it is no reason to fail this start
		}
	}
}
