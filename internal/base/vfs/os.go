package vfs

import (
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
)

// OS is the machine's file system.
var OS FS = osFS{}

type osFS struct{}

func (osFS) Open(name string) (File, error) { return asFile(open(name, os.O_RDONLY)) }

func (osFS) Create(name string) (File, error) {
	return asFile(open(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC))
}

func (osFS) OpenReadWrite(name string) (File, error) {
	return asFile(open(name, os.O_RDWR|os.O_CREATE))
}

func (osFS) Remove(name string) error                     { return os.Remove(name) }
func (osFS) RemoveAll(name string) error                  { return os.RemoveAll(name) }
func (osFS) Rename(oldName, newName string) error         { return rename(oldName, newName) }
func (osFS) MkdirAll(name string, perm fs.FileMode) error { return os.MkdirAll(name, perm) }
func (osFS) Stat(name string) (fs.FileInfo, error)        { return os.Stat(name) }
func (osFS) ReadDir(name string) ([]fs.DirEntry, error)   { return os.ReadDir(name) }
func (osFS) SyncDir(name string) error                    { return syncDir(name) }

func (osFS) Space(dir string) (total, free uint64, err error) {
	if total, free, err = space(dir); err != nil {
		return 0, 0, &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return total, free, nil
}

func (osFS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, err
	}
	l := &osLock{file: f}
	if err = lock(f); err == nil {
		l.dir, err = lockDir(filepath.Dir(name))
	}
	if err != nil {
		_ = l.Close() // nothing was written
		return nil, &fs.PathError{Op: "lock", Path: name, Err: err}
	}
	return l, nil
}

// An osLock is a lock on a file, and on its directory where the system has such a thing.
type osLock struct{ file, dir *os.File }

func (l *osLock) Close() error {
	err := l.file.Close()
	if l.dir != nil {
		err = errors.Join(err, l.dir.Close())
	}
	return err
}

type osFile struct {
	f   *os.File
	raw syscall.RawConn // of f; its Control keeps the descriptor open during a call
	// The kernel reports a failed write-back to only one of the calls that wait for it. Each of
	// them holds writing for reading until it has stored its error in failed.
	writing sync.RWMutex
	failed  atomic.Pointer[error]
	// blindProbes counts the probes of the page cache that miss the pages of this file. Only the
	// first Prefetch counts them, and sets probed: a later one could race with an eviction.
	blindProbes atomic.Int32
	probed      atomic.Bool
	direct      struct { // a second descriptor, for Overwrite
		once sync.Once
		file *osFile // nil if there is none
	}
}

func asFile(f *osFile, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return f, nil
}

func open(name string, flag int) (*osFile, error) {
	f, err := openFile(name, flag)
	if err != nil {
		return nil, err
	}
	raw, err := f.SyscallConn()
	if err != nil {
		f.Close() // nothing was written
		return nil, err
	}
	return &osFile{f: f, raw: raw}, nil
}

func (o *osFile) ReadAt(b []byte, off int64) (int, error)  { return o.f.ReadAt(b, off) }
func (o *osFile) WriteAt(b []byte, off int64) (int, error) { return o.f.WriteAt(b, off) }
func (o *osFile) Name() string                             { return o.f.Name() }
func (o *osFile) Truncate(size int64) error                { return o.f.Truncate(size) }

func (o *osFile) Close() error {
	if o.direct.once.Do(func() {}); o.direct.file != nil {
		_ = o.direct.file.Close() // each of its writes has reported its own error
	}
	return o.f.Close()
}

func (o *osFile) Sync() error {
	o.writing.RLock()
	err := o.noteWriteError(o.syncData())
	o.writing.RUnlock()
	o.writing.Lock() // a concurrent call may have got this one's error
	defer o.writing.Unlock()
	if first := o.failed.Load(); err == nil && first != nil {
		return *first
	}
	return err
}

// noteWriteError stores the first error of a write-back, and returns err.
func (o *osFile) noteWriteError(err error) error {
	if err != nil {
		o.failed.CompareAndSwap(nil, new(err))
	}
	return err
}

func (o *osFile) Overwrite(b []byte, off int64) error {
	if err := o.overwriteDirectly(b, off); !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return writeAndSyncAt(o, b, off)
}

func (o *osFile) Size() (int64, error) {
	info, err := o.f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (o *osFile) SendTo(w io.Writer, off, n int64) (int64, error) {
	if conn, ok := w.(*net.TCPConn); ok {
		return o.sendToTCP(conn, off, n)
	}
	return copyTo(w, o.f, off, n)
}

// control makes a system call on the file's descriptor.
func (o *osFile) control(op string, call func(fd int) error) error {
	var err error
	if cerr := o.raw.Control(func(fd uintptr) { err = call(int(fd)) }); cerr != nil {
		err = fs.ErrClosed // the only reason for which Control fails
	}
	if err != nil {
		return &fs.PathError{Op: op, Path: o.f.Name(), Err: err}
	}
	return nil
}
