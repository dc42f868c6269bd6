package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/journal"
)

// errNotReplayed says that a segment file lacks bytes that the journal has.
var errNotReplayed = errors.New("the segment differs from the journal")

// journal reports if the journal of a log directory is corrupt, or has records that the segments
// lack. After a mere kill they lack none. The journal of a running broker changes while it is read.
func (v *verifier) journal(dir string) error {
	path := filepath.Join(dir, journalFile)
	file, err := v.fs.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("open journal: %w", err)
	}
	defer file.Close()
	c, err := journal.Read(file)
	logs := (&journalReplay{fs: v.fs, dir: dir, file: file, threads: 1, apply: compareSegment}).run(c)
	unreplayed := slices.ContainsFunc(logs, func(l replayedLog) bool { return l.err != nil })
	switch {
	case err == nil && c.Corruption == "" && !unreplayed, v.inUse(dir):
	case err != nil:
		return err
	case c.Corruption != "":
		v.report(Finding{Path: path, Pos: -1, Offset: -1, Loss: true, Reason: "the journal is corrupt, so the logs may lack their last records: " + c.Corruption})
	default:
		v.found(path, "has records that the segments lack: start ottla on this directory and stop it, before another broker uses it")
	}
	return nil
}

// compareSegment is the journalReplay.apply that only reads.
func compareSegment(r *journalReplay, path string, entries []journal.Stored) error {
	f, err := r.fs.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return r.eachRun(entries, func(want []byte, pos int64) error {
		got := make([]byte, len(want))
		if n, _ := f.ReadAt(got, pos); !bytes.Equal(got[:n], want) { // the segment's own check reports a failed read
			return errNotReplayed
		}
		return nil
	})
}

// inUse reports whether a broker holds a log directory. If none does, it holds the lock for a
// moment.
func (v *verifier) inUse(dir string) bool {
	lock, err := v.fs.Lock(filepath.Join(dir, lockFile))
	if err == nil {
		_ = lock.Close() // the end of the process releases it too
	}
	return errors.Is(err, vfs.ErrLocked)
}
