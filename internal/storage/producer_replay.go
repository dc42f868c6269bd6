package storage

import (
	"cmp"
	"fmt"
	"io"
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
	integrity.Replay
	// resetEpoch is the leader epoch at which the replay forgets the producers; 0 for none. See
	// [ProducerReset].
	resetEpoch int32
	next       int64 // the offset after the last batch that was taken in
}

// newReplay begins a replay at an offset without a snapshot. Only at offset 0 does it miss no
// producer.
func newReplay(from int64) *producerReplay {
	s := &producerReplay{State: producerstate.New()}
	if from == 0 {
		s.TrackFrom(0)
	}
	return s
}

// replayFrom begins a replay with a snapshot, see [producerstate.Decode].
func replayFrom(snapshot []byte, now, expiration int64) (*producerReplay, error) {
	s, err := producerstate.Decode(snapshot, now, expiration)
	return &producerReplay{State: s}, err
}

// interrupt ends the open transactions at a gap, as unresolved ones.
func (s *producerReplay) interrupt(gap integrity.Range) {
	if first, ok := s.EndOpenTxns(); ok {
		gap.Interrupts, gap.OpenFrom = true, first
		s.Holes = append(s.Holes, gap)
	}
}

// addUnresolvedTo adds the transactions that the replay has interrupted to a log's integrity. It is
// for a replay that does not replace the log's producer state.
func (s *producerReplay) addUnresolvedTo(known *integrity.State) {
	for _, r := range s.Holes {
		if r.Interrupts {
			known.Interrupt(r.Unresolved())
		}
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

// ReplayProducers rebuilds the producer state, if that is due for a range whose batches are back.
// Errors are those of the disk; the replay is then still due.
func (l *Log) ReplayProducers() error {
	if err := l.lockBoth(); err != nil {
		return err
	}
	defer l.unlockBoth()
	return l.replayDue()
}

// replayDue is ReplayProducers for a caller that holds both locks.
func (l *Log) replayDue() error {
	if !slices.ContainsFunc(l.Integrity().All(), func(r integrity.Range) bool { return r.Status == integrity.ReplayDue }) {
		return l.integrity.Save()
	}
	if err := l.reloadProducers(); err != nil {
		return err
	}
	l.producers.queueSnapshot(l.End().Offset) // in place of those that were removed
	return nil
}

// reloadProducers replaces the producer state by one that is rebuilt up to the log's end. Both
// locks are held.
func (l *Log) reloadProducers() error {
	state, err := l.rebuildProducers(nil, l.End().Offset, l.End().Offset)
	if err != nil {
		return l.health.judge(err)
	}
	l.producers.install(state)
	l.integrity.logUnresolved()
	return l.integrity.Save()
}

// rebuildProducers builds the producer state as of offset end, from a snapshot up to offset
// trusted. files is nil unless the caller has listed them. Both locks are held.
func (l *Log) rebuildProducers(files *producerFiles, end, trusted int64) (*producerReplay, error) {
	l.reportHoles(l.Integrity().Ended)
	plan := l.Integrity().PlanReplay(l.StartOffset(), l.FirstSegmentBase(), end)
	plan.Trusted = min(plan.Trusted, trusted)
	state, err := l.producers.rebuild(files, plan, l.gapsIn(0, end), l.Config().ProducerIDExpiration.Milliseconds())
	if err == nil {
		l.reportHoles(state.Holes)
	}
	return state, err
}

// reportHoles reads the holes that no range covers, and reports those that are real. A replay may
// be the first to meet corrupt batches, and a crash may have left the markers of a range's effects
// without its own.
func (l *Log) reportHoles(holes []integrity.Range) {
	for _, hole := range holes {
		from := max(hole.From, l.LocalStart())
		if from >= min(hole.To, l.End().Offset) || l.Integrity().Covers(hole.Span) {
			continue
		}
		// Only a hole that may hide a marker is taken for missing. Compaction may have emptied
		// another.
		isReal := l.probe(from) >= hole.To && hole.Interrupts || hole.FoundBy == integrity.ProducerReplay
		if isReal && !l.Integrity().Covers(hole.Span) { // else the read has reported it
			l.integrity.report(nil, integrity.Range{Span: hole.Span, Kind: hole.Kind, FoundBy: integrity.ProducerReplay, Reason: "the replay of the producer state cannot read them"})
		}
	}
}

// gapsIn returns the ranges in offsets [from, end) that a replay would not notice and that may have
// held transaction markers, in order. A replay does notice corrupt batches in their segment.
func (l *Log) gapsIn(from, end int64) (gaps []integrity.Range) {
	isAbsent := func(offset int64) bool { // the record is in no segment, so that a read passes over it
		s, err := l.Read(offset, 1, l.End(), false)
		defer s.Release()
		return err == nil && (s.pin == nil || s.FirstOffset > offset)
	}
	for _, r := range l.Integrity().Ranges {
		first := max(r.From, l.StartOffset()) // a read below the log start fails
		if r.From >= from && r.From < end && first < r.To && r.Status != integrity.ReplayDue && isAbsent(first) && l.integrity.mayHideMarker(r) {
			gaps = append(gaps, integrity.Range{Span: r.Span})
		}
	}
	return gaps
}

// rebuild carries out a replay from the newest snapshot that is intact and trusted, and removes the
// snapshots that no longer apply. gaps are those of [Log.gapsIn], and expiration is in ms. The
// state in use stays until [Producers.install]. Both locks are held.
func (p *Producers) rebuild(files *producerFiles, plan integrity.Replay, gaps []integrity.Range, expiration int64) (*producerReplay, error) {
	if files == nil {
		entries, err := p.dir.fs.ReadDir(p.dir.path)
		if err != nil {
			return nil, fmt.Errorf("list log directory: %w", err)
		}
		files = new(producerFiles)
		for _, e := range entries {
			files.note(e.Name())
		}
	}
	for _, r := range files.resets {
		p.noteReset(r)
	}
	now := time.Now().UnixMilli()
	state, from, err := p.loadSnapshot(files.snapshots, plan, now, expiration)
	if err != nil {
		return nil, err
	}
	state.resetEpoch, state.From = p.pendingReset(from), max(from, plan.From)
	state.LoadedAt(from)
	for _, r := range plan.Holes {
		if r.Interrupts {
			gaps = append(gaps, r)
		}
	}
	gaps = slices.DeleteFunc(gaps, func(r integrity.Range) bool { return r.From < from })
	slices.SortFunc(gaps, func(a, b integrity.Range) int { return cmp.Compare(a.From, b.From) })
	if err := state.replayAround(p.extent.list(), gaps, from, plan.To); err != nil {
		return nil, err
	}
	state.Expire(now, expiration)
	return state, nil
}

// replayAround takes in the offsets [from, end) of segments piece by piece, and interrupts the open
// transactions at each of the gaps.
func (s *producerReplay) replayAround(segments []*segment.Segment, gaps []integrity.Range, from, end int64) error {
	for _, gap := range gaps {
		if err := s.replayRange(segments, from, gap.From); err != nil {
			return err
		}
		s.interrupt(gap)
		from = max(from, gap.From)
	}
	return s.replayRange(segments, from, end)
}

// replayRange takes in the batches of offsets [from, end). With Filled set the transaction indexes
// of all their segments are corrected by that, else only active ones are completed.
func (s *producerReplay) replayRange(segments []*segment.Segment, from, end int64) error {
	s.next = from
	for i := max(0, segmentAt(segments, from)); i < len(segments) && max(from, segments[i].Base) < end; i++ {
		in, to := segments[i], end
		if i+1 < len(segments) { // corrupt bytes after a segment's last offset hide no batch
			to = min(end, segments[i+1].Base)
		}
		aborted, err := s.scan(in, from, to)
		if err != nil {
			return err
		}
		if s.Filled {
			if err := in.CorrectAborted(aborted); err != nil {
				return err
			}
		} else if a := in.Active(); a != nil { // a crash may have taken them from its index
			for _, t := range aborted {
				a.AddAborted(t)
			}
		}
	}
	s.skipTo(end)
	return nil
}

// skipTo notes that the replay continues at an offset. If it has passed over batches, which may be
// compacted, deleted or corrupt, it does not know their producers.
func (s *producerReplay) skipTo(offset int64) {
	if offset > s.next {
		s.UntrackAll()
	}
}

// scan takes in a segment's batches of offsets [from, end), also those after corruption, and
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
			gap := integrity.Range{Span: integrity.Span{From: b.Gap.From, To: b.Gap.To}, Kind: integrity.Corrupt, FoundBy: integrity.ProducerReplay, Unreplayed: true}
			s.Holes = append(s.Holes, gap)
			if b.MayHideMarker {
				s.interrupt(gap)
			}
		case h.LastOffset() >= from:
			if s.resetEpoch > 0 && h.LeaderEpoch >= s.resetEpoch {
				s.Reset()
				s.resetEpoch = 0
			}
			s.skipTo(h.BaseOffset)
			if from, s.next = h.NextOffset(), h.NextOffset(); !h.HasProducer() {
				continue
			}
			if t, ok := s.Note(h, b.Marker, Position{Offset: h.BaseOffset, SegmentBase: in.Base, Pos: int32(b.Pos)}, now); ok {
				aborted = append(aborted, t)
			}
		}
	}
}
