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

// A segmentSwap puts one new segment in the place of adjacent old ones, for a compaction or a
// repair. After a crash either all old segments are there or the new one. The steps are those of
// Kafka's LocalLog.replaceSegments:
//
//  1. write fills and seals the new segment. Its files have the suffix .cleaned, and a start
//     removes them.
//  2. begin lists the old segments in a file, and gives the new files the suffix .swap. From then
//     on a start completes the swap.
//  3. complete deletes the old segments, and only then gives the new files their names.
type segmentSwap struct {
	dir      *partitionDir
	segments *segmentSet
	old      []*segment.Segment
	cleaned  segment.Files   // of the new segment, in step 1
	active   *segment.Active // the new segment; nil until it is created
}

// swapSegments replaces old by a segment that fill writes. It returns errChanged if the log was
// truncated since it had so many truncations: compaction may have left out records for later ones
// that are gone. The caller holds l.swapping, as the files of two swaps would get mixed up.
func (l *Log) swapSegments(old []*segment.Segment, truncations int64, fill func(*segment.Active) error) (err error) {
	s := segmentSwap{dir: &l.dir, segments: &l.segments, old: old}
	defer func() {
		if err != nil {
			err = s.abort(err)
		}
	}()
	by, err := s.write(fill)
	if err != nil {
		return err
	}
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
	if l.segments.truncations.Load() != truncations || i < 0 || i+len(old) >= len(all) || !slices.Equal(all[i:i+len(old)], old) {
		return errChanged
	}
	// The files of by get their names only after those of the old ones are free. Its readers find
	// them open meanwhile.
	p, err := by.Pin()
	if err != nil {
		return l.dir.classifyRewrite(err)
	}
	defer p.Release()
	if err = l.list.remove(l.VerifiedStart(), by.Base, all[i+len(old)].Base); err == nil {
		err = s.begin(by)
	}
	if err != nil {
		by.Drop()
		return l.dir.classifyRewrite(err)
	}
	if err := s.complete(i, by); err != nil {
		//nolint:errorlint // Only a start can finish the swap, so a full disk must not pass for transient.
		return l.health.fail(fmt.Errorf("compact %s: %v", l.tp, err))
	}
	return l.dir.classifyRewrite(errors.Join(l.dir.remove(s.listPath()), l.list.update(l.VerifiedStart(), *l.segments.Load())))
}

// listPath returns the path of the file that lists the old segments.
func (s *segmentSwap) listPath() string {
	return s.segments.files(s.old[0].Base).Path(replacedSuffix) + swapSuffix
}

func (s *segmentSwap) write(fill func(*segment.Active) error) (*segment.Segment, error) {
	s.cleaned = s.segments.files(s.old[0].Base)
	s.cleaned.Mark = cleanedSuffix
	a, err := segment.Create(s.cleaned, s.segments.cache, s.segments.config.Load().IndexInterval)
	if err != nil {
		return nil, s.dir.classifyRewrite(err)
	}
	s.active = a
	a.WriteAs(iosched.Compaction)
	if err := fill(a); err != nil {
		return nil, err
	}
	all := *s.segments.Load()
	a.EndAt(s.segments.nextOffset(all, segmentAt(all, s.old[len(s.old)-1].Base)))
	by, err := a.Seal()
	return by, s.dir.classifyRewrite(err)
}

// abort removes what write has left, and returns cause with any error of that.
func (s *segmentSwap) abort(cause error) error {
	if s.active == nil {
		return cause
	}
	s.active.Drop()
	if s.dir.health.err() != nil { // the next start does it
		return cause
	}
	return errors.Join(cause, s.cleaned.Remove())
}

// begin leaves nothing that a start could take for a swap, if it fails. Both locks are held.
func (s *segmentSwap) begin(by *segment.Segment) (err error) {
	list := s.listPath()
	if err := vfs.WriteFileAtomic(s.dir.fs, list, encodeReplaced(s.old)); err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", filepath.Base(list), err), s.dir.remove(list))
	}
	if _, err = by.Rename(swapSuffix); err == nil {
		err = s.dir.fs.SyncDir(s.dir.path)
	}
	if err == nil {
		by.Mark = swapSuffix
		return nil
	}
	if undone := s.undo(); undone != nil {
		return s.dir.health.fail(fmt.Errorf("roll back the compaction of %s: %w", s.dir.tp, undone))
	}
	return err
}

// undo removes a new segment whose files have the suffix .cleaned or .swap. It ends at the first
// error, and leaves the rest to a start.
//
// That would put .swap files into place, whichever are left, unless it finds a .cleaned one. So the
// .log file, which was the first to be renamed, becomes one again and outlasts them.
func (s *segmentSwap) undo() error {
	swap := s.cleaned
	swap.Mark = swapSuffix
	err := s.dir.awaitSpace(func() error { return s.dir.fs.Rename(swap.Path(segment.LogSuffix), s.cleaned.Path(segment.LogSuffix)) })
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, files := range []segment.Files{swap, s.cleaned} {
		if err := files.Remove(); err != nil {
			return err
		}
		if err := s.dir.fs.SyncDir(s.dir.path); err != nil {
			return err
		}
	}
	return s.dir.remove(s.listPath())
}

// complete replaces the old segments, the first of which has index i. Both locks are held.
func (s *segmentSwap) complete(i int, by *segment.Segment) error {
	swapped := by.Files
	by.Mark, by.Compacted = "", true
	by.Displaced(true)
	s.segments.replace(func(now []*segment.Segment) []*segment.Segment { return slices.Replace(now, i, i+len(s.old), by) })
	for _, old := range s.old {
		old.Displaced(true)
	}
	err := s.segments.discard(s.old...)
	if err == nil {
		err = s.dir.fs.SyncDir(s.dir.path) // else one of them could come back beside the new one, and a deleted key with it
	}
	if err == nil {
		err = s.dir.putInPlace(swapped)
	}
	if err == nil {
		err = s.dir.fs.SyncDir(s.dir.path)
	}
	if err == nil {
		by.Displaced(false)
	}
	return err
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
	list, err := vfs.ReadFile(r.l.fs, r.l.segments.files(base).Path(replacedSuffix)+swapSuffix)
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
