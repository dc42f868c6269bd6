//go:build slow

package system

import (
	"fmt"
	"io"
	"strings"

	"ottla/internal/base/vfs"
)

// Under stall-disk all changes to a disk wait. The fault here holds up only some operations, and
// the rest of the disk works.

// A hang is the file operations that one step holds up.
type hang struct {
	machine *machine
	kind    vfs.OpKind
	file    string // a part of the path
}

func drawHang(d *draw) string {
	partition := "/" + d.topicName() + "-0/"
	return drawNodeFault(d) + pick(d, " op=read file="+partition, " op=read file="+partition, " op=read file=/",
		" op=sync file="+partition, " op=write file=.cleaned")
}

// hangOps has those operations of a node wait whose kind is "op" and whose path contains "file".
// The kinds are read, write and sync. A read waits only if it misses the page cache, from which
// the step evicts the files.
func hangOps(r *run, s step) {
	m := r.target(s)
	h := &hang{m, vfs.OpKind(s.text("op")), s.text("file")}
	if h.kind != vfs.OpRead && h.kind != vfs.OpWrite && h.kind != vfs.OpSync {
		panic(fmt.Sprintf("%v: want op=read, op=write or op=sync", s))
	}
	r.storageFailed.Store(true)
	m.update(func() {
		if r.hangs.Store(h, nil); h.kind == vfs.OpRead {
			m.disk.DropCaches()
		}
	})
	r.logf("node %d: each %s of %s hangs", m.id, h.kind, h.file)
	r.sleep(s.duration("for"))
	m.update(func() { r.hangs.Delete(h) })
}

// holdsUpFiles reports whether file operations hang, or fail and are tried again.
func (m *machine) holdsUpFiles() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key := range m.cluster.hangs.Range {
		if key.(*hang).machine == m {
			return true
		}
	}
	return m.faults.stalledDisk > 0 || len(m.failing) > 0
}

// A hangingFile is an open file to which hangOps applies.
type hangingFile struct {
	vfs.File
	disk watchedDisk
}

func (d watchedDisk) mayHang(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return hangingFile{f, d}, nil
}

func (d watchedDisk) Open(name string) (vfs.File, error) { return d.mayHang(d.Mem.Open(name)) }

func (d watchedDisk) OpenReadWrite(name string) (vfs.File, error) {
	return d.mayHang(d.Mem.OpenReadWrite(name))
}

func (f hangingFile) hangs(kind vfs.OpKind) bool {
	for key := range f.disk.machine.cluster.hangs.Range {
		if h := key.(*hang); h.machine == f.disk.machine && h.kind == kind && strings.Contains(f.Name(), h.file) {
			return true
		}
	}
	return false
}

// await blocks while the operations of a kind hang, and the process lives.
func (f hangingFile) await(kind vfs.OpKind) {
	m := f.disk.machine
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.disk == f.disk.Mem && f.hangs(kind) {
		m.changed.Wait()
	}
}

func (f hangingFile) awaitRead(off, n int64) {
	if f.hangs(vfs.OpRead) && !f.Cached(off, n) {
		f.await(vfs.OpRead)
	}
}

func (f hangingFile) ReadAt(b []byte, off int64) (int, error) {
	f.awaitRead(off, int64(len(b)))
	return f.File.ReadAt(b, off)
}

func (f hangingFile) SendTo(w io.Writer, off, n int64) (int64, error) {
	f.awaitRead(off, n)
	return f.File.SendTo(w, off, n)
}

func (f hangingFile) Prefetch(off, n int64) {
	f.awaitRead(off, int64(int(n)))
	f.File.Prefetch(off, n)
}

func (f hangingFile) WriteAt(b []byte, off int64) (int, error) {
	f.await(vfs.OpWrite)
	return f.File.WriteAt(b, off)
}

func (f hangingFile) Sync() error {
	f.await(vfs.OpSync)
	return f.File.Sync()
}

func (f hangingFile) Overwrite(b []byte, off int64) error {
	f.await(vfs.OpWrite)
	f.await(vfs.OpSync)
	return f.File.Overwrite(b, off)
}
