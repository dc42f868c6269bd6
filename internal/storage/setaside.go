package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// A SetAside is a partition's directory that [Dir.MarkStray] renamed: no broker serves it, and none
// deletes it. An administrator does either, by [SetAside.Adopt] or [SetAside.Discard].
type SetAside struct {
	Path      string // of the directory
	Partition topicpartition.ByName
	TopicID   uuid.UUID // Zero if the directory does not say
	Bytes     int64     // of its files
}

// ListSetAside lists what was set aside in a log directory, sorted by name. A path that is itself
// such a partition's directory gives just that.
func ListSetAside(fsys vfs.FS, path string) ([]SetAside, error) {
	path = filepath.Clean(path)
	if tp, ok := parseStrayDir(filepath.Base(path)); ok {
		s, err := openSetAside(fsys, path, tp)
		return []SetAside{s}, err
	}
	entries, err := fsys.ReadDir(path)
	if err != nil {
		return nil, fmt.Errorf("list log directory: %w", err)
	}
	var found []SetAside
	for _, e := range entries {
		tp, ok := parseStrayDir(e.Name())
		if !ok || !e.IsDir() {
			continue
		}
		s, err := openSetAside(fsys, filepath.Join(path, e.Name()), tp)
		if err != nil {
			return nil, err
		}
		found = append(found, s)
	}
	return found, nil
}

// SetAside names the directories that were set aside here and are still there. It asks the disk for
// each, and for nothing else: there may be very many partitions.
func (d *Dir) SetAside() []string {
	d.mu.Lock()
	names := slices.Clone(d.mu.setAside)
	d.mu.Unlock()
	return slices.DeleteFunc(names, func(name string) bool { return missing(d.fs, filepath.Join(d.o.Path, name)) })
}

func openSetAside(fsys vfs.FS, path string, tp topicpartition.ByName) (SetAside, error) {
	s := SetAside{Path: path, Partition: tp}
	var err error
	var damaged *CorruptError
	if s.TopicID, err = readTopicID(fsys, path); err != nil && !errors.As(err, &damaged) {
		return s, err
	}
	entries, err := fsys.ReadDir(path)
	if err != nil {
		return s, fmt.Errorf("list stray directory: %w", err)
	}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			return s, fmt.Errorf("list stray directory: %w", err)
		}
		if !info.IsDir() {
			s.Bytes += info.Size()
		}
	}
	return s, nil
}

// parseStrayDir reads the name of a partition's directory that was set aside.
func parseStrayDir(name string) (topicpartition.ByName, bool) {
	name, ok := strings.CutSuffix(name, strayDirSuffix)
	if dot := strings.LastIndexByte(name, '.'); ok && dot > 0 {
		return parsePartitionDir(name[:dot])
	}
	return topicpartition.ByName{}, false
}

// Discard deletes the directory with all records in it, for good. A broker may be running. If it is
// interrupted, the broker's next start goes on with it.
func (s SetAside) Discard(fsys vfs.FS) error {
	doomed := filepath.Join(filepath.Dir(s.Path), retiredName(s.Partition, deleteDirSuffix))
	err := fsys.Rename(s.Path, doomed) // so that nobody adopts what is left of it
	if err == nil {
		err = fsys.RemoveAll(doomed)
	}
	if err != nil {
		return fmt.Errorf("discard %s: %w", s.Path, err)
	}
	return nil
}

// Adopt gives the directory the partition's name again, so that the next start finds it. Whether it
// is served then is up to the metadata. No broker may run on the log directory (vfs.ErrLocked).
//
// If the partition has a directory by now, that must be of the same topic, must never have held a
// record, and must have no file that recovery kept. It is renamed to be deleted. Otherwise Adopt
// changes nothing and returns an error.
//
// The records that were deleted by DeleteRecords since the last segment rolled are there again: how
// far the log had been trimmed is no longer known.
func (s SetAside) Adopt(fsys vfs.FS) error {
	if len(filepath.Base(s.Path)) >= maxFileName {
		return fmt.Errorf("adopt %s: the topic's name was shortened to fit: rename the directory to TOPIC-PARTITION by hand, while the broker is stopped", s.Path)
	}
	dir := filepath.Dir(s.Path)
	lock, err := fsys.Lock(filepath.Join(dir, lockFile))
	if err != nil {
		return fmt.Errorf("adopt %s (stop the broker first): %w", s.Path, err)
	}
	if err := s.adopt(fsys, dir); err != nil {
		return errors.Join(fmt.Errorf("adopt %s: %w", s.Path, err), lock.Close())
	}
	return lock.Close()
}

func (s SetAside) adopt(fsys vfs.FS, dir string) error {
	place := filepath.Join(dir, s.Partition.String())
	_, err := fsys.Stat(place)
	taken := err == nil
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if taken {
		if err := s.mayReplace(fsys, place); err != nil {
			return err
		}
	}
	if err := s.recover(fsys, dir); err != nil {
		return err
	}
	if taken {
		if err := fsys.Rename(place, filepath.Join(dir, retiredName(s.Partition, deleteDirSuffix))); err != nil {
			return err
		}
	}
	if err := fsys.Rename(s.Path, place); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// recover reads all records and completes the files, as the log was not closed when it was set
// aside. Compaction may have left gaps in it, and no checkpoint says any more how far it had come.
// So no gap counts as a loss here, nor does it at the next start, which finds the recovery point
// behind them all.
func (s SetAside) recover(fsys vfs.FS, dir string) error {
	c := DefaultLogConfig()
	c.ProducerIDExpiration = math.MaxInt64 // that is the broker's to decide
	l, err := OpenLog(LogOptions{
		FS: fsys, Path: s.Path, Topic: s.Partition.Topic, Partition: s.Partition.Partition, Config: c, CleanedTo: math.MaxInt64,
		keepQuarantine: true, // that is the broker's to decide too
	})
	if err == nil {
		err = l.Close()
	}
	if err != nil {
		return err
	}
	path := filepath.Join(dir, recoveryPointFile)
	points, err := readOffsets(fsys, path)
	if err != nil {
		return err
	}
	points.offsets[s.Partition] = l.End().Offset
	return writeOffsets(fsys, path, points.offsets)
}

// mayReplace returns why the partition's present directory must stay, if it must.
func (s SetAside) mayReplace(fsys vfs.FS, place string) error {
	id, err := readTopicID(fsys, place)
	if err != nil {
		return err
	}
	if id != s.TopicID && !id.IsZero() && !s.TopicID.IsZero() {
		return fmt.Errorf("it belongs to a former topic of that name, %s; now there is %s (ottla log dump --print-data-log shows its records)", s.TopicID, id)
	}
	entries, err := fsys.ReadDir(place)
	if err != nil {
		return err
	}
	written, err := isJournaled(fsys, filepath.Dir(place), s.Partition) // after a power cut its segment may be empty
	if err != nil {
		return err
	}
	for _, e := range entries {
		if _, quarantined := quarantinedAt(e.Name()); quarantined || strings.HasSuffix(e.Name(), segment.TornSuffix) {
			return fmt.Errorf("%s has %s, which recovery kept or a truncation quarantined: move that elsewhere first; nothing was changed", place, e.Name())
		}
		base, suffix, ok := segment.ParseName(e.Name())
		if !ok || suffix != segment.LogSuffix {
			continue
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		written = written || base > 0 || info.Size() > 0
	}
	if written {
		return fmt.Errorf("%s has been written to since, so both have records: nothing was changed", place)
	}
	return nil
}
