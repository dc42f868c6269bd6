//go:build slow

package system

import (
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"ottla/internal/base/vfs"
)

// Under full-disk and fail-disk all operations fail alike, so a sequence of them always ends at its
// first step. The fault here lets it fail at any step, and has the next attempt succeed.

// opCreate is the part of vfs.OpOpen that needs an inode.
const opCreate vfs.OpKind = "create"

// An opError is an error of the operating system, with the operations that can return it.
type opError struct {
	err   error
	kinds []vfs.OpKind
}

var opErrors = map[string]opError{
	"ENOSPC": {syscall.ENOSPC, []vfs.OpKind{opCreate, vfs.OpWrite, vfs.OpRename, vfs.OpMkdir}},
	"EMFILE": {syscall.EMFILE, []vfs.OpKind{vfs.OpOpen, vfs.OpReadDir, vfs.OpSyncDir}},
	"EIO":    {vfs.ErrDropped, []vfs.OpKind{vfs.OpWrite, vfs.OpSync, vfs.OpSyncDir, vfs.OpRename, vfs.OpRemove, vfs.OpTruncate}},
}

// failingOps are the operations that one step has fail on a machine. machine.mu guards them.
type failingOps struct {
	opError
	file        string // see failOps
	skip, times int    // see failOps
	matched     int
	firstPath   string      // of the first failure
	after       *failingOps // if set, only the operations after its first failure count
	reboots     bool        // after EIO
	last        *process    // that has met the last failure
}

func (f *failingOps) hasFailed() bool { return f.matched > f.skip }

func (f *failingOps) selects(name string) bool {
	if f.after != nil {
		return f.after.hasFailed() && strings.HasPrefix(name, path.Dir(f.after.firstPath))
	}
	part, suffix, _ := strings.Cut(f.file, "*")
	return strings.Contains(name, part) && strings.HasSuffix(name, suffix)
}

// hasFailedDisk reports whether the page cache may differ from the disk.
func (f *failingOps) hasFailedDisk() bool { return f.hasFailed() && errors.Is(f.err, syscall.EIO) }

func drawFailOps(d *draw) string { return drawNodeFault(d) + " " + d.failingOps() }

// failingOps returns the arguments of failOps that select the operations.
func (d *draw) failingOps() string {
	name := pick(d, "ENOSPC", "ENOSPC", "EMFILE", "EIO")
	partition := "/" + d.topicName() + "-0"
	return fmt.Sprintf("error=%s skip=%d times=%d", name, d.IntN(pick(d, 1, 5, 40)), pick(d, 1, 1, 3, 0)) +
		when(d.chance(60), fmt.Sprint(" op=", pick(d, opErrors[name].kinds...))) +
		when(d.chance(80), " file="+pick(d, partition, partition, ".log", ".snapshot", "index", "leader-epoch", "offset-checkpoint", "ottla-")) +
		pick(d, "", " cache=kept", " cache=kept", " cache=evicted")
}

// failOps has some file operations of a node fail with an "error" of opErrors.
//
//	op      only those of this kind
//	file    only those whose path contains this; what follows a "*" is the end of the path
//	skip    so many of them pass first
//	times   how many fail, if not all
//	then    the disk also fails while the node handles that error: this one of the next changes
//	        in the same directory gets EIO, counted from 1
//	cache   there is no reboot after EIO, and the page cache is "kept", or "evicted" at the end
//
// Probes follow the first failure, at ever longer distances. After EIO the node stays down if it
// ends, and is rebooted at the end of the step. With "cache" it restarts like after any exit, and
// is stopped and started at the end if it still runs with an offline directory.
func failOps(r *run, s step) {
	m, f := r.target(s), &failingOps{opError: opErrors[s.text("error")], file: s.text("file"), skip: s.int("skip"), times: s.int("times")}
	if f.err == nil {
		panic(fmt.Sprintf("%v: want error=ENOSPC, error=EMFILE or error=EIO", s))
	}
	if kind := s.text("op"); kind != "" {
		f.kinds = []vfs.OpKind{vfs.OpKind(kind)}
	}
	if s.text("error") == "ENOSPC" && slices.Contains(f.kinds, vfs.OpRename) {
		r.history.update(func() { r.history.deletesInPlace = true })
	}
	changes, next := 0, 1+s.rand().IntN(4) // since the first failure
	defer r.probe(m, func(int) bool {
		if f.hasFailed() {
			changes++
		}
		if changes < next {
			return false
		}
		next *= 4
		return true
	})()
	all := []*failingOps{f}
	if then := s.int("then"); then > 0 {
		all = append(all, &failingOps{opError: opErrors["EIO"], skip: then - 1, times: 1, after: f})
	}
	for _, f := range all {
		f.reboots = s.text("cache") == ""
	}
	m.update(func() { m.failing = append(m.failing, all...) })
	r.sleep(s.duration("for"))
	m.update(func() {
		m.failing = slices.DeleteFunc(m.failing, func(other *failingOps) bool { return slices.Contains(all, other) })
	})
	for _, f := range all {
		switch {
		case !f.hasFailedDisk():
		case f.reboots:
			r.powerCycle(m, s)
			m.update(func() { m.faults.down-- })
		default:
			r.restartWithoutReboot(m, f.last, s.text("cache") == "evicted")
		}
	}
}

// restartWithoutReboot stops the process p if it still runs, as "systemctl restart" does. The next
// one finds what a failed fsync has left in the page cache, unless evict is set.
func (r *run) restartWithoutReboot(m *machine, p *process, evict bool) {
	if m.currentProcess() == p {
		defer m.count(&m.faults.down)()
		m.stop()
	}
	r.notePowerLoss() // the dropped pages may be evicted from now on
	if evict {
		m.update(func() { m.disk.DropCaches() })
	}
}

// injectedError returns the error with which failOps has an operation on a disk fail, or nil.
func (m *machine) injectedError(disk *vfs.Mem, kind vfs.OpKind, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if kind == opCreate { // it is another file
		m.unsynced = slices.DeleteFunc(m.unsynced, func(f failedSync) bool { return f.path == name })
	}
	for _, f := range m.failing {
		if disk != m.disk || !slices.Contains(f.kinds, kind) || !f.selects(name) {
			continue
		}
		if f.matched++; !f.hasFailed() || f.times > 0 && f.matched > f.skip+f.times {
			continue
		}
		if f.last = m.process; f.reboots && f.hasFailedDisk() && f.matched == f.skip+1 {
			m.faults.down++
		}
		if f.firstPath == "" {
			f.firstPath = name
		}
		if kind == vfs.OpSync {
			m.unsynced = append(m.unsynced, failedSync{disk, name})
		}
		m.cluster.storageFailed.Store(true)
		m.faults.lastFull = time.Now()
		m.cluster.logf("node %d: %s %s fails: %v", m.id, kind, name, f.err)
		return f.err
	}
	return nil
}

// refusesSpace reports whether failOps has injected ENOSPC, and keeps doing so.
func (m *machine) refusesSpace() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.failing, func(f *failingOps) bool { return f.times == 0 && f.hasFailed() && vfs.Full(f.err) })
}

// A failedSync is a file whose fsync has failed in the process that had a disk.
type failedSync struct {
	disk *vfs.Mem
	path string
}

// renameUnsynced follows a rename: the file at to is gone, and the one at from has its name.
func (m *machine) renameUnsynced(from, to string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unsynced = slices.DeleteFunc(m.unsynced, func(f failedSync) bool { return f.path == to })
	for i := range m.unsynced {
		if m.unsynced[i].path == from {
			m.unsynced[i].path = to
		}
	}
}

// checkNotRetried is called when a process begins a file operation. An fsync after one that has
// failed would succeed without writing what that has dropped. The journal is exempt: its syncs
// overlap, and after one has failed it counts none.
func (m *machine) checkNotRetried(disk *vfs.Mem, op vfs.Op) {
	m.mu.Lock()
	retried := op.Kind == vfs.OpSync && filepath.Base(op.Path) != "ottla-journal" && slices.Contains(m.unsynced, failedSync{disk, op.Path})
	m.mu.Unlock()
	if retried {
		m.cluster.fail("fsync-retried", "node %d syncs %s again after that has failed", m.id, op.Path)
	}
}
