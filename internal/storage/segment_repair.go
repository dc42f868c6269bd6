package storage

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
)

// A repair writes a new segment with the intact batches of an old one and those that a source
// supplies, and swaps it in as a compaction does. Package replica/repair decides when, and finds
// the sources.
//
// It is also the way in which corrupt batches without a copy leave their segment. Compaction and
// uploads refuse corruption, and need to know nothing of a loss: they see an ordinary gap.

var (
	// errNotYet says that a segment cannot be repaired before more of the log is committed and on
	// the disk.
	errNotYet = errors.New("the surrounding records are not committed yet")
	// errEarlierGap says that the transactions of a segment cannot be followed yet.
	errEarlierGap = errors.New("earlier records are missing too, and have to be repaired first")
	// errBeforeFirstSegment says that a range has no segment to be repaired in.
	errBeforeFirstSegment = errors.New("the records are before the first segment")

	// ErrCompactedApart says that another replica's records cannot fill a range, because compaction
	// has not removed the same from both logs. Only a new copy of the log repairs it.
	ErrCompactedApart = errors.New("compaction has removed different tombstones or transactions on the two replicas")
)

// A RepairSource returns whole batches of the offsets [from, to), in order, beginning with the
// first that there is. It returns none only if compaction has removed all. If no intact copy of the
// record at offset from exists, the error is a *NoCopyError.
type RepairSource func(from, to int64) ([]byte, error)

// A NoCopyError says that no replica and no object store has the records before offset Next.
type NoCopyError struct{ Next int64 }

func (e *NoCopyError) Error() string {
	return fmt.Sprintf("there is no intact copy of the records before offset %d", e.Next)
}

// FirstSegmentBase returns the base offset of the log's first segment.
func (l *Log) FirstSegmentBase() int64 { return (*l.segments.Load())[0].Base }

// RepairSegment replaces the segment in which a range begins by one that has all its records.
// source is asked for each part of the segment that is missing or corrupt. What has no copy becomes
// a missing range, whose file keeps the corrupt bytes, and the rest is repaired all the same. After
// another error of source the segment stays as it is, unless the error is about records that are
// lost and accepted. hw is the high watermark.
func (l *Log) RepairSegment(r integrity.Range, hw int64, source RepairSource) error {
	p := segmentRepair{l: l, source: source, cuts: l.segments.truncations.Load()}
	switch first := l.FirstSegmentBase(); {
	case r.From < first && r.To <= first && r.To > l.StartOffset():
		return errBeforeFirstSegment
	case r.From < first: // it was deleted with its segment
		return l.integrity.LeaveToStore(r.Span)
	}
	if err := p.prepare(r.From, hw); err != nil {
		return err
	}
	if !l.swapping.TryLock() {
		return errChanged
	}
	defer l.swapping.Unlock()
	if r.Status == integrity.Lost { // no reader waits for this repair, so it leaves the reserve alone
		if err := l.space.claimForCopy(l, p.old.Size()); err != nil {
			return err
		}
	}
	if err := l.swapSegments([]*segment.Segment{p.old}, p.cuts, p.write); err != nil {
		for _, r := range p.removed { // their batches are still in the segment
			l.integrity.report(p.old, r)
		}
		return err
	}
	l.integrity.repairs.Add(1)
	return p.finish()
}

// A segmentRepair is one call of [Log.RepairSegment].
type segmentRepair struct {
	l      *Log
	source RepairSource
	cuts   int64 // see [Log.swapSegments]
	old    *segment.Segment
	next   int64 // the first offset after old
	// lacksMarkers says that transaction markers may be missing from old, and so from its index.
	lacksMarkers bool
	holes        []integrity.Span // of which there is no copy, in order
	// deleted are the offsets that old lacks below the log start offset, in order. Nobody supplies
	// them, and they may have held the markers of transactions that a replay still meets.
	deleted []integrity.Span
	// removed are the corrupt ranges that holes have replaced in the log's integrity.
	removed []integrity.Range
	// readFailed says that the disk has returned an error for a part of old during this repair.
	readFailed bool
}

// prepare finds the segment that holds offset, and seals it. The segment has to lie below the high
// watermark. It may have open transactions: their markers may wait for this repair, as those of a
// group coordinator that cannot load its partition.
func (p *segmentRepair) prepare(offset, hw int64) error {
	l := p.l
	segments := *l.segments.Load()
	if i := segmentAt(segments, offset); i >= 0 && segments[i].Active() != nil {
		if err := l.sealIf(func(a *segment.Active) bool { return a == segments[i].Active() }); err != nil {
			return err
		}
		segments = *l.segments.Load()
	}
	i := segmentAt(segments, offset)
	if i < 0 { // retention may have deleted segments meanwhile
		return errChanged
	}
	p.old, p.next = segments[i], l.segments.nextOffset(segments, i)
	if p.old.Active() != nil || p.next > min(hw, l.RecoveryPoint()) {
		return errNotYet
	}
	gaps, known := l.gapsIn(0, p.next), l.Integrity()
	p.lacksMarkers = len(gaps) > 0 && gaps[len(gaps)-1].From >= p.old.Base
	comesFirst := func(gap integrity.Range) bool {
		r, ok := known.Find(gap.Span)
		return ok && gap.From < p.old.Base && !known.IsGivenUp(r)
	}
	if p.lacksMarkers && slices.ContainsFunc(gaps, comesFirst) {
		return errEarlierGap
	}
	return nil
}

// write fills the new segment.
func (p *segmentRepair) write(a *segment.Active) error {
	err := p.copyBatches(a)
	if err == nil && (p.lacksMarkers || len(p.deleted) > 0) {
		err = p.indexTxns(a)
	}
	if err == nil && len(p.holes) > 0 { // the new segment would not show them
		err = p.l.integrity.save(integrity.RangesPart)
	}
	if err == nil { // compaction has not seen the keys of what comes back; the exchange notes that first
		p.l.compaction.redoFrom(p.old.Base)
	}
	return err
}

// copyBatches appends the intact batches of the old segment to a, and fetches those between them.
func (p *segmentRepair) copyBatches(a *segment.Active) error {
	pin, err := p.old.Pin()
	if err != nil {
		return errors.Join(errChanged, err)
	}
	defer pin.Release()
	for _, t := range p.old.Aborted() {
		a.AddAborted(t)
	}
	due, duePos := p.old.Base, int64(0) // after the last intact batch
	fill := func(to, pos int64) error {
		if pos == duePos && !p.l.Integrity().Lacks(due, to) {
			return nil // there is no gap, or compaction has left it
		}
		gap := integrity.Span{From: due, To: to}
		holes, err := p.fetch(a, gap)
		if err != nil {
			return err
		}
		if end := min(to, p.l.StartOffset()); due < end {
			p.deleted = append(p.deleted, integrity.Span{From: due, To: end})
		}
		if pos == duePos { // compaction may have widened the gap around the missing records
			holes = p.l.Integrity().LackedIn(holes)
		}
		for _, hole := range holes {
			p.addHole(hole)
		}
		if pos == duePos || !slices.Contains(holes, gap) {
			return nil
		}
		return p.l.dir.classifyRewrite(p.old.KeepCorrupt(pin.File(), duePos, pos, segment.Damage{From: due, To: to}))
	}
	err = p.old.Dump(segment.Overlook(watchedFile{pin.File(), &p.readFailed}), func(b segment.DumpedBatch) error {
		if b.Err != nil {
			return nil
		}
		if err := fill(b.Header.BaseOffset, b.Pos); err != nil {
			return err
		}
		due, duePos = b.Header.NextOffset(), b.Pos+b.Size
		_, err := a.Append(b.Bytes, b.Header)
		return p.l.dir.classifyRewrite(err)
	})
	if err != nil {
		return err
	}
	return fill(p.next, p.old.Size())
}

// A watchedFile sets *failed when the disk cannot read a part of it.
type watchedFile struct {
	vfs.File
	failed *bool
}

func (f watchedFile) ReadAt(b []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(b, off)
	*f.failed = *f.failed || segment.Unreadable(err)
	return n, err
}

// fetch appends to a what the source has of a gap. It returns the other offsets, in order.
func (p *segmentRepair) fetch(a *segment.Active, gap integrity.Span) (holes []integrity.Span, err error) {
	for due := gap.From; max(due, p.l.StartOffset()) < gap.To; {
		from := max(due, p.l.StartOffset())
		b, err := p.source(from, gap.To)
		if err != nil {
			if due = p.holeEnd(from, gap.To, err); due <= from {
				return nil, err
			}
			if last := len(holes) - 1; last >= 0 && holes[last].To == from {
				from, holes = holes[last].From, holes[:last]
			}
			holes = append(holes, integrity.Span{From: from, To: due})
			continue
		}
		headers, _, err := checkBatches(b, due, nil, nil)
		if err != nil || len(headers) == 0 {
			return holes, err
		}
		if due = headers[len(headers)-1].NextOffset(); due > gap.To {
			return nil, &UnexpectedOffsetError{Got: due, Want: gap.To}
		}
		if _, err := a.Append(b, headers...); err != nil {
			return nil, p.l.dir.classifyRewrite(err)
		}
		if err := p.saveEpochs(headers, gap.To); err != nil {
			return nil, err
		}
	}
	return holes, nil
}

// holeEnd returns the offset up to which the new segment goes without records, after the source has
// returned err for the offsets [from, to). It returns from if the repair has to wait for them.
func (p *segmentRepair) holeEnd(from, to int64, err error) int64 {
	none, isAbsent := errors.AsType[*NoCopyError](err)
	switch {
	case p.isUnreadable():
		return from
	case isAbsent:
		return min(none.Next, to)
	case p.l.Integrity().IsWrittenOff(from, to): // the replica that could not be asked may never return
		return to
	}
	return from
}

// saveEpochs durably adds the leader epochs that begin among the fetched batches of a gap. Recovery
// has not seen them if the crash came before their checkpoint.
func (p *segmentRepair) saveEpochs(fetched []record.Header, gapEnd int64) error {
	l := p.l
	if err := l.lockBoth(); err != nil {
		return err
	}
	defer l.unlockBoth()
	if l.segments.truncations.Load() != p.cuts {
		return errChanged
	}
	starts := make([]EpochStart, len(fetched))
	for i, h := range fetched {
		starts[i] = EpochStart{Epoch: h.LeaderEpoch, Offset: max(h.BaseOffset, l.StartOffset())}
	}
	return l.dir.classifyRewrite(l.epochs.insert(starts, l.Integrity().GapEnd(gapEnd)))
}

// isUnreadable reports whether the disk has failed to read the old segment. Its records are then
// not given up, since the next read may succeed.
func (p *segmentRepair) isUnreadable() bool {
	return p.readFailed || slices.ContainsFunc(p.l.Integrity().Ranges, func(r integrity.Range) bool {
		return r.Kind == integrity.Unreadable && r.From == p.old.Base
	})
}

// addHole reports records that the new segment will lack too.
func (p *segmentRepair) addHole(hole integrity.Span) {
	p.holes = append(p.holes, hole)
	switch r, known := p.l.Integrity().Find(hole); {
	case known && r.Kind == integrity.Missing: // its file may have the bytes of an earlier repair
		return
	case known:
		p.removed = append(p.removed, r)
	}
	p.l.integrity.report(p.old, integrity.Range{
		Span: hole, FoundBy: integrity.Verification, Reason: "no intact copy was found", File: integrity.RangeName(p.old.Base, hole),
	})
	p.l.integrity.update(func(s *integrity.State) { s.JoinAcceptances(hole) })
}

// indexTxns completes the transaction index of the new segment: the entries may have been lost with
// the records. It interrupts the transactions that are open at deleted offsets, at a hole, or at a
// gap after the segment.
func (p *segmentRepair) indexTxns(a *segment.Active) error {
	l := p.l
	state, err := l.producers.replayAt(a.Base)
	if err != nil {
		return err
	}
	var gaps []integrity.Range
	for _, span := range p.deleted {
		gaps = append(gaps, integrity.Range{Span: span})
	}
	for _, hole := range p.holes {
		if r, ok := l.Integrity().Find(hole); !ok || l.integrity.mayHideMarker(r) {
			gaps = append(gaps, integrity.Range{Span: hole})
		}
	}
	gaps = append(gaps, l.gapsIn(p.next, p.next+1)...)
	slices.SortFunc(gaps, func(a, b integrity.Range) int { return cmp.Compare(a.From, b.From) }) // the log start may have moved
	if err := state.replayAround([]*segment.Segment{a.Segment}, gaps, a.Base, p.next); err != nil || len(gaps) == 0 {
		return err
	}
	if err := l.lockBoth(); err != nil {
		return err
	}
	defer l.unlockBoth()
	if !slices.Contains(*l.segments.Load(), p.old) { // the replay may have begun with a later segment's state
		return errChanged
	}
	l.integrity.update(state.addUnresolvedTo)
	l.integrity.logUnresolved()
	return l.integrity.save(integrity.ProducersPart)
}

// finish ends the ranges of the old segment, and rebuilds the producer state if it lacks batches
// that are back. After an error that replay is still due.
func (p *segmentRepair) finish() error {
	l := p.l
	if err := l.lockBoth(); err != nil {
		return err
	}
	defer l.unlockBoth()
	l.producers.forgetPositions(p.old.Base) // the state outlives a move to another disk
	isReplaced := func(r integrity.Range) bool {
		return r.From >= p.old.Base && r.From < p.next && !slices.Contains(p.holes, r.Span)
	}
	isFilled := func(r integrity.Range) bool { return isReplaced(r) && len(r.Without(p.holes)) > 0 }
	if len(p.holes) > 0 && !slices.ContainsFunc(l.Integrity().Ranges, isFilled) {
		l.logger.Info("removed corrupt records from their segment, as no intact copy exists", "from", p.old.Base, "to", p.next)
	} else {
		l.logger.Info("repaired corrupt records from an intact copy", "from", p.old.Base, "to", p.next, "rangesWithoutCopy", len(p.holes))
	}
	l.integrity.update(func(s *integrity.State) { s.MarkRepaired(isReplaced) })
	return l.replayDue()
}
