package storage

import (
	"cmp"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"ottla/internal/storage/integrity"
	"ottla/internal/storage/producerstate"
	"ottla/internal/storage/segment"
)

// A start, a truncation and a repair rebuild the producer state: they load a snapshot, and replay
// the batches after it. Where batches are missing, the replay notes what the state lacks.

// A producerReplay is a producer state that is being rebuilt.
type producerReplay struct {
	*producerstate.State
	gaps integrity.ProducerGaps
	// resetEpoch is the leader epoch at which the replay forgets the producers; 0 for none. See
	// [ProducerReset].
	resetEpoch int32
}

func newReplay() *producerReplay { return &producerReplay{State: producerstate.New()} }

// replayFrom begins a replay with a snapshot, see [producerstate.Decode].
func replayFrom(snapshot []byte, now, expiration int64) (*producerReplay, error) {
	s, err := producerstate.Decode(snapshot, now, expiration)
	return &producerReplay{State: s}, err
}

// interrupt ends the open transactions at a gap, as unresolved ones.
func (s *producerReplay) interrupt(gap integrity.Span) {
	if first, ok := s.EndOpenTxns(); ok {
		s.gaps.AddUnresolved(integrity.UnresolvedTxns{First: first, Span: gap})
	}
}

// producerFiles are the files in a log's directory that its producer state is rebuilt from.
type producerFiles struct {
	snapshots []int64 // their offsets, rising
	resets    []ProducerReset
}

// note takes in a file's name, if it is one of these.
func (f *producerFiles) note(name string) {
	if base, suffix, ok := segment.ParseName(name); ok && suffix == snapshotSuffix {
		f.snapshots = append(f.snapshots, base)
	} else if r, ok := parseProducerReset(name); ok {
		f.resets = append(f.resets, r)
	}
}

// reloadProducers replaces the producer state by one that is rebuilt up to the log's end. For
// filled see [producerRebuild]. Both slots are held.
func (l *Log) reloadProducers(filled []integrity.Span) error {
	state, err := l.loadProducers(l.End().Offset, filled)
	if err != nil {
		return l.health.judge(err)
	}
	l.setProducers(state)
	l.logUnresolved()
	return l.saveIntegrity(integrity.NoPart)
}

// loadProducers builds the producer state as of offset end. Both slots are held.
func (l *Log) loadProducers(end int64, filled []integrity.Span) (*producerReplay, error) {
	entries, err := l.fs.ReadDir(l.path)
	if err != nil {
		return nil, fmt.Errorf("list log directory: %w", err)
	}
	b := producerRebuild{l: l, end: end, trusted: end, filled: filled}
	for _, e := range entries {
		b.note(e.Name())
	}
	return b.run()
}

// A producerRebuild builds the producer state of a log as of an offset.
type producerRebuild struct {
	l *Log
	producerFiles
	end int64
	// trusted is the offset after which snapshots are void, because they lack batches that the log
	// has again, or may lack a marker.
	trusted int64
	// filled are the ranges that a repair has just fetched. They may still have no batch, if the
	// source has compacted their records.
	filled []integrity.Span
	// resolved says that a gap is repaired, in which transactions may have begun or ended. All that
	// was derived after it is derived again, also the transaction indexes.
	resolved bool
}

// run replays the log from the newest snapshot that is intact and trusted. It removes the snapshots
// that no longer apply. The log's integrity is left to [Log.setProducers].
func (b *producerRebuild) run() (*producerReplay, error) {
	l := b.l
	for _, r := range b.resets {
		l.noteProducerReset(r)
	}
	carried := b.remainingGaps()
	now, expiration := time.Now().UnixMilli(), l.Config().ProducerIDExpiration.Milliseconds()
	state, from, err := l.loadSnapshot(b.snapshots, b.trusted, now, expiration)
	if err != nil {
		return nil, err
	}
	state.resetEpoch = l.pendingReset(from)
	state.LoadedAt(from)
	gaps := slices.DeleteFunc(l.gapsIn(from, b.end, carried.Unresolved), b.isFilled)
	replay := func(from, to int64) error { return l.replayRange(state, from, to, b.resolved) }
	if err := state.replayAround(gaps, from, b.end, replay); err != nil {
		return nil, err
	}
	state.Expire(now, expiration)
	for _, span := range state.gaps.Skipped {
		l.probe(max(span.From, l.StartOffset())) // reports the corruption that only the replay has met
	}
	for _, r := range l.Integrity().Ranges {
		if r.Kind != integrity.Unreadable && r.Overlaps(max(from, l.LocalStart()), b.end) && !b.isFilled(r.Span) {
			state.gaps.Skip(r.Span)
		}
	}
	for _, span := range carried.Skipped {
		state.gaps.Skip(span)
	}
	state.gaps.AddUnresolved(carried.Unresolved...)
	state.gaps.Filled = b.resolved
	return state, nil
}

// remainingGaps returns the gaps of earlier replays that still exist. For those whose batches can
// be had again, it lowers b.trusted.
func (b *producerRebuild) remainingGaps() (left integrity.ProducerGaps) {
	l, known := b.l, b.l.Integrity().Producers
	known.ResolveDeleted(l.FirstSegmentBase())
	for _, u := range known.Unresolved {
		switch {
		case u.From > b.end || u.From == b.end && u.To > b.end: // truncated
		case b.isFilled(u.Span) || l.probe(u.From) < u.To:
			b.resolved, b.trusted = true, min(b.trusted, u.From)
		default:
			left.AddUnresolved(u)
		}
	}
	for _, span := range known.Skipped {
		if span.To <= l.StartOffset() || span.From >= b.end { // deleted or truncated
			continue
		}
		from := max(span.From, l.StartOffset())
		l.probe(from)
		isBack := slices.ContainsFunc(b.filled, func(f integrity.Span) bool { return f.Overlaps(span.From, span.To) })
		if from < l.LocalStart() || isBack || !l.Integrity().Lacks(span.From, span.To) {
			b.resolved, b.trusted = true, min(b.trusted, span.From)
		} else {
			left.Skip(span)
		}
	}
	return left
}

func (b *producerRebuild) isFilled(gap integrity.Span) bool {
	return gap.From < gap.To && slices.ContainsFunc(b.filled, func(f integrity.Span) bool { return f.Contains(gap) })
}

// gapsIn returns the gaps in offsets [from, end) that a replay would not notice and that may have
// held transaction markers, in order. A replay does notice corrupt batches in their segment.
func (l *Log) gapsIn(from, end int64, unresolved []integrity.UnresolvedTxns) (gaps []integrity.Span) {
	for _, r := range l.Integrity().Ranges {
		if r.From >= from && r.From < end && l.isAbsent(r.From) && l.mayHideMarker(r) {
			gaps = append(gaps, r.Span)
		}
	}
	for _, u := range unresolved {
		if u.From >= from {
			gaps = append(gaps, u.Span)
		}
	}
	slices.SortFunc(gaps, func(a, b integrity.Span) int { return cmp.Compare(a.From, b.From) })
	return gaps
}

// isAbsent reports whether the record at offset is in no segment, so that a read goes past it.
func (l *Log) isAbsent(offset int64) bool {
	s, err := l.Read(offset, 1, l.End(), false)
	defer s.Release()
	return err == nil && (s.pin == nil || s.FirstOffset > offset)
}

// mayHideMarker reports whether a range may have held a transaction marker. Only the bytes that
// were kept of it can rule that out.
func (l *Log) mayHideMarker(r integrity.Range) bool {
	return r.File == "" || segment.TornMayHideMarker(l.fs, filepath.Join(l.path, r.File))
}

// replayAround has replay take in the offsets [from, end) piece by piece, and interrupts the open
// transactions at each of the gaps.
func (s *producerReplay) replayAround(gaps []integrity.Span, from, end int64, replay func(from, to int64) error) error {
	for _, gap := range gaps {
		if err := replay(from, gap.From); err != nil {
			return err
		}
		s.interrupt(gap)
		from = max(from, gap.From)
	}
	return replay(from, end)
}

// replayRange takes the batches of offsets [from, end) into state. With correct set the transaction
// indexes of all their segments are corrected by that, else only active ones are completed.
func (l *Log) replayRange(state *producerReplay, from, end int64, correct bool) error {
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
func (s *producerReplay) replay(in *segment.Segment, from, end int64) error {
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
func (s *producerReplay) scan(in *segment.Segment, from, end int64) (aborted []AbortedTxn, err error) {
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
			gap := integrity.Span{From: b.Gap.From, To: b.Gap.To}
			if s.gaps.Skip(gap); b.MayHideMarker {
				s.interrupt(gap)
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
