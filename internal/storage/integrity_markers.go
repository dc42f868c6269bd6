package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
)

// This is the one place that loads and saves the integrity of a log. [integrity.State.Markers] says
// which files hold it.
//
// The state in memory always changes first. If the disk has no room for a marker, the log goes on,
// and the marker is made later. Only a caller that is about to destroy other evidence of the same
// fact asks for an error.

// loadIntegrity returns what the markers among the entries of a partition's directory say.
func loadIntegrity(entries []fs.DirEntry) (s integrity.State) {
	for _, e := range entries {
		s.Load(e.Name())
	}
	return s
}

// loadMarkers takes the markers among the entries of the log's directory into its integrity.
func (r *recovery) loadMarkers(entries []fs.DirEntry) error {
	loaded := loadIntegrity(entries)
	markers := loaded.Markers()
	if len(markers) == 0 {
		return nil
	}
	r.l.integrity.update(func(s *integrity.State) {
		loaded.Unverified = s.Unverified
		*s = loaded
	})
	if !r.clean { // a process that was killed may not have synced them
		if err := r.l.fs.SyncDir(r.l.path); segment.Exhausted(err) {
			return nil
		} else if err != nil {
			return fmt.Errorf("sync the markers of %s: %w", r.l.tp, err)
		}
	}
	r.l.integrity.setSaved(markers)
	return nil
}

// reloadMarkers takes in what an operator's command has done while the broker runs: it has accepted
// a loss, or discarded the report of a truncation.
func (l *Log) reloadMarkers() {
	k := &l.integrity
	k.saving <- struct{}{}
	defer func() { <-k.saving }()
	entries, err := l.fs.ReadDir(l.path)
	if err != nil || l.closed.Load() {
		return // the next call tries again
	}
	found := loadIntegrity(entries)
	present, saved := found.Markers(), k.savedMarkers()
	accepted := slices.DeleteFunc(found.Accepted, func(span integrity.Span) bool { return k.isSaved(integrity.AcceptedName(span)) })
	k.update(func(s *integrity.State) {
		s.ForgetTruncations(func(t integrity.Truncation) bool {
			return k.isSaved(t.Name()) && !slices.Contains(found.Truncations, t)
		})
		for _, span := range accepted {
			s.Accept(span)
		}
	})
	saved = slices.DeleteFunc(saved, func(m integrity.Marker) bool { return !slices.Contains(present, m) })
	for _, span := range accepted {
		l.logger.Warn("an operator has accepted the loss of records", "from", span.From, "to", span.To)
		saved = append(saved, integrity.Marker{Part: integrity.AcceptedPart, Name: integrity.AcceptedName(span)})
	}
	if k.setSaved(saved); len(accepted) > 0 {
		k.notify()
	}
}

// SaveIntegrity saves the log's integrity now, if the disk has room. Errors are ErrClosed and
// *DirFailedError.
func (l *Log) SaveIntegrity() error { return l.saveIntegrity(integrity.NoPart) }

// saveIntegrity makes the markers in the log's directory say what its integrity says. It returns an
// *ExhaustedError only if a marker of the required parts is not durable. Other errors are ErrClosed
// and *DirFailedError.
func (l *Log) saveIntegrity(required integrity.Part) error { return l.writeMarkers(required, true) }

// createReports is saveIntegrity in the middle of a truncation, which removes no marker yet: after
// a crash the log may still have its gaps.
func (l *Log) createReports() error { return l.writeMarkers(integrity.NoPart, false) }

func (l *Log) writeMarkers(required integrity.Part, removeStale bool) error {
	k := &l.integrity
	if k.saved.Load() == nil && len(l.Integrity().Markers()) == 0 {
		return nil
	}
	k.saving <- struct{}{}
	defer func() { <-k.saving }()
	if err := l.usable(); err != nil {
		return err
	}
	wanted := l.Integrity().Markers()
	err := l.createMarkers(wanted)
	if removeStale && (err == nil || segment.Exhausted(err)) { // a removal needs no space
		err = cmp.Or(l.removeMarkers(wanted), err)
	}
	isDue := func(m integrity.Marker) bool { return m.Part&required != 0 && !k.isSaved(m.Name) }
	if err == nil || segment.Exhausted(err) && !slices.ContainsFunc(wanted, isDue) {
		return nil
	}
	return l.health.judge(fmt.Errorf("save the integrity of %s: %w", l.tp, err))
}

// createMarkers creates the markers that are not saved yet, in order, up to the first error.
func (l *Log) createMarkers(wanted []integrity.Marker) error {
	for _, m := range wanted {
		if l.integrity.isSaved(m.Name) {
			continue
		}
		if err := createMarker(l.fs, l.path, m.Name); err != nil {
			return err
		}
		l.integrity.setSaved(append(l.integrity.savedMarkers(), m))
	}
	return nil
}

// removeMarkers removes the saved markers that are not wanted. A range may have been replaced by a
// smaller one, so its marker stays until all other ranges are saved.
func (l *Log) removeMarkers(wanted []integrity.Marker) error {
	k := &l.integrity
	rangesSaved := !slices.ContainsFunc(wanted, func(m integrity.Marker) bool { return m.Part == integrity.RangesPart && !k.isSaved(m.Name) })
	stale := slices.DeleteFunc(k.savedMarkers(), func(m integrity.Marker) bool {
		return slices.Contains(wanted, m) || m.Part == integrity.RangesPart && !rangesSaved
	})
	if len(stale) == 0 {
		return nil
	}
	// What has made them stale must be durable first, such as the removal of the producer
	// snapshots that lack the batches of a gap.
	if err := l.fs.SyncDir(l.path); err != nil {
		return err
	}
	for _, m := range stale {
		if err := l.remove(filepath.Join(l.path, m.Name)); err != nil {
			return err
		}
		k.setSaved(slices.DeleteFunc(k.savedMarkers(), func(other integrity.Marker) bool { return other == m }))
	}
	return l.fs.SyncDir(l.path)
}

// createMarker durably creates an empty file in a partition's directory, unless that has the name
// already.
func createMarker(fsys vfs.FS, dir, name string) error {
	path := filepath.Join(dir, name)
	_, err := fsys.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		var f vfs.File
		if f, err = fsys.Create(path); err == nil {
			err = f.Close()
		}
	}
	if err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// savedMarkers returns a copy of the durable markers.
func (k *integrityKeeper) savedMarkers() []integrity.Marker {
	if saved := k.saved.Load(); saved != nil {
		return slices.Clone(*saved)
	}
	return nil
}

func (k *integrityKeeper) setSaved(markers []integrity.Marker) {
	if len(markers) == 0 {
		k.saved.Store(nil)
		return
	}
	k.saved.Store(&markers)
}

func (k *integrityKeeper) isSaved(name string) bool {
	saved := k.saved.Load()
	return saved != nil && slices.ContainsFunc(*saved, func(m integrity.Marker) bool { return m.Name == name })
}
