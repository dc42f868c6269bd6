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

// loadIntegrity returns the markers among the entries of a partition's directory, and what they
// say.
func loadIntegrity(entries []fs.DirEntry) (s integrity.State, markers []integrity.Marker) {
	for _, e := range entries {
		if part := s.Load(e.Name()); part != integrity.NoPart {
			markers = append(markers, integrity.Marker{Part: part, Name: e.Name()})
		}
	}
	return s, markers
}

// load takes in the markers among the entries of the log's directory, when the log is opened. clean
// says that it was closed.
func (k *IntegrityKeeper) load(entries []fs.DirEntry, clean bool) error {
	loaded, markers := loadIntegrity(entries)
	if len(markers) == 0 {
		return nil
	}
	loaded.Unverified = k.get().Unverified
	k.update(func(s *integrity.State) { *s = loaded })
	if !clean { // a process that was killed may not have synced them
		if err := k.dir.fs.SyncDir(k.dir.path); segment.Exhausted(err) {
			return nil
		} else if err != nil {
			return fmt.Errorf("sync the markers of %s: %w", k.dir.tp, err)
		}
	}
	k.setSaved(markers)
	return nil
}

// reloadMarkers takes in what an operator's command has done while the broker runs: it has accepted
// a loss, or discarded the report of a truncation.
func (k *IntegrityKeeper) reloadMarkers() {
	k.saving <- struct{}{}
	defer func() { <-k.saving }()
	entries, err := k.dir.fs.ReadDir(k.dir.path)
	if err != nil || k.dir.closed.Load() {
		return // the next call tries again
	}
	found, present := loadIntegrity(entries)
	accepted := slices.DeleteFunc(found.Accepted, func(span integrity.Span) bool { return k.isSaved(integrity.AcceptedName(span)) })
	k.update(func(s *integrity.State) {
		s.ForgetTruncations(func(t integrity.Truncation) bool {
			return k.isSaved(t.Name()) && !slices.Contains(found.Truncations, t)
		})
		for _, span := range accepted {
			s.Accept(span)
		}
	})
	saved := slices.DeleteFunc(k.savedMarkers(), func(m integrity.Marker) bool { return !slices.Contains(present, m) })
	for _, span := range accepted {
		k.dir.logger.Warn("an operator has accepted the loss of records", "from", span.From, "to", span.To)
		saved = append(saved, integrity.Marker{Part: integrity.AcceptedPart, Name: integrity.AcceptedName(span)})
	}
	k.setSaved(saved)
	if len(accepted) > 0 {
		k.notify()
	}
}

// awaitSaved returns when a change of the markers that is under way has ended. The directory of a
// closed log may then be renamed.
func (k *IntegrityKeeper) awaitSaved() {
	k.saving <- struct{}{}
	<-k.saving
}

// Save saves the log's integrity now, if the disk has free space. Errors are ErrClosed and
// *DirFailedError.
func (k *IntegrityKeeper) Save() error { return k.save(integrity.NoPart) }

// save makes the markers in the log's directory say what its integrity says. It returns an
// *ExhaustedError only if a marker of the required parts is not durable. Other errors are ErrClosed
// and *DirFailedError.
func (k *IntegrityKeeper) save(required integrity.Part) error { return k.writeMarkers(required, true) }

func (k *IntegrityKeeper) hasNoMarkers() bool {
	return len(*k.saved.Load()) == 0 && len(k.get().Markers()) == 0
}

func (k *IntegrityKeeper) writeMarkers(required integrity.Part, removeStale bool) error {
	if k.hasNoMarkers() {
		return nil
	}
	k.saving <- struct{}{}
	defer func() { <-k.saving }()
	if err := k.dir.usable(); err != nil {
		return err
	}
	wanted := k.get().Markers()
	err := k.createMarkers(wanted)
	if removeStale && (err == nil || segment.Exhausted(err)) { // a removal needs no space
		err = cmp.Or(k.removeMarkers(wanted), err)
	}
	if err == nil || segment.Exhausted(err) && k.hasSaved(wanted, required) {
		return nil
	}
	return k.dir.health.judge(fmt.Errorf("save the integrity of %s: %w", k.dir.tp, err))
}

// hasSaved reports whether those of the markers are durable that belong to some parts.
func (k *IntegrityKeeper) hasSaved(markers []integrity.Marker, parts integrity.Part) bool {
	return !slices.ContainsFunc(markers, func(m integrity.Marker) bool { return m.Part&parts != 0 && !k.isSaved(m.Name) })
}

// createMarkers creates the markers that are not saved yet, in order, up to the first error.
func (k *IntegrityKeeper) createMarkers(wanted []integrity.Marker) error {
	for _, m := range wanted {
		if k.isSaved(m.Name) {
			continue
		}
		if err := createMarker(k.dir.fs, k.dir.path, m.Name); err != nil {
			return err
		}
		k.setSaved(append(k.savedMarkers(), m))
	}
	return nil
}

// removeMarkers removes the saved markers that are not wanted, in the order of their parts: the
// effects of a range go before the range. A range, or one of its effects, may have passed to a
// range with other offsets. So such a marker stays until all others of its part are saved.
func (k *IntegrityKeeper) removeMarkers(wanted []integrity.Marker) error {
	stale := slices.DeleteFunc(k.savedMarkers(), func(m integrity.Marker) bool {
		return slices.Contains(wanted, m) || !k.hasSaved(wanted, m.Part&(integrity.ProducersPart|integrity.RangesPart))
	})
	if len(stale) == 0 {
		return nil
	}
	// What has made them stale must be durable first, such as the removal of the producer
	// snapshots that lack the batches of a gap.
	if err := k.dir.fs.SyncDir(k.dir.path); err != nil {
		return err
	}
	slices.SortStableFunc(stale, func(a, b integrity.Marker) int { return cmp.Compare(a.Part, b.Part) })
	for _, m := range stale {
		if err := k.dir.remove(filepath.Join(k.dir.path, m.Name)); err != nil {
			return err
		}
		k.setSaved(slices.DeleteFunc(k.savedMarkers(), func(other integrity.Marker) bool { return other == m }))
	}
	return k.dir.fs.SyncDir(k.dir.path)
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
func (k *IntegrityKeeper) savedMarkers() []integrity.Marker { return slices.Clone(*k.saved.Load()) }

func (k *IntegrityKeeper) setSaved(markers []integrity.Marker) { k.saved.Store(&markers) }

func (k *IntegrityKeeper) isSaved(name string) bool {
	return slices.ContainsFunc(*k.saved.Load(), func(m integrity.Marker) bool { return m.Name == name })
}
