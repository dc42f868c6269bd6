package vfs

import (
	"errors"
	"io/fs"
	"sync/atomic"

	"ottla/internal/base/duty"
)

// A Watched is a file system that counts its calls, so that another goroutine can tell a stalled
// disk from an idle one, and name a call that hangs. It reads no clock.
//
// SendTo is not watched, since it also waits for the network. Nor is RemoveAll, which may be long.
type Watched struct {
	FS
	// The page cache can complete writes and reads. Only the device completes syncs and prefetches.
	writes, syncs, reads, prefetches counter
	writing, reading                 duty.Calls
}

// Watch returns a Watched that passes all calls to fsys.
func Watch(fsys FS) *Watched { return &Watched{FS: fsys} }

// A counter counts calls of one kind. Always ended ≤ begun.
type counter struct{ begun, ended atomic.Uint64 }

// A call is one that has begun.
type call struct {
	counter *counter
	slot    *duty.Call
}

func (c *counter) begin(in *duty.Calls, name *string) call {
	c.begun.Add(1)
	return call{c, in.Begin(name)}
}

func (c call) end() {
	c.slot.End()
	c.counter.ended.Add(1)
}

// Due returns the calls in flight, with the names of their files.
func (w *Watched) Due() []duty.Work {
	return append(w.writing.Due(duty.DiskWrite), w.reading.Due(duty.DiskRead)...)
}

// A Progress is the counts of the writes or of the reads of a [Watched] at one moment.
type Progress struct{ cacheBegun, cacheEnded, deviceBegun, deviceEnded uint64 }

func progressOf(cache, device *counter) Progress {
	return Progress{cache.begun.Load(), cache.ended.Load(), device.begun.Load(), device.ended.Load()}
}

// Writes returns the current counts of writes and syncs.
func (w *Watched) Writes() Progress { return progressOf(&w.writes, &w.syncs) }

// Reads returns the current counts of reads and prefetches.
func (w *Watched) Reads() Progress { return progressOf(&w.reads, &w.prefetches) }

// IsStuckSince reports whether a call has been waiting since an earlier moment, and the device has
// completed none. Calls that the page cache may have completed excuse nothing.
func (p Progress) IsStuckSince(earlier Progress) bool {
	return p.deviceEnded == earlier.deviceEnded && (earlier.deviceBegun > p.deviceEnded || earlier.cacheBegun > p.cacheEnded)
}

// ProbeWrite writes, syncs and removes a small file. It counts as a sync even if it fails. So a
// disk that is only busy with one long call shows progress.
func (w *Watched) ProbeWrite(name string) error {
	defer w.syncs.begin(&w.writing, &name).end()
	return errors.Join(writeAndSync(w, name, []byte{0}), w.Remove(name))
}

// ProbeRead reads the first block of a synced file from the device. It counts as a prefetch even if
// it fails. So a disk on which only some reads hang shows progress.
func (w *Watched) ProbeRead(name string) error {
	defer w.prefetches.begin(&w.reading, &name).end()
	f, err := w.FS.Open(name)
	if err != nil {
		return err
	}
	f.Forget(0, 0)
	f.Prefetch(0, 1)
	return f.Close()
}

// Open implements [FS].
func (w *Watched) Open(name string) (File, error) {
	defer w.reads.begin(&w.reading, &name).end()
	return w.file(w.FS.Open, &name)
}

// Create implements [FS].
func (w *Watched) Create(name string) (File, error) {
	defer w.writes.begin(&w.writing, &name).end()
	return w.file(w.FS.Create, &name)
}

// OpenReadWrite implements [FS].
func (w *Watched) OpenReadWrite(name string) (File, error) {
	defer w.writes.begin(&w.writing, &name).end()
	return w.file(w.FS.OpenReadWrite, &name)
}

func (w *Watched) file(open func(string) (File, error), name *string) (File, error) {
	f, err := open(*name)
	if err != nil {
		return nil, err
	}
	return &watchedFile{f, w, name}, nil
}

// Rename implements [FS].
func (w *Watched) Rename(oldName, newName string) error {
	defer w.writes.begin(&w.writing, &oldName).end()
	return w.FS.Rename(oldName, newName)
}

// Remove implements [FS].
func (w *Watched) Remove(name string) error {
	defer w.writing.Begin(&name).End()
	return w.FS.Remove(name)
}

// Stat implements [FS].
func (w *Watched) Stat(name string) (fs.FileInfo, error) {
	defer w.reading.Begin(&name).End()
	return w.FS.Stat(name)
}

// ReadDir implements [FS].
func (w *Watched) ReadDir(name string) ([]fs.DirEntry, error) {
	defer w.reading.Begin(&name).End()
	return w.FS.ReadDir(name)
}

// MkdirAll implements [FS].
func (w *Watched) MkdirAll(name string, perm fs.FileMode) error {
	defer w.writes.begin(&w.writing, &name).end()
	return w.FS.MkdirAll(name, perm)
}

// SyncDir implements [FS].
func (w *Watched) SyncDir(name string) error {
	defer w.syncs.begin(&w.writing, &name).end()
	return w.FS.SyncDir(name)
}

type watchedFile struct {
	File
	fs   *Watched
	name *string
}

func (f *watchedFile) ReadAt(b []byte, off int64) (int, error) {
	defer f.fs.reads.begin(&f.fs.reading, f.name).end()
	return f.File.ReadAt(b, off)
}

func (f *watchedFile) Prefetch(off, n int64) {
	defer f.fs.prefetches.begin(&f.fs.reading, f.name).end()
	f.File.Prefetch(off, n)
}

func (f *watchedFile) WriteAt(b []byte, off int64) (int, error) {
	defer f.fs.writes.begin(&f.fs.writing, f.name).end()
	return f.File.WriteAt(b, off)
}

func (f *watchedFile) Truncate(size int64) error {
	defer f.fs.writing.Begin(f.name).End()
	return f.File.Truncate(size)
}

func (f *watchedFile) Sync() error {
	defer f.fs.syncs.begin(&f.fs.writing, f.name).end()
	return f.File.Sync()
}

func (f *watchedFile) Overwrite(b []byte, off int64) error {
	defer f.fs.syncs.begin(&f.fs.writing, f.name).end()
	return f.File.Overwrite(b, off)
}

func (f *watchedFile) WriteOut(off, n int64) error {
	defer f.fs.writes.begin(&f.fs.writing, f.name).end()
	return f.File.WriteOut(off, n)
}

func (f *watchedFile) StartWriteOut(off, n int64) error {
	defer f.fs.writes.begin(&f.fs.writing, f.name).end()
	return f.File.StartWriteOut(off, n)
}

func (f *watchedFile) AwaitWriteOut(off, n int64) error {
	defer f.fs.writes.begin(&f.fs.writing, f.name).end()
	return f.File.AwaitWriteOut(off, n)
}
