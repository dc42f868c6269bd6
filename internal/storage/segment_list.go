package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync/atomic"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// Retention removes a log's first segments, and compaction leaves gaps between the others. So the
// segments that a start finds do not show whether the disk has lost one. The segment list does: it
// names sealed segments that have records. A segment leaves the list, durably, before anything
// removes or empties it. So a listed segment that is absent or empty was lost.
//
// Apache Kafka and earlier releases remove segments and know nothing of the list. Its name keeps it
// from outliving that: they delete all files with this suffix when they open a log. Source: Kafka's
// LogLoader.removeTempFilesAndCollectSwapFiles.
//
// The list also has the verified log start offset, which the directory's checkpoint gets only
// later. Without it, a start after a crash would look in remote storage for the records that
// retention has deleted, if remote storage was switched on meanwhile.
//
// The disk that loses a segment may corrupt the list as well, so there are two copies. Both are
// written before a segment is removed. Either is therefore true at any time, and so is their union.
//
// Each is a checksummed file. Its payload is that offset and the rising base offsets, each an
// int64, big endian. See docs/reference/format/checksums.md.
var segmentListFiles = []string{"ottla-segments" + deletedSuffix, "ottla-segments-copy" + deletedSuffix}

// isSegmentList reports whether name is that of a copy of the segment list.
func isSegmentList(name string) bool { return slices.Contains(segmentListFiles, name) }

// readSegmentList returns one copy of a segment list, and an empty one if there is no such file.
// The error is a *CorruptError if the copy is corrupt.
func readSegmentList(fsys vfs.FS, path string) (start int64, bases []int64, err error) {
	b, err := readChecksummed(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil, nil
	}
	if len(b) >= 8 {
		start, b = int64(binary.BigEndian.Uint64(b)), b[8:]
	}
	for ; len(b) >= 8; b = b[8:] {
		bases = append(bases, int64(binary.BigEndian.Uint64(b)))
	}
	return start, bases, err
}

// writeSegmentList durably replaces the segment list of a log's directory. If it is empty, or the
// disk is full, it removes the list: that needs no space, and no list is never wrong. It returns
// what the list names then.
func writeSegmentList(fsys vfs.FS, dir string, start int64, bases []int64) (listed []int64, err error) {
	if start > 0 || len(bases) > 0 {
		b := binary.BigEndian.AppendUint64(nil, uint64(start))
		for _, base := range bases {
			b = binary.BigEndian.AppendUint64(b, uint64(base))
		}
		err = changeSegmentList(fsys, dir, func(path string) error {
			return stage(fsys, path+stagingSuffix, path, encodeChecksummed(b))
		})
		if err == nil {
			return bases, nil
		}
		if !segment.Exhausted(err) {
			return nil, fmt.Errorf("write the segment list: %w", err)
		}
	}
	err = changeSegmentList(fsys, dir, func(path string) error {
		if err := fsys.Remove(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("remove the segment list: %w", err)
	}
	return nil, nil
}

// changeSegmentList calls change with the path of each copy, and then syncs the directory.
func changeSegmentList(fsys vfs.FS, dir string, change func(path string) error) error {
	for _, name := range segmentListFiles {
		if err := change(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return fsys.SyncDir(dir)
}

// A listedSegments is what the copies in a log's directory say together.
type listedSegments struct {
	start int64
	bases []int64
	// corrupt has a *CorruptError for each copy that is left out.
	corrupt []error
	// uneven: a copy is corrupt, or says less than the other.
	uneven bool
}

// readSegmentLists returns the union of the intact copies.
func readSegmentLists(fsys vfs.FS, dir string) (list listedSegments, err error) {
	for i, name := range segmentListFiles {
		start, bases, err := readSegmentList(fsys, filepath.Join(dir, name))
		if errors.As(err, new(*CorruptError)) {
			list.corrupt = append(list.corrupt, err)
		} else if err != nil {
			return listedSegments{}, err
		}
		list.uneven = list.uneven || err != nil || i > 0 && (start != list.start || !slices.Equal(bases, list.bases))
		list.start, list.bases = max(list.start, start), union(list.bases, bases)
	}
	return list, nil
}

// union returns the offsets of a and b, rising.
func union(a, b []int64) []int64 {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// A segmentList keeps the list of one log. Its methods need the flush lock. Each takes start, the
// verified log start offset, which is saved with the list.
type segmentList struct {
	bases    []int64     // that either copy may name
	outdated atomic.Bool // the sealed segments may differ from bases

	dir     *partitionDir
	enabled bool // false for a log on its own
}

// set makes the list name these base offsets, unless it does.
func (sl *segmentList) set(start int64, bases []int64) error {
	if slices.Equal(bases, sl.bases) {
		return nil
	}
	return sl.write(start, bases)
}

func (sl *segmentList) write(start int64, bases []int64) error {
	listed, err := writeSegmentList(sl.dir.fs, sl.dir.path, start, bases)
	if err != nil { // each copy may be the old one or the new one
		listed = union(sl.bases, bases)
	}
	if err != nil || len(listed) < len(bases) {
		sl.outdated.Store(true)
	}
	sl.bases = listed
	return err
}

// remove takes the segments that begin at offsets [from, to) off the list, before they are removed,
// replaced or truncated.
func (sl *segmentList) remove(start, from, to int64) error {
	sl.outdated.Store(true) // in case they stay
	return sl.set(start, slices.DeleteFunc(slices.Clone(sl.bases), func(base int64) bool { return from <= base && base < to }))
}

// beginAt takes the segments below base off the list. It saves start even if there are none.
func (sl *segmentList) beginAt(start, base int64) error {
	if !sl.enabled {
		return nil
	}
	sl.outdated.Store(true) // in case they stay
	return sl.write(start, slices.DeleteFunc(slices.Clone(sl.bases), func(listed int64) bool { return listed < base }))
}

// update makes the list name all sealed segments that have records, if they may have changed. A
// later call makes up for one that lacks space or descriptors.
func (sl *segmentList) update(start int64, segments []*segment.Segment) error {
	if !sl.enabled || !sl.outdated.Swap(false) {
		return nil
	}
	var bases []int64
	for _, s := range segments {
		if s.Active() == nil && s.Size() > 0 {
			bases = append(bases, s.Base)
		}
	}
	if slices.Equal(bases, sl.bases) {
		return nil
	}
	err := sl.dir.syncNames()
	if err == nil {
		err = sl.write(start, bases)
	}
	if segment.Exhausted(err) {
		sl.outdated.Store(true)
		return nil
	}
	return err
}
