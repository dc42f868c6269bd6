package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// producerFiles are the files in a log's directory that its producer state is rebuilt from.
type producerFiles struct {
	snapshots  []int64 // their offsets, rising
	unresolved []UnresolvedTxns
	skipped    []skippedRange
	resets     []ProducerReset
	filled     []Damage // gaps whose files are outdated, see rebuildProducers
}

// isFilled reports whether a repair has just fetched the offsets [from, to) again.
func (f *producerFiles) isFilled(from, to int64) bool {
	return from < to && slices.ContainsFunc(f.filled, func(d Damage) bool { return d.From <= from && to <= d.To })
}

// note takes in a file's name, if it is one of these.
func (f *producerFiles) note(name string) {
	if base, suffix, ok := segment.ParseName(name); ok && suffix == snapshotSuffix {
		f.snapshots = append(f.snapshots, base)
	} else if u, ok := parseUnresolved(name); ok {
		f.unresolved = append(f.unresolved, u)
	} else if r, ok := parseSkipped(name); ok {
		f.skipped = append(f.skipped, r)
	} else if r, ok := parseProducerReset(name); ok {
		f.resets = append(f.resets, r)
	}
}

// saveGaps makes sure that what a snapshot of the producer state would not show has its files. The
// flush slot is held.
func (l *Log) saveGaps() error {
	for _, r := range l.skippedRanges() {
		if err := l.ensureEmptyFile(r.fileName()); err != nil {
			return fmt.Errorf("record skipped batches: %w", err)
		}
	}
	return l.saveUnresolved(l.unresolvedTxns())
}

// ensureEmptyFile creates a file in the log's directory, durably, unless it exists.
func (l *Log) ensureEmptyFile(name string) error {
	path := filepath.Join(l.path, name)
	if _, err := l.fs.Stat(path); err == nil {
		return nil
	}
	return vfs.WriteFileAtomic(l.fs, path, nil)
}

// removeAfterSnapshots removes the file of a gap, once the removal of the snapshots that lack the
// gap's batches is durable.
func (l *Log) removeAfterSnapshots(name string) error {
	if err := l.syncNames(); err != nil {
		return err
	}
	l.unsynced.Or(unsyncedNames)
	if err := l.fs.Remove(filepath.Join(l.path, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the record of a gap: %w", err)
	}
	return nil
}

// rebuildProducers replaces the producer state after a repair. filled are the gaps that it has just
// fetched again. They may still be empty, if the other replica has compacted their records.
func (l *Log) rebuildProducers(filled ...Damage) error {
	if err := l.lockBoth(); err != nil {
		return err
	}
	defer l.unlockBoth()
	end := l.End().Offset
	state, err := l.loadProducers(end, filled...)
	if err != nil {
		return l.health.judge(err)
	}
	l.setProducers(state)
	l.snapshotProducers(end) // in place of those that were removed
	return nil
}

// loadProducers builds the producer state as of offset end. For filled see rebuildProducers. Both
// slots are held.
func (l *Log) loadProducers(end int64, filled ...Damage) (*producers, error) {
	if err := l.saveGaps(); err != nil {
		return nil, err
	}
	entries, err := l.fs.ReadDir(l.path)
	if err != nil {
		return nil, fmt.Errorf("list log directory: %w", err)
	}
	files := producerFiles{filled: filled}
	for _, e := range entries {
		files.note(e.Name())
	}
	return l.loadProducersFrom(files, end, end)
}

// loadProducersFrom builds the producer state as of offset end, from the newest intact snapshot up
// to offset trusted and the batches behind it. It removes the files that no longer apply.
func (l *Log) loadProducersFrom(files producerFiles, trusted, end int64) (*producers, error) {
	for _, r := range files.resets {
		l.noteProducerReset(r)
	}
	var unresolved []UnresolvedTxns
	repaired := false
	for _, u := range files.unresolved {
		switch {
		case u.From <= (*l.segments.Load())[0].Base: // deleted with its segments
		case u.From > end || u.From == end && u.To > end: // truncated
		case files.isFilled(u.From, u.To) || l.isRepaired(u): // all that was derived behind the gap is derived again
			repaired, trusted = true, min(trusted, u.From)
		default:
			unresolved = append(unresolved, u)
		}
	}
	skipped, complete := l.sortOutSkipped(files.skipped, end)
	now, expiration := time.Now().UnixMilli(), l.Config().ProducerIDExpiration.Milliseconds()
	state, from, err := l.loadSnapshot(files.snapshots, min(trusted, complete), now, expiration)
	if err != nil {
		return nil, err
	}
	replayedFrom := from
	state.resetEpoch = l.pendingReset(from)
	state.LoadedAt(from)
	for _, gap := range l.gapsIn(from, end, unresolved) {
		if files.isFilled(gap.From, gap.To) {
			continue
		}
		if err := l.replayRange(state, from, gap.From, repaired); err != nil {
			return nil, err
		}
		state.interrupt(gap.From, gap.To)
		from = max(from, gap.From)
	}
	if err := l.replayRange(state, from, end, repaired); err != nil {
		return nil, err
	}
	state.Expire(now, expiration)
	for _, u := range state.unresolved {
		l.isRepaired(u) // reports corruption that only the replay has met
	}
	if err := l.keepSkipped(state, replayedFrom, end, skipped, files.skipped); err != nil {
		return nil, err
	}
	return state, l.keepUnresolved(state, unresolved, files.unresolved)
}

// loadSnapshot returns the state of the newest intact snapshot up to offset limit, and its offset.
// Without one that is an empty state at the log start. Snapshots that are corrupt, later, or before
// the first segment are removed. now and expiration are in ms.
func (l *Log) loadSnapshot(snapshots []int64, limit, now, expiration int64) (state *producers, from int64, err error) {
	first := (*l.segments.Load())[0].Base
	state, from, found := newProducers(), l.StartOffset(), false
	l.snapshotAt = -1
	for _, offset := range slices.Backward(snapshots) {
		if found && offset >= first {
			continue
		}
		if offset <= limit && offset >= first {
			b, err := vfs.ReadFile(l.fs, l.snapshotPath(offset))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, 0, fmt.Errorf("read producer snapshot: %w", err)
			}
			s, err := decodeProducers(b, now, expiration)
			if err == nil {
				state, from, found, l.snapshotAt = s, offset, true, offset
				continue
			}
			l.logger.Warn("producer snapshot is corrupt, building the state from the log", "offset", offset, "reason", err.Error())
		}
		l.unsynced.Or(unsyncedNames) // a snapshot that came back after a crash would be believed
		if err := l.fs.Remove(l.snapshotPath(offset)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, 0, fmt.Errorf("remove producer snapshot: %w", err)
		}
	}
	if !found {
		state.knownFrom = first
	}
	return state, from, nil
}

// ensureSnapshot writes the producer snapshot at the base of segment i if a crash has kept it from
// being written. It is called before the segments below are deleted. If their records stay in the
// log, in remote storage, no start could rebuild the producer state without it. Both slots are
// held.
func (l *Log) ensureSnapshot(i int) error {
	segments := *l.segments.Load()
	path := l.snapshotPath(segments[i].Base)
	if segments[i].Base <= l.StartOffset() || !missing(l.fs, path) || l.LacksRemoteProducers() {
		return nil
	}
	snapshot, err := l.producersBehind(segments, i-1)
	if err != nil {
		return err
	}
	if err := l.saveGaps(); err != nil {
		return l.health.judge(err)
	}
	if err := vfs.WriteFileAtomic(l.fs, path, snapshot); err != nil {
		return l.health.judge(fmt.Errorf("write producer snapshot: %w", err))
	}
	return nil
}

// snapshotBeforeCompaction is ensureSnapshot for a round of compaction that ends at offset end. The
// round removes the snapshots below, and the local batches do not show what remote storage has.
func (l *Log) snapshotBeforeCompaction(end int64) error {
	if err := l.lockBoth(); err != nil {
		return err
	}
	defer l.unlockBoth()
	segments := *l.segments.Load()
	if i := segmentAt(segments, end); i > 0 && segments[i].Base == end && l.LocalStart() > l.StartOffset() {
		return l.ensureSnapshot(i)
	}
	return nil
}

// gapsIn returns the gaps in offsets [from, end) that a replay would not notice and that may have
// held transaction markers, in order. Corrupt batches that are still in their segment it notices.
func (l *Log) gapsIn(from, end int64, unresolved []UnresolvedTxns) (gaps []Damage) {
	for _, d := range l.Damage() {
		if d.From >= from && d.From < end && l.isAbsent(d) && d.MayHideMarker(l.fs) {
			gaps = append(gaps, d)
		}
	}
	for _, u := range unresolved {
		if u.From >= from {
			gaps = append(gaps, Damage{From: u.From, To: u.To})
		}
	}
	slices.SortFunc(gaps, func(a, b Damage) int { return cmp.Compare(a.From, b.From) })
	return gaps
}

// isAbsent reports whether the damaged records are in no segment, so that a read goes past them.
func (l *Log) isAbsent(d Damage) bool {
	s, err := l.Read(d.From, 1, l.End(), false)
	defer s.Release()
	return err == nil && (s.pin == nil || s.FirstOffset > d.From)
}

// replayRange takes the batches of offsets [from, end) into state. With correct set the transaction
// indexes of all their segments are corrected by that, else only active ones are completed.
func (l *Log) replayRange(state *producers, from, end int64, correct bool) error {
	segments := *l.segments.Load()
	for _, s := range segments[max(0, segmentAt(segments, from)):] {
		if from >= end || s.Base >= end {
			break
		}
		if !correct {
			if err := state.replay(s, from, end); err != nil {
				return err
			}
			continue
		}
		aborted, err := state.scan(s, from, end)
		if err == nil {
			err = s.CorrectAborted(aborted)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// replay is scan. Aborted transactions that a crash took from an active segment's index go back
// into it.
func (s *producers) replay(in *segment.Segment, from, end int64) error {
	aborted, err := s.scan(in, from, end)
	if a := in.Active(); a != nil {
		for _, t := range aborted {
			a.AddAborted(t)
		}
	}
	return err
}

// scan takes in a segment's batches of offsets [from, end), also those behind corruption, and
// returns the transactions that they abort.
func (s *producers) scan(in *segment.Segment, from, end int64) (aborted []AbortedTxn, err error) {
	p, err := in.Pin()
	if err != nil {
		return nil, err
	}
	defer p.Release()
	w, err := p.WalkProducers(from, s.HasOpenTxn)
	if err != nil {
		return nil, err
	}
	defer w.Close()
	for now := time.Now().UnixMilli(); ; {
		b, err := w.Next()
		h := &b.Header
		switch {
		case err == io.EOF:
			return aborted, nil
		case err != nil:
			return aborted, err
		case b.Gap != nil && b.Gap.From >= end, b.Gap == nil && h.NextOffset() > end:
			return aborted, nil
		case b.Gap != nil:
			if s.skip(b.Gap.From, b.Gap.To); b.MayHideMarker {
				s.interrupt(b.Gap.From, b.Gap.To)
			}
		case h.LastOffset() >= from:
			if s.resetEpoch > 0 && h.LeaderEpoch >= s.resetEpoch {
				s.Reset()
				s.resetEpoch = 0
			}
			if from = h.NextOffset(); !h.HasProducer() {
				continue
			}
			if t, ok := s.Note(h, b.Marker, Position{Offset: h.BaseOffset, SegmentBase: in.Base, Pos: int32(b.Pos)}, now); ok {
				aborted = append(aborted, t)
			}
		}
	}
}
