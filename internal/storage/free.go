package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// A Freeable is something that a [Freer] can remove.
type Freeable struct {
	Path  string // of a directory, a file, or the .log file of a segment
	Bytes int64
	// From and To are the offsets [From, To) of a segment that is part of a log. Both are 0 for
	// what has no record of any log.
	From, To int64
}

// A Freer makes space in a log directory whose broker is stopped, for when the disk is too full
// for the metadata that confirms deletions. It writes nothing.
type Freer struct{ *StoppedDir }

// OpenFreer is [OpenStopped] for a Freer.
func OpenFreer(fsys vfs.FS, path string) (*Freer, error) {
	d, err := OpenStopped(fsys, path)
	if err != nil {
		return nil, err
	}
	return &Freer{d}, nil
}

// Leftovers lists what a start would remove anyway: deleted partitions and segments, and the cache
// of remote storage.
func (f *Freer) Leftovers() (found []Freeable, err error) {
	entries, err := f.fs.ReadDir(f.dir)
	if err != nil {
		return nil, fmt.Errorf("list log directory: %w", err)
	}
	for _, e := range entries {
		path := filepath.Join(f.dir, e.Name())
		_, partition := parsePartitionDir(e.Name())
		_, deleted := parseRetiredName(e.Name(), deleteDirSuffix)
		deleted = deleted || e.Name() == RemoteCacheDir
		if !e.IsDir() || !partition && !deleted || e.Name() == metadataDir || partition && isForeignDir(f.fs, path) {
			continue
		}
		sizes, err := f.sizes(path)
		if err != nil {
			return nil, err
		}
		whole := Freeable{Path: path}
		for name, size := range sizes {
			if whole.Bytes += size; partition && parseBinding(name) == 0 && strings.HasSuffix(name, deletedSuffix) && !isSegmentList(name) {
				found = append(found, Freeable{Path: filepath.Join(path, name), Bytes: size})
			}
		}
		if deleted && len(sizes) > 0 {
			found = append(found, whole)
		}
	}
	slices.SortFunc(found, func(a, b Freeable) int { return strings.Compare(a.Path, b.Path) })
	return found, nil
}

// sizes returns the bytes of the entries of a directory, by name.
func (f *Freer) sizes(dir string) (map[string]int64, error) {
	entries, err := f.fs.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list directory: %w", err)
	}
	sizes := map[string]int64{}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			return nil, fmt.Errorf("list directory: %w", err)
		}
		sizes[e.Name()] = info.Size()
	}
	return sizes, nil
}

// OldestSegments lists the first segments of f.Partition, up to n of them. As for retention, they
// are below the high watermark. The last segment stays, since it says where the log ends. So do
// those after the last producer snapshot, from which a start learns of open transactions.
func (f *Freer) OldestSegments(n int) (found []Freeable, err error) {
	tp := *f.Partition
	if strings.HasPrefix(tp.Topic, "__") {
		return nil, fmt.Errorf("%s is a partition of an internal topic, whose oldest records may still be in force: choose another", tp)
	}
	dir := filepath.Join(f.dir, tp.String())
	sizes, err := f.sizes(dir)
	if err != nil {
		return nil, err
	}
	var bases, snapshots []int64
	for name := range sizes {
		if strings.HasSuffix(name, swapSuffix) {
			return nil, fmt.Errorf("a compaction of %s was interrupted, and the next start has to finish it: choose another partition", tp)
		}
		if base, suffix, ok := segment.ParseName(name); ok && suffix == segment.LogSuffix {
			bases = append(bases, base)
		} else if ok && suffix == snapshotSuffix {
			snapshots = append(snapshots, base)
		}
	}
	slices.Sort(bases)
	hw, err := ReadOffsetFile(f.fs, filepath.Join(f.dir, highWatermarkFile))
	if err != nil {
		return nil, err
	}
	upTo := min(hw[tp], f.lastIntactSnapshot(dir, snapshots))
	for i := 0; i < min(n, len(bases)-1) && bases[i+1] <= upTo; i++ {
		files := segment.Files{Dir: dir, Base: bases[i]}
		s := Freeable{Path: files.Path(segment.LogSuffix), From: bases[i], To: bases[i+1]}
		for _, suffix := range segment.Suffixes {
			s.Bytes += sizes[filepath.Base(files.Path(suffix))]
		}
		found = append(found, s)
	}
	return found, nil
}

// lastIntactSnapshot returns the highest of the offsets whose producer snapshot in dir can be read,
// or 0.
func (f *Freer) lastIntactSnapshot(dir string, offsets []int64) int64 {
	for _, offset := range slices.Backward(slices.Sorted(slices.Values(offsets))) {
		if _, err := ReadProducerFile(f.fs, segment.Files{Dir: dir, Base: offset}.Path(snapshotSuffix)); err == nil {
			return offset
		}
	}
	return 0
}

// Remove removes something that was listed. Segments must be removed in their order, so that an
// interruption leaves no gap. The checkpoint of log start offsets stays as it is: the other
// replicas keep their records.
func (f *Freer) Remove(x Freeable) error {
	var err error
	if x.To > x.From {
		if _, err = writeSegmentList(f.fs, filepath.Dir(x.Path), 0, nil); err == nil { // else a start would fetch it again
			err = segment.Files{FS: f.fs, Dir: filepath.Dir(x.Path), Base: x.From}.Remove()
		}
	} else {
		err = f.fs.RemoveAll(x.Path)
	}
	if err == nil {
		err = f.fs.SyncDir(filepath.Dir(x.Path))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", x.Path, err)
	}
	return nil
}
