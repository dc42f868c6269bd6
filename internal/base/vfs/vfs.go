// Package vfs is the seam between ottla and the file system. [OS] is the real file system. [Mem] is
// its twin for tests: it can lose unsynced writes as a power cut does, and it fails where a test
// tells it to. One acceptance test runs on both. The package knows nothing of Kafka.
//
// A method either does all that it promises or returns an error. An error of Sync means that
// everything written since the last successful Sync may be lost. Another Sync that succeeds
// does not change that.
package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"sync"
)

// ErrLocked is returned by [FS.Lock] while somebody else holds the lock, in
// this process or another.
var ErrLocked = errors.New("locked by another process")

// An FS is a file system. Names are paths as the operating system writes them. Many goroutines
// may call its methods. Errors wrap those of io/fs: errors.Is(err, fs.ErrNotExist) works on
// both implementations.
type FS interface {
	// Open opens a file for reading; writing to it fails.
	Open(name string) (File, error)
	// Create opens a file for reading and writing, and empties it if it exists.
	Create(name string) (File, error)
	// OpenReadWrite opens a file for reading and writing, and creates it if it does not exist.
	OpenReadWrite(name string) (File, error)
	// Remove removes a file or an empty directory. Those who have the file open can go on using it.
	Remove(name string) error
	// RemoveAll removes name and everything below it. If there is nothing, that is no error.
	RemoveAll(name string) error
	// Rename renames a file or a directory within one file system. It replaces a file or
	// an empty directory that has the new name. It is atomic: after a crash exactly one of
	// the two names exists. Windows refuses to rename a directory while a file in it is open.
	Rename(oldName, newName string) error
	// MkdirAll makes the directory and its missing parents.
	MkdirAll(name string, perm fs.FileMode) error
	Stat(name string) (fs.FileInfo, error)
	// ReadDir lists a directory, sorted by name.
	ReadDir(name string) ([]fs.DirEntry, error)
	// SyncDir makes the directory's entries durable: the files created, renamed and removed in
	// it. Before that a crash may undo the newest of these changes, even if the files
	// themselves were synced.
	SyncDir(name string) error
	// Lock takes an exclusive lock on the file, and creates the file if it does not exist. It also
	// locks the directory that holds the file, so that removing the file lets nobody in. It
	// excludes an Apache broker that locks the same file, and the reverse. If the lock is held it
	// returns [ErrLocked], wrapped, at once. Close releases the lock, and so does the end of the
	// process. The file stays.
	Lock(name string) (io.Closer, error)
	// Space returns how much the file system that holds dir has room for, and how much of that is
	// still free, both in bytes. What is reserved for root counts as neither.
	Space(dir string) (total, free uint64, err error)
}

// A File is an open file. Many goroutines may call its methods, because there is no shared offset.
// No call may come after Close.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Name returns the path that the file was opened by.
	Name() string
	// Size returns the file's length in bytes.
	Size() (int64, error)
	// Truncate cuts the file, or extends it with zeros.
	Truncate(size int64) error
	// Sync makes the file's contents and length durable (fdatasync). It must not be called again
	// after an error: the kernel may have dropped the pages, and would then report success.
	Sync() error
	// Overwrite writes whole blocks, and returns when they are durable. b comes from [MakeBlocks]
	// or [ZeroBlocks]. off is a multiple of [BlockBytes], and at most the file's durable length. If
	// the blocks extend the file, its length becomes durable with them. Calls for different blocks
	// may overlap, and none succeeds unless its own blocks are durable. After an error that [Full]
	// matches, the file is still usable. The file must not have been renamed.
	Overwrite(b []byte, off int64) error
	// WriteOut writes the dirty pages of n bytes from off to the device, and waits for that. It
	// makes nothing durable, and leaves the next Sync less to do. Its error is that of a Sync, and
	// also fails the next one.
	WriteOut(off, n int64) error
	// StartWriteOut and AwaitWriteOut are the two halves of a WriteOut, so that one goroutine can
	// write out many files at a time. They may leave out pages that are being written already.
	StartWriteOut(off, n int64) error
	AwaitWriteOut(off, n int64) error
	// DisableReadAhead has the kernel read no more of this open file than it is asked for.
	DisableReadAhead()
	// Cached reports whether n bytes from off, which the file has, are in the page cache. It is
	// true where the system cannot tell.
	Cached(off, n int64) bool
	// Prefetch brings n bytes from off into the page cache, and waits for the device. It ignores
	// errors: the caller's next read meets them.
	Prefetch(off, n int64)
	// Forget drops the clean pages of n bytes from off from the page cache; n 0 means up to the
	// end. It promises nothing.
	Forget(off, n int64)
	// SendTo writes n bytes from off to w and returns how many bytes w took. An OS file goes to
	// a *net.TCPConn by sendfile(2), without passing through this process; all else is copied.
	// A file that ends before off+n gives io.ErrUnexpectedEOF. A write deadline of the
	// connection ends the call.
	SendTo(w io.Writer, off, n int64) (int64, error)
	// Map maps the whole file, at its present length, read-only. The mapping
	// outlives the file's Close.
	Map() (Mapping, error)
}

// A Mapping is a file's contents, mapped into memory. It must not be used after Close. If the file
// is cut while it is mapped, or the device fails, its methods return a *[FaultError].
type Mapping interface {
	// ReadAt copies bytes out of the mapping, as io.ReaderAt.
	io.ReaderAt
	io.Closer
	// Len returns how many bytes are mapped.
	Len() int
	// View calls read with the mapped bytes. read must not keep them or write to them. A fault
	// ends read half-way and is returned as an error, so read must hold no lock and change nothing
	// that must stay whole.
	View(read func(b []byte)) error
}

// A FaultError reports that mapped bytes could not be read: the device failed, or the file was cut.
type FaultError struct {
	Path string
	Addr uintptr // the address that faulted
}

func (e *FaultError) Error() string {
	return fmt.Sprintf("read %s through its mapping: fault at %#x: the device failed, or the file was cut by somebody else", e.Path, e.Addr)
}

// ReadFile returns the whole contents of a file.
func ReadFile(fsys FS, name string) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, size)
	n, err := f.ReadAt(b, 0)
	if err == io.EOF && int64(n) == size {
		err = nil
	}
	return b[:n], err
}

// WriteFileAtomic replaces a file's contents. After a crash at any moment the file has the old
// contents or the new ones; once the function has returned, the new ones. It writes name.tmp, syncs
// it, renames it and syncs the directory.
func WriteFileAtomic(fsys FS, name string, data []byte) error {
	tmp := name + ".tmp"
	if err := writeAndSync(fsys, tmp, data); err != nil {
		return err
	}
	if err := fsys.Rename(tmp, name); err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(name))
}

func writeAndSync(fsys FS, name string, data []byte) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(data, 0); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := f.Sync(); err != nil {
		return errors.Join(err, f.Close())
	}
	return f.Close()
}

const copySize = 64 << 10 // as much as a TCP send buffer holds

var copyBuffers = sync.Pool{New: func() any { return new([copySize]byte) }}

// copyTo implements SendTo with a buffer.
func copyTo(w io.Writer, r io.ReaderAt, off, n int64) (int64, error) {
	buf := copyBuffers.Get().(*[copySize]byte)
	defer copyBuffers.Put(buf)
	var sent int64
	for sent < n {
		b := buf[:min(copySize, n-sent)]
		if got, err := r.ReadAt(b, off+sent); got < len(b) {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return sent, err
		}
		wrote, err := w.Write(b)
		sent += int64(wrote)
		if err != nil {
			return sent, err
		}
	}
	return sent, nil
}
