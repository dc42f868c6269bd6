package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
)

// Another program may share the volume of a log directory, and call a directory reports-2026. So a
// name does not make a directory a partition's. Opening a log adds, removes and renames files, and
// needs more evidence: a file that only a broker makes, or an entry in the broker's own records.

// partitionFiles begin the names of the files that a partition has beside its segments.
var partitionFiles = append([]string{partitionMetadataFile, epochFile, integrity.IncompleteName, arrivalsFile, compactionMarksFile, remoteFile, movedFile}, segmentListFiles...)

// isPartitionFile reports whether only a broker gives a file such a name.
func isPartitionFile(f fs.DirEntry) bool {
	beginsWithAny := func(s string, prefixes []string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(s, prefix) })
	}
	_, suffix, _ := segment.ParseName(f.Name())
	return beginsWithAny(suffix, segment.Suffixes) || beginsWithAny(f.Name(), partitionFiles) || parseBinding(f.Name()) != 0
}

// isForeignDir reports whether a directory has no file of a partition, or is closed to this user.
// An empty one counts as foreign: it may be a mount point. After any other error it does not, so
// that the caller's next step meets and reports that error.
func isForeignDir(fsys vfs.FS, path string) bool {
	files, err := fsys.ReadDir(path)
	return errors.Is(err, fs.ErrPermission) || err == nil && !slices.ContainsFunc(files, isPartitionFile)
}

// isForeign reports whether the directory with a partition's name is not that partition's. One that
// a checkpoint or the journal names is, even if it has lost all its files. journaled is the result
// of the journal's replay.
func (d *Dir) isForeign(tp topicpartition.ByName, journaled map[topicpartition.ByName]int64) bool {
	_, checkpointed := d.written[recoveryPointFile].offsets[tp]
	_, inJournal := journaled[tp]
	return !checkpointed && !inJournal && isForeignDir(d.fs, filepath.Join(d.o.Path, tp.String()))
}

// checkNotForeign refuses a new partition whose directory another program has files in.
func (d *Dir) checkNotForeign(tp topicpartition.ByName) error {
	path := filepath.Join(d.o.Path, tp.String())
	if missing(d.fs, path) {
		return nil
	}
	files, err := d.fs.ReadDir(path)
	if errors.Is(err, fs.ErrPermission) || len(files) > 0 && !slices.ContainsFunc(files, isPartitionFile) {
		return fmt.Errorf("%s exists, and is not the directory of a partition: move it out of the log directory, or give the topic another name", path)
	}
	return nil // opening the log meets any other error too
}

// Ignored returns the partitions after which the directories are named that Load has ignored. An
// interrupted creation may have left such a directory empty.
func (d *Dir) Ignored() []topicpartition.ByName {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.mu.ignored)
}

// RemoveIfEmpty removes the directory of a partition if it is empty. The caller knows from the
// metadata that the partition exists. It must not be called during a creation of that partition.
func (d *Dir) RemoveIfEmpty(tp topicpartition.ByName) {
	path := filepath.Join(d.o.Path, tp.String())
	if missing(d.fs, path) {
		return
	}
	if files, err := d.fs.ReadDir(path); err == nil && len(files) == 0 {
		_ = d.fs.Remove(path) // if it stays, it holds no data
	}
}
