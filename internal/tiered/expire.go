package tiered

import (
	"slices"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/storage"
)

// correctStart chooses a log start after what was deleted from remote storage, if a crash has taken
// that back.
func (t *Tier) correctStart(p topicpartition.ByID, log *storage.Log, d *deletion) {
	start := min(t.o.Ledger.DeletedTo(p), log.LocalStart())
	if start <= log.StartOffset() || t.o.Ledger.Find(p, log.StartOffset(), log) != nil {
		return
	}
	// What was deleted when remote storage was switched off may have been copied again since.
	for _, s := range t.o.Ledger.Segments(p) {
		if s.State == Copied && s.BaseOffset > log.StartOffset() && s.endIn(log) > s.BaseOffset {
			start = min(start, s.BaseOffset)
		}
	}
	d.raiseStart(start)
}

// abandoned is after how long a segment is given up of which only the beginning of its copying is
// recorded. Nobody can be about to record its end by then: that would be read for a moment, and
// enough for a log to give up what is deleted next.
const abandoned = time.Hour

// expire chooses a log start after the copied segments that retention no longer keeps. It chooses
// the segments below that, those that compaction has replaced, and what is left of copies that
// failed. This broker leads.
func (t *Tier) expire(p topicpartition.ByID, r Replica, d *deletion) {
	log, start := r.Log, d.startOf(r.Log)
	path := t.o.Ledger.Path(p, start, log)
	start = retained(log, start, path, time.Now())
	if start > log.StartOffset() {
		d.raiseStart(start)
	}
	replacing := compactable(path, r, time.Now())
	for _, s := range t.o.Ledger.Segments(p) {
		if s.newestEpoch() > r.LeaderEpoch { // a successor has copied it, of whom this broker has not heard
			continue
		}
		needed := s.State == Copied && !isReplaced(s, replacing, log) || s.State == Copying && (time.Since(s.Changed) < abandoned || t.copies(s))
		if !needed || s.LastOffset < start || isCopiedAgain(s, path, log) {
			d.segments = append(d.segments, s)
		}
	}
}

// retained returns the first offset of a log that its retention keeps, as far as remote storage has
// it, by the path from offset start on. What only the local disk has is up to the log.
func retained(log *storage.Log, start int64, path []*Segment, now time.Time) int64 {
	c, here := log.Config(), log.LocalStart()
	if !c.CleanupDelete {
		return start
	}
	enough := enoughFrom(log, path, here)
	for _, s := range path {
		if start >= here {
			break
		}
		end := min(s.endIn(log), here)
		newest := s.MaxTimestamp
		if newest < 0 {
			newest = s.Changed.UnixMilli()
		}
		expired := c.Retention >= 0 && now.UnixMilli()-newest > c.Retention.Milliseconds()
		if !expired && end > enough {
			break
		}
		start = end
	}
	return start
}

// enoughFrom returns an offset from which a log has at least retention.bytes, or -1. The log is on
// the disk from offset here on. Segments of different replicas overlap, and it is not recorded by
// how many bytes. So a segment counts only if it lies wholly before what is counted already.
func enoughFrom(log *storage.Log, path []*Segment, here int64) int64 {
	wanted, from, size := log.Config().RetentionBytes, here, log.Size()
	for _, s := range slices.Backward(path) {
		if size < wanted && s.LastOffset < min(from, s.endIn(log)) {
			from, size = s.BaseOffset, size+s.Size
		}
	}
	if wanted < 0 || size < wanted {
		return -1
	}
	return from
}
