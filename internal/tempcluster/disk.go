package tempcluster

import (
	"errors"
	"io/fs"
	"sync/atomic"

	"ottla/internal/base/vfs"
)

// A disk is the file system as one run of a node sees it. After the crash nothing changes the files
// any more, so the next run recovers them as it would those of a killed process.
//
// It skips all syncs. The data does not outlive the machine's page cache.
type disk struct {
	vfs.FS
	crashed *atomic.Bool
}

var errCrashed = errors.New("the node was killed")

func (d disk) err() error {
	if d.crashed.Load() {
		return errCrashed
	}
	return nil
}

func (d disk) change(do func() error) error {
	if err := d.err(); err != nil {
		return err
	}
	return do()
}

func (d disk) open(open func(string) (vfs.File, error), name string) (vfs.File, error) {
	if err := d.err(); err != nil {
		return nil, err
	}
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	return file{f, d}, nil
}

func (d disk) Open(name string) (vfs.File, error)          { return d.open(d.FS.Open, name) }
func (d disk) Create(name string) (vfs.File, error)        { return d.open(d.FS.Create, name) }
func (d disk) OpenReadWrite(name string) (vfs.File, error) { return d.open(d.FS.OpenReadWrite, name) }
func (d disk) SyncDir(string) error                        { return d.err() }

func (d disk) Remove(name string) error {
	return d.change(func() error { return d.FS.Remove(name) })
}

func (d disk) RemoveAll(name string) error {
	return d.change(func() error { return d.FS.RemoveAll(name) })
}

func (d disk) Rename(oldName, newName string) error {
	return d.change(func() error { return d.FS.Rename(oldName, newName) })
}

func (d disk) MkdirAll(name string, perm fs.FileMode) error {
	return d.change(func() error { return d.FS.MkdirAll(name, perm) })
}

type file struct {
	vfs.File
	disk disk
}

func (f file) WriteAt(b []byte, off int64) (int, error) {
	if err := f.disk.err(); err != nil {
		return 0, err
	}
	return f.File.WriteAt(b, off)
}

func (f file) Overwrite(b []byte, off int64) error {
	_, err := f.WriteAt(b, off)
	return err
}

func (f file) Truncate(size int64) error {
	return f.disk.change(func() error { return f.File.Truncate(size) })
}

func (f file) Sync() error                    { return f.disk.err() }
func (f file) WriteOut(_, _ int64) error      { return f.disk.err() }
func (f file) StartWriteOut(_, _ int64) error { return f.disk.err() }
func (f file) AwaitWriteOut(_, _ int64) error { return f.disk.err() }
