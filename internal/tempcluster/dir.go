package tempcluster

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"ottla/internal/base/vfs"
)

const (
	dirPattern = "ottla-temp-*"
	lockName   = "owner.lock"
	// lockedName is created after the lock is taken. Without it, a free lock could also mean that
	// the owner is just about to take it.
	lockedName = "owner.locked"
)

// A dir is a temporary directory that this process has locked.
type dir struct {
	path string
	lock io.Closer
}

func makeDir() (*dir, error) {
	removeOrphans()
	path, err := os.MkdirTemp("", dirPattern)
	if err != nil {
		return nil, err
	}
	d := &dir{path: path}
	if d.lock, err = vfs.OS.Lock(filepath.Join(path, lockName)); err != nil {
		return nil, errors.Join(err, os.RemoveAll(path))
	}
	if err := os.WriteFile(filepath.Join(path, lockedName), nil, 0o600); err != nil {
		return nil, errors.Join(err, d.remove())
	}
	return d, nil
}

// remove removes the mark first, so that no other process takes the lock and thereby creates its
// file again. It unlocks before the rest, since Windows removes no open file.
func (d *dir) remove() error {
	return errors.Join(os.RemoveAll(filepath.Join(d.path, lockedName)), d.lock.Close(), os.RemoveAll(d.path))
}

// removeOrphans removes the directories of processes that could not do so: after SIGKILL, a panic,
// or the timeout of a test. It leaves alone what it cannot lock, such as another user's.
func removeOrphans() {
	temp := os.TempDir()
	entries, _ := os.ReadDir(temp) // makeDir reports a directory that is unusable
	for _, e := range entries {
		if ours, _ := filepath.Match(dirPattern, e.Name()); !ours || !e.IsDir() {
			continue
		}
		path := filepath.Join(temp, e.Name())
		if _, err := os.Stat(filepath.Join(path, lockedName)); err != nil {
			continue
		}
		if lock, err := vfs.OS.Lock(filepath.Join(path, lockName)); err == nil {
			_ = (&dir{path, lock}).remove() // it is no reason to fail this start
		}
	}
}
