package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// makeDir makes a directory if it is not there, and makes sure that it stays: a power cut that took
// it would take the identity in it, by which others know this node.
func makeDir(fsys vfs.FS, path string) error {
	if _, err := fsys.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := fsys.MkdirAll(path, 0o755); err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(path))
}

// open makes and locks the directory, and finds out what it is.
func (d *Dir) open() (err error) {
	if err := makeDir(d.o.FS, d.o.Path); err != nil {
		return fmt.Errorf("make log directory: %w", err)
	}
	if d.lock, err = d.o.FS.Lock(filepath.Join(d.o.Path, lockFile)); errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("log directory %s is in use (stop the other broker): %w", d.o.Path, err)
	} else if err != nil {
		return fmt.Errorf("lock log directory: %w", err)
	}
	path := filepath.Join(d.o.Path, metaPropertiesFile)
	b, err := vfs.ReadFile(d.o.FS, path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read meta.properties: %w", err)
	}
	if err == nil {
		if d.meta, err = parseMetaProperties(b); err != nil {
			return fmt.Errorf("%s is corrupt (restore it, or write it again with ottla log restore-meta): %w", path, err)
		}
		if err := d.checkMeta(path); err != nil {
			return err
		}
		d.formatted = true
	}
	switch b, err := vfs.ReadFile(d.o.FS, filepath.Join(d.o.Path, firstStartFile)); {
	case err == nil:
		d.firstStart, d.firstStartCluster = true, strings.TrimSpace(string(b))
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("read %s: %w", firstStartFile, err)
	}
	d.cleanEpoch, d.clean, err = takeCleanShutdown(d.o.FS, d.o.Path)
	return err
}

func (d *Dir) checkMeta(path string) error {
	if d.meta.nodeID != d.o.NodeID {
		return fmt.Errorf("%s belongs to node %d, not to %d (check node.id and log.dirs)", path, d.meta.nodeID, d.o.NodeID)
	}
	if d.meta.directory.IsReserved() { // an early KRaft directory has none
		d.meta.directory = uuid.Random()
		return d.writeMeta()
	}
	return nil
}

func (d *Dir) writeMeta() error {
	return vfs.WriteFileAtomic(d.o.FS, filepath.Join(d.o.Path, metaPropertiesFile), d.meta.encode(time.Now()))
}

// Formatted reports whether meta.properties is there.
func (d *Dir) Formatted() bool { return d.formatted }

// Format writes meta.properties with a new directory id. It refuses a directory that is formatted
// already, and one that holds logs of partitions: those belong to a cluster.
func (d *Dir) Format(clusterID string, nodeID int32) error {
	if d.formatted {
		return fmt.Errorf("log directory %s is already formatted for cluster %s", d.o.Path, d.meta.clusterID)
	}
	if name, err := d.Holds(); err != nil {
		return err
	} else if name != "" {
		return fmt.Errorf("log directory %s holds %s but has no meta.properties, which names its cluster and node: "+
			"restore that file, or write it again with ottla log restore-meta", d.o.Path, name)
	}
	d.meta = metaProperties{clusterID: clusterID, nodeID: nodeID, directory: uuid.Random()}
	if err := d.writeMeta(); err != nil {
		return err
	}
	d.formatted = true
	return nil
}

// Holds returns the name of a partition that has records in the directory; that of the metadata log
// if only it has, and "" if none has.
func (d *Dir) Holds() (string, error) { return partitionWithRecords(d.o.FS, d.o.Path) }

func partitionWithRecords(fsys vfs.FS, dir string) (string, error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return "", fmt.Errorf("list log directory: %w", err)
	}
	last := ""
	for _, e := range entries {
		if _, ok := parsePartitionDir(e.Name()); !ok || !e.IsDir() {
			continue
		}
		has, err := hasSegment(fsys, filepath.Join(dir, e.Name()))
		if err != nil || has && e.Name() != metadataDir {
			return e.Name(), err
		}
		if has {
			last = e.Name()
		}
	}
	return last, nil
}

// hasSegment reports whether a partition's directory has a segment.
func hasSegment(fsys vfs.FS, path string) (bool, error) {
	files, err := fsys.ReadDir(path)
	if err != nil {
		return false, fmt.Errorf("list log directory: %w", err)
	}
	return slices.ContainsFunc(files, func(f fs.DirEntry) bool {
		_, suffix, ok := segment.ParseName(f.Name())
		return ok && suffix == segment.LogSuffix
	}), nil
}

// BeginFirstStart marks the directory, durably, as one that a node is starting on for the first
// time, to belong to a cluster. If the start is interrupted, the next may go on with it. The mark
// stays until [Dir.EndFirstStart].
func (d *Dir) BeginFirstStart(clusterID string) error {
	if err := vfs.WriteFileAtomic(d.o.FS, filepath.Join(d.o.Path, firstStartFile), []byte(clusterID+"\n")); err != nil {
		return fmt.Errorf("mark log directory %s as new: %w", d.o.Path, err)
	}
	d.firstStart, d.firstStartCluster = true, clusterID
	return nil
}

// InFirstStart reports whether the directory has the mark of BeginFirstStart.
func (d *Dir) InFirstStart() bool { return d.firstStart }

// FirstStartCluster returns the cluster id of that mark, or "".
func (d *Dir) FirstStartCluster() string { return d.firstStartCluster }

// EndFirstStart takes the mark of BeginFirstStart away, if there is one.
func (d *Dir) EndFirstStart() error {
	if !d.firstStart {
		return nil
	}
	err := d.o.FS.Remove(filepath.Join(d.o.Path, firstStartFile))
	if err == nil {
		err = d.o.FS.SyncDir(d.o.Path)
	}
	if err != nil {
		return fmt.Errorf("mark log directory %s as old: %w", d.o.Path, err)
	}
	d.firstStart, d.firstStartCluster = false, ""
	return nil
}
