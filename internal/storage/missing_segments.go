package storage

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
)

// Recovery puts an empty segment in the place of each one that the disk has lost, and reports its
// offsets as missing. So the log keeps its start, and is repaired like one with corrupt batches.
//
// The segment list shows that a whole segment is gone. A gap between two segments may also be the
// work of compaction, or of a disk that has lost the end of the first. That segment's own indexes
// tell the two apart: see [segment.Extent].

// missingRange describes offsets [from, to) that are missing from the segment with a base offset.
func missingRange(base, from, to int64) integrity.Range {
	span := integrity.Span{From: from, To: to}
	return integrity.Range{Span: span, FoundBy: integrity.Recovery, Reason: "segment is missing or truncated", File: integrity.RangeName(base, span)}
}

// loadSegmentList reads the log's segment list, and writes it again if its copies differ.
func (r *recovery) loadSegmentList() error {
	l := r.l
	if !l.listsSegments {
		return nil
	}
	list, err := readSegmentLists(l.fs, l.path)
	if err != nil {
		return err
	}
	r.start, l.list.bases = max(r.start, list.start), list.bases
	if len(list.corrupt) == len(segmentListFiles) {
		l.logger.Warn("both copies of the segment list are corrupt, so this start may not notice a lost segment (check the disk)",
			"error", errors.Join(list.corrupt...).Error())
	} else if len(list.corrupt) > 0 {
		l.logger.Warn("a copy of the segment list is corrupt, using the other (check the disk)", "error", list.corrupt[0].Error())
	}
	if list.uneven {
		// On a full disk this removes the list. l.list.bases still serves this start.
		_, err = writeSegmentList(l.fs, l.path, list.start, list.bases)
	}
	return err
}

// findLostSegments compares the segment list with r.found, and adds an empty segment for each that
// is absent. What is missing behind the last segment that was found is a lost tail, which the
// recovery point shows.
//
// A listed segment says nothing about the recovery point. A flush that has no space for the leader
// epochs still seals segments, so their checkpoint may lack the epochs of those before it.
func (r *recovery) findLostSegments() error {
	if len(r.found) == 0 {
		return nil
	}
	// Remote storage may have the first segments, and an empty one would hide its copy.
	first, remote := r.found[0].Base, r.l.remote.MayHaveCopies()
	next := r.found[len(r.found)-1].Base
	for _, base := range slices.Backward(r.l.list.bases) {
		i, found := slices.BinarySearchFunc(r.found, base, func(f foundSegment, base int64) int { return cmp.Compare(f.Base, base) })
		if base >= next || found && r.found[i].size > 0 {
			continue
		}
		if found {
			next = min(next, r.found[i+1].Base)
		} else {
			next = min(next, r.found[i].Base)
		}
		if next <= r.start {
			break
		}
		f := foundSegment{Files: r.l.segments.files(base)}
		// The list's start deletes no record within a segment, see verifyStart.
		r.noteLost(base, max(base, r.checkpointed), next)
		if next = base; found || remote && base < first {
			continue
		}
		file, err := r.l.fs.OpenReadWrite(f.Path(segment.LogSuffix))
		if err == nil {
			err = file.Close()
		}
		if err != nil {
			return fmt.Errorf("create a segment in place of a lost one: %w", err)
		}
		r.found = slices.Insert(r.found, i, f)
	}
	return nil
}

// noteLost takes in that the offsets [from, to), which belong into the segment with a base offset,
// are gone with their transaction index.
func (r *recovery) noteLost(base, from, to int64) {
	lost := missingRange(base, from, to)
	r.lost, r.ranges = append(r.lost, lost.Span), append(r.ranges, lost)
}

// interruptAtLostSegments makes the transactions unresolved that were open where a lost segment
// began. The later producer snapshots know that they ended, but not how.
func (r *recovery) interruptAtLostSegments() error {
	for _, d := range r.lost {
		if d.From <= r.l.LocalStart() || r.l.Integrity().Lacks(d.From-1, d.From) { // no records are before it
			continue
		}
		state, err := r.l.producers.replayAt(d.From)
		if err != nil {
			return err
		}
		state.interrupt(integrity.Range{Span: d})
		r.l.integrity.update(state.addUnresolvedTo)
	}
	return nil
}

// saveLostSegments saves the log's integrity for later starts, and then takes the segments off the
// list that are not sealed ones with records any more.
func (r *recovery) saveLostSegments() error {
	l := r.l
	required := integrity.NoPart
	if len(r.lost) > 0 {
		required = integrity.RangesPart
	}
	if err := l.integrity.save(required); err != nil {
		return err
	}
	return l.list.set(l.VerifiedStart(), slices.DeleteFunc(slices.Clone(l.list.bases), func(base int64) bool {
		i := segmentAt(r.segments, base)
		return i < 0 || i == len(r.segments)-1 || r.segments[i].Base != base || r.segments[i].Size() == 0
	}))
}

// openSegment opens the segment with index i in r.found, and returns the first offset after it.
func (r *recovery) openSegment(i int, sealed bool) (end int64, err error) {
	f := r.found[i]
	if i == len(r.found)-1 {
		return r.openActive(i)
	}
	next := r.found[i+1].Base
	var indexed segment.Extent
	if !sealed {
		if indexed, err = f.IndexedExtent(); err == nil {
			end, err = r.openActive(i)
		}
		if err == nil && r.segments[len(r.segments)-1].Size() < f.size {
			indexed.End = next // compaction leaves no torn batch, whatever the sparse indexes say
		}
	} else if end, err = r.openSealed(f, next); err == nil && end < next {
		indexed, err = f.IndexedExtent()
	}
	if err != nil || end >= min(next, indexed.End, r.point) {
		return end, err
	}
	return end, r.noteShortened(missingRange(f.Base, end, next))
}

// hiddenEnd returns where a sealed segment ends whose last batches cannot be read; p is nil if it
// is empty. Unless it was shortened that is next, the base of the one after it.
func hiddenEnd(f foundSegment, p *segment.Pin, next int64) (end int64, err error) {
	indexed, err := f.IndexedExtent()
	if err != nil || indexed.End == f.Base || indexed.Pos < f.size {
		return next, err // damage hides the end from a reader, too
	}
	end = f.Base
	if p != nil {
		w := p.Walk(0, f.size)
		defer w.Close()
		for h, _, err := w.Next(); err == nil; h, _, err = w.Next() {
			end = max(end, h.NextOffset()) // no CRC has confirmed the header
		}
	}
	if end == indexed.End || end > next { // it is the index that is corrupt
		return next, nil
	}
	return end, nil
}

// noteShortened saves that the end of a segment is missing. The indexes that show it are about to
// be rebuilt.
func (r *recovery) noteShortened(missing integrity.Range) error {
	if r.knownMissing(missing.From, missing.To) {
		return nil
	}
	r.ranges = append(r.ranges, missing)
	r.l.integrity.update(func(s *integrity.State) { s.Report(missing) })
	return r.l.integrity.Save()
}

// knownMissing reports whether the offsets [from, to) are noted as missing, as far as they are not
// below the log start.
func (r *recovery) knownMissing(from, to int64) bool {
	return slices.ContainsFunc(r.ranges, func(d integrity.Range) bool { return d.From >= from && d.From <= max(from, r.start) && d.To == to })
}
