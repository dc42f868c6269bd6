package segment

import (
	"fmt"
	"slices"

	"ottla/internal/record"
)

// Leader epochs never fall in a log, and followers cannot match a log in which they do. A batch's
// epoch is restored only if its value is known:
//
//   - The verified checkpoint contradicts this batch, and neither the one before nor the one after.
//     That of another broker may be wrong about a whole range, so it decides no more than that.
//   - Or both neighbours have the same epoch.
//
// Wherever else epochs fall, the batches that may be at fault count as corrupt, as with a wrong
// CRC. A repair fetches them from another replica.

// An EpochSource knows the leader epochs of a log from another source than its batches.
type EpochSource interface {
	// VerifiedEpoch returns the leader epoch of the batch at offset, -1 if nothing is known. Unless
	// exact is set, a later epoch may have begun by then.
	VerifiedEpoch(offset int64) (epoch int32, exact bool)
}

// FirstHeader returns the header at the start of a .log file of size bytes; nil if there is none,
// or if it is corrupt. Errors are those of the disk.
func (f Files) FirstHeader(size int64) (*record.Header, error) {
	file, err := f.FS.Open(f.Path(LogSuffix))
	if err != nil {
		return nil, err
	}
	w := Walk(file, 0, size)
	defer w.Close()
	if h, _, err := w.Next(); err == nil { // the segment's own recovery meets an error too
		return &h, file.Close()
	}
	return nil, file.Close()
}

// checkEpoch returns the leader epoch with which the batch at pos and offset base was written, as
// far as is known. If epochs fall there and none can be restored, it returns the batches at fault.
func (r *scanner) checkEpoch(h *record.Header, pos, base int64) (epoch int32, falling *corruption, err error) {
	known, exact := r.verifiedEpoch(base)
	epoch = h.LeaderEpoch
	if epoch != known && epoch != -1 && (epoch != r.lastEpoch || exact && !r.lastDisputed) {
		if epoch, falling, err = r.classifyEpoch(h, pos, base); falling != nil || err != nil {
			return h.LeaderEpoch, falling, err
		}
	}
	r.lastEpoch, r.lastDisputed = epoch, known >= 0 && epoch != known
	return epoch, nil, nil
}

// classifyEpoch is checkEpoch for a batch that neither the checkpoint nor its predecessor confirms.
func (r *scanner) classifyEpoch(h *record.Header, pos, base int64) (epoch int32, falling *corruption, err error) {
	known, exact := r.verifiedEpoch(base)
	epoch, end := h.LeaderEpoch, pos+int64(h.Size())
	header := func(pos int64) (record.Header, bool, error) {
		if pos == r.end && r.after != nil && !exact { // else the checkpoint suffices
			return *r.after, true, nil
		}
		return r.header(pos)
	}
	next, hasNext, err := header(end)
	if err != nil {
		return epoch, nil, err
	}
	third, hasThird := record.Header{}, false
	if hasNext {
		third, hasThird, err = header(end + int64(next.Size()))
	}
	fall := func(withNext bool) *corruption {
		c := &corruption{pos, end, Damage{To: base + int64(h.LastOffsetDelta) + 1,
			Reason: fmt.Sprintf("leader epochs fall at the batch with offset %d and leader epoch %d", base, epoch)}}
		if withNext && end == r.end {
			c.LeaderEpoch = epoch
		} else if withNext && end+int64(next.Size()) <= r.end {
			c.to, c.To = end+int64(next.Size()), next.NextOffset()
		}
		return c
	}
	nextKnown, nextExact := r.verifiedEpoch(next.BaseOffset)
	trusted, least := known >= 0 && !r.lastDisputed, r.lastEpoch
	if trusted {
		before, _ := r.verifiedEpoch(base - 1)
		least = max(least, before)
	}
	switch {
	case err != nil:
	case trusted && hasNext && next.LeaderEpoch == nextKnown, trusted && exact && (!hasNext || !nextExact && next.LeaderEpoch != epoch):
		return known, nil, nil
	case trusted && exact: // the checkpoint contradicts both batches; unless epochs fall, it is the one that is wrong
		after, _ := r.verifiedEpoch(third.BaseOffset)
		if !hasThird {
			third.LeaderEpoch, after = epoch, epoch // the two have to confirm each other
		}
		if third.LeaderEpoch == after && !slices.IsSorted([]int32{r.lastEpoch, epoch, next.LeaderEpoch, after}) {
			return epoch, fall(true), nil
		}
	case hasNext && r.lastEpoch >= 0 && next.LeaderEpoch == r.lastEpoch:
		return r.lastEpoch, nil, nil
	case hasNext && next.LeaderEpoch == epoch, hasThird && third.LeaderEpoch == epoch: // a later batch confirms it
	case known < 0 && hasNext && nextExact && next.LeaderEpoch == nextKnown: // written so: a lower epoch drops the entries before it
	case epoch < least:
		return epoch, fall(false), nil
	case hasNext && max(least, 0) <= next.LeaderEpoch && next.LeaderEpoch < epoch: // this one is too high, or the next too low
		return epoch, fall(!hasThird || third.LeaderEpoch != next.LeaderEpoch), nil
	}
	return epoch, nil, err
}

func (r *scanner) verifiedEpoch(offset int64) (epoch int32, exact bool) {
	if r.epochs == nil {
		return -1, false
	}
	epoch, exact = r.epochs.VerifiedEpoch(offset)
	if r.segment != nil && r.segment.IsDisplaced() { // compaction may have removed its epochs since
		return -1, false
	}
	return epoch, exact
}
