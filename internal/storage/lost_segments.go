package storage

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"ottla/internal/storage/segment"
)

// Recovery puts an empty segment in the place of each one that the disk has lost, and notes its
// offsets as Damage. So the log keeps its start, and is repaired like one with corrupt batches.

// lostSegmentReason is the Reason of that Damage.
const lostSegmentReason = "segment is missing or truncated"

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
	r.start, l.listed = max(r.start, list.start), list.bases
	if len(list.corrupt) == len(segmentListFiles) {
		l.logger.Warn("both copies of the segment list are corrupt, so this start may not notice a lost segment (check the disk)",
			"error", errors.Join(list.corrupt...).Error())
	} else if len(list.corrupt) > 0 {
		l.logger.Warn("a copy of the segment list is corrupt, using the other (check the disk)", "error", list.corrupt[0].Error())
	}
	if list.uneven {
		// On a full disk this removes the list. l.listed still serves this start.
		_, err = writeSegmentList(l.fs, l.path, list.start, list.bases)
	}
	return err
}

// findLostSegments compares the segment list with r.found, and adds an empty segment for each that
// is absent. What is missing behind the last segment that was found is a lost tail, which the
// recovery point shows.
func (r *recovery) findLostSegments() error {
	if len(r.found) == 0 {
		return nil
	}
	// Remote storage may have the first segments, and an empty one would hide its copy.
	first, remote := r.found[0].Base, r.l.MayHaveCopies()
	next := r.found[len(r.found)-1].Base
	for _, base := range slices.Backward(r.l.listed) {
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
		f := foundSegment{Files: r.l.segmentFiles(base)}
		// The list's start deletes no record within a segment, see verifyStart.
		r.noteLost(f.Files, Damage{From: max(base, r.checkpointed), To: next, Reason: lostSegmentReason})
		r.point = max(r.point, next) // it was sealed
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

// noteLost takes in that the records of d, which belong into segment f, are gone with their
// transaction index.
func (r *recovery) noteLost(f segment.Files, d Damage) {
	d.Kept = missingPath(f, d)
	r.lost, r.damage = append(r.lost, d), append(r.damage, d)
}

// interruptAtLostSegments makes the transactions unresolved that were open where a lost segment
// began. The later producer snapshots know that they ended, but not how.
func (r *recovery) interruptAtLostSegments() error {
	for _, d := range r.lost {
		if d.From <= r.l.LocalStart() || r.l.lacks(d.From-1, d.From) { // no records are before it
			continue
		}
		state, err := r.l.producersAt(d.From)
		if err != nil {
			return err
		}
		state.interrupt(d.From, d.To)
		r.unresolved = append(r.unresolved, state.unresolved...)
	}
	return nil
}

// producersAt returns the producer state as of offset, which is where a segment begins or ends.
func (l *Log) producersAt(offset int64) (*producers, error) {
	segments := *l.segments.Load()
	snapshot, err := l.producersBehind(segments, segmentAt(segments, offset-1))
	if err != nil {
		return nil, err
	}
	return decodeProducers(snapshot, 0, math.MaxInt64)
}

// saveLostSegments notes the lost segments for later starts, and then takes the segments off the
// list that are not sealed ones with records any more.
func (r *recovery) saveLostSegments() error {
	l := r.l
	for _, d := range r.lost {
		if err := r.saveMissing(d.Kept); err != nil {
			return err
		}
	}
	return l.setListed(slices.DeleteFunc(slices.Clone(l.listed), func(base int64) bool {
		i := segmentAt(r.segments, base)
		return i < 0 || i == len(r.segments)-1 || r.segments[i].Base != base || r.segments[i].Size() == 0
	}))
}
