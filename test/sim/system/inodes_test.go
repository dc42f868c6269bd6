package system

import (
	"io/fs"
	"strings"
	"syscall"
)

// denyInodes has a node's disk be full whenever it creates a file whose path contains "file". Under
// fillDisk an empty file can still be created, and all writes after it fail alike.
func denyInodes(r *run, s step) {
	m := r.target(s)
	m.cluster.storageFailed.Store(true)
	m.update(func() { m.faults.noInodeFor = s.text("file") })
	r.sleep(s.duration("for"))
	m.update(func() { m.faults.noInodeFor = "" })
}

// createError returns the error with which denyInodes refuses a new file, or nil.
func (m *machine) createError(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if part := m.faults.noInodeFor; part != "" && strings.Contains(name, part) {
		return &fs.PathError{Op: "create", Path: name, Err: syscall.ENOSPC}
	}
	return nil
}
