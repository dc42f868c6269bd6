package storage

import (
	"math"
	"time"

	"ottla/internal/storage/segment"
)

// Retention and compaction act on whole segments, and an append rolls only by size and by the
// timestamps that producers choose. This file rolls a quiet or trickling log by the broker's clock,
// so that retention.ms and max.compaction.lag.ms act there too.

// rollOverdue begins a new segment if the first record of the active one has arrived more than
// [LogConfig.RollAfter] ago. A full disk puts that off. The append lock is held.
func (l *Log) rollOverdue(now time.Time) error {
	l.segments.noteArrivals()
	limit, active := l.Config().RollAfter, l.segments.active()
	if limit == 0 || active.Size() == 0 || now.UnixMilli()-l.segments.arrivals.by(active.Base+1) <= limit.Milliseconds() {
		return nil
	}
	if _, err := l.roll(l.End().Offset, now.UnixMilli()); !segment.Exhausted(err) {
		return err
	}
	return nil
}

// rollForCompaction is rollOverdue for the compactor, which looks more often than retention.
func (l *Log) rollForCompaction(now time.Time) error {
	if l.Config().MaxCompactionLag == math.MaxInt64 {
		return nil
	}
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	return l.rollOverdue(now)
}

// countExpiringTogether returns how many of the first segments compaction may merge, at least one.
func (l *Log) countExpiringTogether(segments []*segment.Segment) (int, error) {
	var first int64
	for i, s := range segments {
		t, err := l.segments.retentionTime(s)
		if err != nil {
			return 0, err
		}
		if i == 0 {
			first = t
		} else if !l.Config().ExpireTogether(first, t) {
			return i, nil
		}
	}
	return len(segments), nil
}
