package demo

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"ottla/internal/base/vfs"
)

// A folder is the temporary directory of a demo. It has a file that the process keeps locked, and
// another one that says that the first is locked. The system gives the lock back when the process
// ends, however it ends. So a later demo can tell what a dead one left.
type folder struct {
	path string
	lock io.Closer
}

const (
	folderPrefix = "ottla-demo-"
	lockFile     = "lock"
	lockedFile   = "this-is-a-demo-of-ottla"
)

// newFolder makes a folder. The caller removes it.
func newFolder() (f folder, err error) {
	if f.path, err = os.MkdirTemp("", folderPrefix); err == nil {
		f.lock, err = vfs.OS.Lock(filepath.Join(f.path, lockFile))
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(f.path, lockedFile), nil, 0o600)
	}
	if err != nil {
		return folder{}, errors.Join(fmt.Errorf("create a temporary data directory: %w", err), f.remove())
	}
	return f, nil
}

// remove removes the folder with all that is in it.
func (f folder) remove() error {
	if f.path == "" {
		return nil
	}
	err := os.RemoveAll(filepath.Join(f.path, lockedFile)) // first, so that nobody takes it for a dead demo's
	if f.lock != nil {
		err = errors.Join(err, f.lock.Close())
	}
	return errors.Join(err, os.RemoveAll(f.path))
}

// removeDead removes the folders of demos whose processes were killed. It leaves those that it is
// not sure of, and those that it cannot remove.
func removeDead(log *slog.Logger) {
	paths, _ := filepath.Glob(filepath.Join(os.TempDir(), folderPrefix+"*")) // the pattern is sound
	for _, path := range paths {
		if info, err := os.Lstat(path); err != nil || !info.IsDir() {
			continue
		}
		if _, err := os.Lstat(filepath.Join(path, lockedFile)); err != nil {
			continue
		}
		lock, err := vfs.OS.Lock(filepath.Join(path, lockFile))
		if err != nil { // most likely vfs.ErrLocked: it runs
			continue
		}
		err = folder{path, lock}.remove()
		log.Info("removed the data of an earlier demo that was killed", "directory", path, "error", err)
	}
}
