package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/segment"
)

// The suffixes of a segment that takes the place of others, behind its files' own.
const (
	cleanedSuffix = ".cleaned" // being written in place of another; worthless after a crash
	swapSuffix    = ".swap"    // written whole, to replace what it covers
	// replacedSuffix is that of a file with the base offsets of the segments that a swap file
	// replaces: see encodeReplaced. Ours; Apache goes by the offsets of the records that are left.
	replacedSuffix = ".replaced"
)

// errChanged says that others are at work on the log's segments. What was to be done can be done
// later.
var errChanged = errors.New("the log's segments are being truncated or replaced")

// exchange has write fill a new segment, and puts that in the place of the old ones. It does not if
// the log was cut since l.cuts was cuts: compaction may have left out records for later ones that
// are gone. The caller holds l.exchanging, as the files of two exchanges would get mixed up.
func (l *Log) exchange(old []*segment.Segment, cuts int64, write func(*segment.Active) error) (err error) {
	files := l.segmentFiles(old[0].Base)
	files.Mark = cleanedSuffix
	a, err := segment.Create(files, l.cache, l.Config().IndexInterval)
	if err != nil {
		return l.judgeCompaction(err)
	}
	defer func() {
		if err == nil {
			return
		}
		a.Drop()
		if l.health.err() == nil { // else the next start does it
			err = errors.Join(err, files.Remove())
		}
	}()
	a.WriteAs(iosched.Compaction)
	if err := write(a); err != nil {
		return err
	}
	all := *l.segments.Load()
	a.EndAt(l.nextOffset(all, segmentAt(all, old[len(old)-1].Base)))
	by, err := a.Seal()
	if err != nil {
		return l.judgeCompaction(err)
	}
	return l.replace(old, cuts, by)
}

// replace puts a sealed segment, whose files have the suffix .cleaned, in the place of those that
// it was made of. After a crash either all old segments are there or the new one.
func (l *Log) replace(old []*segment.Segment, cuts int64, by *segment.Segment) error {
	// Recovery tells a gap that compaction has left from records that were lost by the recovery
	// point, which has to be on the disk first.
	if l.checkpoint != nil {
		if err := l.checkpoint(); err != nil {
			return err
		}
	}
	if err := l.lockBoth(); err != nil {
		return err
	}
	defer l.unlockBoth()
	all := *l.segments.Load()
	i := slices.Index(all, old[0])
	if l.cuts.Load() != cuts || i < 0 || i+len(old) >= len(all) || !slices.Equal(all[i:i+len(old)], old) {
		return errChanged
	}
	// The files of by get their names only after those of the old ones are free. Who reads by
	// meanwhile finds them open.
	p, err := by.Pin()
	if err != nil {
		return l.judgeCompaction(err)
	}
	defer p.Release()
	if err := l.unlist(by.Base, all[i+len(old)].Base); err != nil {
		by.Drop()
		return l.judgeCompaction(err)
	}
	list := l.segmentFiles(by.Base).Path(replacedSuffix) + swapSuffix
	if err := l.beginSwap(list, old, by); err != nil {
		by.Drop()
		return l.judgeCompaction(err)
	}
	swapped := by.Files
	by.Mark, by.Compacted = "", true
	by.Displaced(true)
	l.replaceSegments(func(now []*segment.Segment) []*segment.Segment { return slices.Replace(now, i, i+len(old), by) })
	for _, s := range old {
		s.Displaced(true)
	}
	if err = l.discard(old...); err == nil {
		err = l.fs.SyncDir(l.path) // else one of them could come back beside the new one, and a deleted key with it
	}
	if err == nil {
		err = l.putInPlace(swapped)
	}
	if err == nil {
		err = l.fs.SyncDir(l.path)
	}
	if err != nil { // only a start can finish it; %v: it is no ExhaustedError
		return l.health.fail(fmt.Errorf("compact %s: %v", l.tp, err))
	}
	by.Displaced(false)
	return l.judgeCompaction(errors.Join(l.remove(list), l.updateSegmentList()))
}

// beginSwap gives the files of by the suffix .swap, after it has written down which segments they
// replace. Once it has returned, a start finishes what is left to do. If it fails, nothing is left
// that a start could take for a swap.
func (l *Log) beginSwap(list string, old []*segment.Segment, by *segment.Segment) (err error) {
	if err := vfs.WriteFileAtomic(l.fs, list, encodeReplaced(old)); err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", filepath.Base(list), err), l.remove(list))
	}
	if _, err = by.Rename(swapSuffix); err == nil {
		if err = l.fs.SyncDir(l.path); err == nil {
			by.Mark = swapSuffix
			return nil
		}
	}
	if undone := l.undoSwap(list, by.Files); undone != nil {
		return l.health.fail(fmt.Errorf("roll back the compaction of %s: %w", l.tp, undone))
	}
	return err
}

// undoSwap removes a new segment whose files have the suffix .cleaned or .swap. It ends at the
// first error, and leaves the rest to a start.
//
// That would put .swap files into place, whichever are left, unless it finds a .cleaned one. So the
// .log file, which was the first to be renamed, becomes one again and outlasts them.
func (l *Log) undoSwap(list string, cleaned segment.Files) error {
	swap := cleaned
	swap.Mark = swapSuffix
	err := l.awaitRoom(func() error { return l.fs.Rename(swap.Path(segment.LogSuffix), cleaned.Path(segment.LogSuffix)) })
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, files := range []segment.Files{swap, cleaned} {
		if err := files.Remove(); err != nil {
			return err
		}
		if err := l.fs.SyncDir(l.path); err != nil {
			return err
		}
	}
	return l.remove(list)
}

// remove removes files that need not be there.
func (l *Log) remove(paths ...string) error {
	for _, path := range paths {
		if err := l.fs.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %s: %w", path, err)
		}
	}
	return nil
}

// judgeCompaction takes the directory offline if err is one of the disk.
func (l *Log) judgeCompaction(err error) error {
	if err == nil || l.closed.Load() {
		return err // a deleted log has lost its directory
	}
	return l.health.judge(fmt.Errorf("compact %s: %w", l.tp, err))
}

// interrupted removes deleted and half-written files and puts complete swap files into place, as
// Kafka's LogLoader does: a swap file is worthless if a .cleaned one at or below its base says that
// its group was not complete.
func (r *recovery) interrupted(entries []fs.DirEntry) (changed bool, err error) {
	minCleaned := int64(math.MaxInt64)
	var swaps, lists, cleaned, worthless []string
	for _, e := range entries {
		name := e.Name()
		switch base, suffix, ok := segment.ParseName(name); filepath.Ext(name) {
		case swapSuffix:
			if suffix == replacedSuffix+swapSuffix {
				lists = append(lists, name)
			} else {
				swaps = append(swaps, name)
			}
		case cleanedSuffix:
			if ok {
				minCleaned = min(minCleaned, base)
			}
			cleaned = append(cleaned, name)
		case deletedSuffix, ".tmp":
			if !isGuard(name) && parseBinding(name) == 0 && (!isSegmentList(name) || !r.l.listsSegments) {
				worthless = append(worthless, name)
			}
		}
	}
	for _, name := range swaps {
		base, suffix, ok := segment.ParseName(name)
		if !ok || base >= minCleaned {
			worthless = append(worthless, name)
		} else if suffix == segment.LogSuffix+swapSuffix {
			replaced, err := r.replaced(name, base, entries)
			if err != nil {
				return false, err
			}
			worthless = append(worthless, replaced...)
		}
	}
	// The .cleaned files go last. If this start is interrupted, they tell the next one the same.
	for _, name := range append(worthless, cleaned...) {
		if err := r.l.fs.Remove(filepath.Join(r.l.path, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, fmt.Errorf("remove left-over file: %w", err)
		}
	}
	for _, name := range swaps {
		path := filepath.Join(r.l.path, name)
		if err := r.l.fs.Rename(path, strings.TrimSuffix(path, swapSuffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, fmt.Errorf("put swap file into place: %w", err)
		}
	}
	if len(swaps) > 0 {
		if err := r.l.fs.SyncDir(r.l.path); err != nil {
			return true, err
		}
	}
	for _, name := range lists {
		if err := r.l.fs.Remove(filepath.Join(r.l.path, name)); err != nil {
			return true, fmt.Errorf("remove left-over file: %w", err)
		}
	}
	return len(swaps)+len(lists)+len(cleaned)+len(worthless) > 0, nil
}

// replaced returns the files of the segments that a swap file takes the place of.
func (r *recovery) replaced(swap string, base int64, entries []fs.DirEntry) (names []string, err error) {
	list, err := vfs.ReadFile(r.l.fs, r.l.segmentFiles(base).Path(replacedSuffix)+swapSuffix)
	if errors.Is(err, fs.ErrNotExist) { // Apache made it
		return r.covered(filepath.Join(r.l.path, swap), base, entries)
	}
	if err != nil {
		return nil, fmt.Errorf("read what a swap file replaces: %w", err)
	}
	bases, ok := decodeReplaced(list)
	if !ok {
		r.l.logger.Error("the list of what a swap file replaces is corrupt, using its records instead (check the disk)", "swap", swap)
		return r.covered(filepath.Join(r.l.path, swap), base, entries)
	}
	for _, base := range bases {
		for _, e := range entries {
			if other, suffix, ok := segment.ParseName(e.Name()); ok && other == base && filepath.Ext(suffix) == suffix {
				names = append(names, e.Name())
			}
		}
	}
	return names, nil
}

// covered returns the files of the segments whose records the swap file at path holds, all but the
// one of its own base.
func (r *recovery) covered(path string, base int64, entries []fs.DirEntry) (names []string, err error) {
	f, err := r.l.fs.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open swap file: %w", err)
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, fmt.Errorf("size swap file: %w", err)
	}
	next := base
	w := segment.Walk(f, 0, size)
	defer w.Close()
	for h, _, err := w.Next(); err == nil; h, _, err = w.Next() { // up to the end, or to damage that recovery will meet again
		next = h.NextOffset()
	}
	for _, e := range entries {
		other, suffix, ok := segment.ParseName(e.Name())
		if ok && other > base && other < next && filepath.Ext(suffix) != swapSuffix && suffix != snapshotSuffix {
			names = append(names, e.Name())
		}
	}
	return names, nil
}
