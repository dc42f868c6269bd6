package storage

import (
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/base/topicpartition"
	"ottla/internal/storage/segment"
)

// A creation that lacks disk space or file descriptors may leave a partition's directory without a
// log. The next attempt uses that directory, since it may have the mark of an incomplete log. If
// the replica is removed first, there is no Log to delete, so the Dir remembers such partitions.
// Their directories have no records.

// beginCreation notes that a partition is unfinished until it has a log, if it has no directory
// yet. A directory that is there already may have records.
func (d *Dir) beginCreation(tp topicpartition.ByName) {
	if missing(d.o.FS, filepath.Join(d.o.Path, tp.String())) {
		d.markUnfinished(tp)
	}
}

// noteLeftOut notes that a partition is unfinished whose directory Load has found without a
// segment. A .log file with a further suffix, such as .swap or .quarantine, may have records, so
// its directory is left to a later start.
func (d *Dir) noteLeftOut(tp topicpartition.ByName) {
	files, err := d.o.FS.ReadDir(filepath.Join(d.o.Path, tp.String()))
	if err == nil && !slices.ContainsFunc(files, func(f fs.DirEntry) bool { return strings.Contains(f.Name(), segment.LogSuffix) }) {
		d.markUnfinished(tp)
	}
}

func (d *Dir) markUnfinished(tp topicpartition.ByName) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.unfinished[tp] = true
}

// Unfinished returns the partitions whose creation has failed, in this process or in [Dir.Load], in
// no order.
func (d *Dir) Unfinished() []topicpartition.ByName {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.mu.unfinished))
}

// DeleteUnfinished deletes the directory of a partition if it is one of [Dir.Unfinished]. It must
// not be called during a creation of that partition.
func (d *Dir) DeleteUnfinished(tp topicpartition.ByName) error {
	d.mu.Lock()
	unfinished := d.mu.unfinished[tp]
	delete(d.mu.unfinished, tp)
	d.mu.Unlock()
	path := filepath.Join(d.o.Path, tp.String())
	if !unfinished || missing(d.o.FS, path) {
		return nil
	}
	// A rename needs no descriptor, and a removal no space.
	deleted := filepath.Join(d.o.Path, retiredName(tp, deleteDirSuffix))
	err := d.o.FS.Rename(path, deleted)
	if err == nil {
		d.janitor.removeAfter(0, deleted)
	} else if segment.Exhausted(err) {
		err = d.o.FS.RemoveAll(path)
	}
	if err != nil {
		return d.health.judge(fmt.Errorf("delete %s: %w", tp, err))
	}
	return nil
}
