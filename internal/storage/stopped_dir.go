package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
)

// A StoppedDir is a log directory that a command has locked while its broker is stopped. Its
// methods are an operator's decisions, which no broker takes by itself. Close releases it.
type StoppedDir struct {
	io.Closer
	fs  vfs.FS
	dir string
	// Partition is the one whose directory was named; nil if that was the log directory.
	Partition *topicpartition.ByName
}

// OpenStopped locks a log directory, or the one that holds the partition whose directory is path.
// If a broker uses it, the error wraps vfs.ErrLocked.
func OpenStopped(fsys vfs.FS, path string) (*StoppedDir, error) {
	d := &StoppedDir{fs: fsys, dir: filepath.Clean(path)}
	if _, err := fsys.Stat(filepath.Join(d.dir, metaPropertiesFile)); err != nil {
		tp, ok := parsePartitionDir(filepath.Base(d.dir))
		d.dir, d.Partition = filepath.Dir(d.dir), &tp
		if _, err := fsys.Stat(filepath.Join(d.dir, metaPropertiesFile)); err != nil || !ok {
			return nil, fmt.Errorf("%s is not a log directory, as it has no meta.properties, nor a partition in one", path)
		}
	}
	if err := d.lock(); err != nil {
		return nil, err
	}
	return d, nil
}

func (d *StoppedDir) lock() (err error) {
	if d.Closer, err = d.fs.Lock(filepath.Join(d.dir, lockFile)); err != nil {
		return fmt.Errorf("log directory %s is in use (stop the broker): %w", d.dir, err)
	}
	return nil
}

// An Intervention is a change to a stopped directory that has been checked, and is not made yet.
type Intervention struct {
	Path   string // of the directory that changes
	Effect string // what follows from it, for the operator who has to agree
	Apply  func() error
}

func (d *StoppedDir) partitionPath() (string, error) {
	if d.Partition == nil {
		return "", fmt.Errorf("%s is a log directory: name the directory of one partition, such as %s", d.dir, filepath.Join(d.dir, "TOPIC-0"))
	}
	return filepath.Join(d.dir, d.Partition.String()), nil
}

// ForgetStore makes a partition that was tiered an ordinary one, because its object store is lost
// permanently.
func (d *StoppedDir) ForgetStore() (Intervention, error) {
	dir, err := d.partitionPath()
	if err != nil {
		return Intervention{}, err
	}
	path := filepath.Join(dir, remoteFile)
	if _, err := d.fs.Stat(path); err != nil {
		return Intervention{}, fmt.Errorf("%s has no segments in an object store: %w", d.Partition, err)
	}
	effect := fmt.Sprintf("%s begins with its first local segment, and compaction removes its tombstones; if the store returns, deleted keys can reappear", d.Partition)
	return Intervention{dir, effect, func() error { return cmp.Or(d.fs.Remove(path), d.fs.SyncDir(dir)) }}, nil
}

// ResetStart overrules the unverified log start offset of a partition, which makes the records
// readable again that it hides. See [integrity.LogStart].
func (d *StoppedDir) ResetStart() (Intervention, error) {
	dir, err := d.partitionPath()
	if err != nil {
		return Intervention{}, err
	}
	tp, path := *d.Partition, filepath.Join(d.dir, logStartFile)
	saved, err := readOffsets(d.fs, path)
	switch {
	case err != nil:
		return Intervention{}, err
	case saved.trust == unverified:
		return Intervention{}, fmt.Errorf("another broker has written %s last: start and stop ottla on this directory first", path)
	case saved.offsets[tp] <= saved.vouched[tp]:
		return Intervention{}, fmt.Errorf("the log start offset of %s is verified, and hides no record", tp)
	case !missing(d.fs, filepath.Join(dir, remoteFile)):
		return Intervention{}, fmt.Errorf("%s is tiered, and takes its log start offset from the cluster", tp)
	}
	effect := fmt.Sprintf("clients can read the records of %s below offset %d again, as far as the disk has them", tp, saved.offsets[tp])
	saved.offsets[tp] = saved.vouched[tp]
	return Intervention{dir, effect, func() error {
		return writeGuarded(d.fs, path, encodeOffsets(saved.offsets), encodeOffsets(saved.vouched))
	}}, nil
}

// ForgetVote marks a controller's metadata log as stray, and gives the directory a new id. The
// quorum then takes the node for a new member, which has never voted. Its partitions stay.
func (d *StoppedDir) ForgetVote() (Intervention, error) {
	if d.Partition != nil {
		return Intervention{}, fmt.Errorf("name the log directory, %s, and not a partition in it", d.dir)
	}
	path := filepath.Join(d.dir, metaPropertiesFile)
	b, err := vfs.ReadFile(d.fs, path)
	if err != nil {
		return Intervention{}, fmt.Errorf("read meta.properties: %w", err)
	}
	meta, err := parseMetaProperties(b)
	if err != nil {
		return Intervention{}, fmt.Errorf("%s is corrupt: %w", path, err)
	}
	effect := fmt.Sprintf("node %d gives up its vote and its copy of the cluster's metadata, which a majority of the other controllers must have", meta.nodeID)
	return Intervention{d.dir, effect, func() error {
		// The log goes first: with a new id and the old log, the node could not be told to start
		// empty.
		tp, _ := parsePartitionDir(metadataDir)
		err := d.fs.Rename(filepath.Join(d.dir, metadataDir), filepath.Join(d.dir, retiredName(tp, strayDirSuffix)))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("mark the metadata log as stray: %w", err)
		}
		if err := d.fs.SyncDir(d.dir); err != nil {
			return err
		}
		meta.directory = uuid.Random()
		return vfs.WriteFileAtomic(d.fs, path, meta.encode(time.Now()))
	}}, nil
}

// RestoreMeta writes meta.properties for a log directory that has partitions and has lost that
// file. The directory gets a new id.
func RestoreMeta(fsys vfs.FS, dir, clusterID string, nodeID int32) (Intervention, error) {
	d, path := &StoppedDir{fs: fsys, dir: filepath.Clean(dir)}, filepath.Join(dir, metaPropertiesFile)
	if b, err := vfs.ReadFile(fsys, path); err == nil {
		if _, err := parseMetaProperties(b); err == nil {
			return Intervention{}, fmt.Errorf("%s is intact", path)
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return Intervention{}, fmt.Errorf("read meta.properties: %w", err)
	}
	if name, err := partitionWithRecords(fsys, dir); err != nil {
		return Intervention{}, err
	} else if name == "" {
		return Intervention{}, fmt.Errorf("%s holds no partition: mount its disk, or declare it new with ottla serve --format-new", dir)
	}
	meta := metaProperties{clusterID: clusterID, nodeID: nodeID, directory: uuid.Random()}
	return Intervention{d.dir, fmt.Sprintf("the partitions in %s count as those of node %d in cluster %s", d.dir, nodeID, clusterID), func() error {
		if err := d.lock(); err != nil {
			return err
		}
		return errors.Join(vfs.WriteFileAtomic(fsys, path, meta.encode(time.Now())), d.Close())
	}}, nil
}
