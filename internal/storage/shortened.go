package storage

import (
	"errors"
	"fmt"
	"slices"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// A gap between two segments may be the work of compaction, or of a disk that has lost the end of
// the first. That segment's own indexes tell the two apart: see [segment.Extent].

// openSegment opens the segment with index i in r.found, and returns the first offset after it.
func (r *recovery) openSegment(i int, sealed bool) (end int64, err error) {
	f := r.found[i]
	if i == len(r.found)-1 { // the recovery point tells whether this one was shortened
		return r.openActive(f, r.recorded, r.knownMissing)
	}
	next := r.found[i+1].Base
	var indexed segment.Extent
	if !sealed {
		if indexed, err = f.IndexedExtent(); err == nil {
			end, err = r.openActive(f, next, nil)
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
	return end, r.noteShortened(f, Damage{From: end, To: next, Reason: lostSegmentReason})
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
			end = h.NextOffset()
		}
	}
	if end == indexed.End || end > next { // it is the index that is corrupt
		return next, nil
	}
	return end, nil
}

// noteShortened records d as missing. The indexes that show it are about to be rebuilt.
func (r *recovery) noteShortened(f foundSegment, d Damage) error {
	if r.knownMissing(d.From, d.To) {
		return nil
	}
	d.Kept = missingPath(f.Files, d)
	r.damage = append(r.damage, d)
	if err := r.saveMissing(d.Kept); !vfs.Full(err) {
		return err
	}
	return nil
}

// missingPath returns the path of the empty file that tells later starts of the records that are
// missing from segment f, until they are repaired. See [segment.KeptDamage].
func missingPath(f segment.Files, d Damage) string {
	return fmt.Sprintf("%s.%d-%d%s", f.Path(segment.LogSuffix), d.From, d.To, segment.TornSuffix)
}

// saveMissing durably creates the file at a missingPath.
func (r *recovery) saveMissing(path string) error {
	file, err := r.l.fs.OpenReadWrite(path)
	if err == nil {
		err = errors.Join(file.Close(), r.l.fs.SyncDir(r.l.path))
	}
	if err != nil {
		return fmt.Errorf("record that records are missing: %w", err)
	}
	return nil
}

// knownMissing reports whether the offsets [from, to) are noted as missing, as far as they are not
// below the log start.
func (r *recovery) knownMissing(from, to int64) bool {
	return slices.ContainsFunc(r.damage, func(d Damage) bool { return d.From >= from && d.From <= max(from, r.start) && d.To == to })
}
