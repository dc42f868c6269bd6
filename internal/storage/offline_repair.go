package storage

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
)

// Repair does to the partitions of a log directory, or to a single one whose directory path is,
// what a start of the broker does after a crash, and more: it reads every batch, and takes rotten
// ones out of their segments also where a broker would only pass over them. The bytes are kept in
// .torn files. So a broker of Apache's can take the directory over. No broker may use it
// meanwhile: that is vfs.ErrLocked.
func Repair(ctx context.Context, fsys vfs.FS, path string, logger *slog.Logger) (err error) {
	stopped, err := OpenStopped(fsys, path)
	if err != nil {
		return err
	}
	defer stopped.Close()
	dir, found := stopped.dir, []topicpartition.ByName(nil)
	if stopped.Partition != nil {
		found = append(found, *stopped.Partition)
	}
	d := newDir(DirOptions{FS: fsys, Path: dir, Logger: logger})
	if found == nil {
		entries, err := fsys.ReadDir(dir)
		if err != nil {
			return fmt.Errorf("list log directory: %w", err)
		}
		for _, e := range entries {
			if tp, ok := parsePartitionDir(e.Name()); ok && e.IsDir() && e.Name() != metadataDir && !isForeignDir(fsys, filepath.Join(dir, e.Name())) {
				found = append(found, tp)
			}
		}
	}
	if _, d.clean, err = takeCleanShutdown(fsys, dir); err != nil { // whoever starts next looks for himself
		return err
	}
	if _, err := d.replayJournal(true); err != nil { // the broker's next start empties the journal
		return err
	}
	defer func() { err = errors.Join(err, d.committer.close(false)) }() // it has no commits
	points, starts, compacted := d.loadCheckpoint(recoveryPointFile).offsets, d.loadCheckpoint(logStartFile), d.loadCheckpoint(cleanerFile).offsets
	c := DefaultLogConfig()
	c.ProducerIDExpiration = math.MaxInt64 // that is the broker's to decide
	for _, tp := range found {
		o := d.logOptions(tp, uuid.Zero, c, points[tp], 0)
		starts.setStart(&o)
		o.CleanedTo = compacted[tp]
		for _, o.thorough = range []bool{false, true} { // first the end, by what is known to have been on the disk
			if err := ctx.Err(); err != nil {
				return err
			}
			l, err := OpenLog(o)
			if err == nil {
				err = errors.Join(l.Close(), d.health.err())
			}
			if err != nil {
				return fmt.Errorf("repair %s: %w", tp, err)
			}
		}
	}
	return nil
}
