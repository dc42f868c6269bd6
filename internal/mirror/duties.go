package mirror

import (
	"fmt"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
)

// Due returns the copying of the partitions that this broker leads, as far as [Service.Describe]
// knows no problem of them. It waits for nothing.
func (s *Service) Due() (due []duty.Work) {
	img := s.o.View.Image()
	for m := range img.Mirrors() {
		if m.State != protocol.Mirroring {
			continue
		}
		status, l := s.describe(img, m, false), s.link(m.Name)
		for _, row := range status.Partitions {
			hasFlaw := row.Problem == protocol.MissedTombstones || row.Problem == protocol.SourceStale // it still copies
			if row.Phase != protocol.PhaseMirroring || row.Problem != "" && !hasFlaw || len(status.Problems) > 0 {
				continue
			}
			w := duty.Work{Duty: duty.Mirror, Subject: fmt.Sprintf("%s-%d of mirror %s", row.Topic, row.Partition, m.Name), Progress: row.End}
			if l != nil {
				l.addProgress(&w, topicpartition.ByID{TopicID: img.TopicByName(row.Topic).ID, Partition: row.Partition})
			}
			due = append(due, w)
		}
	}
	return due
}

// addProgress completes the work of a partition. That also advances while the surveys find that it
// lacks nothing, and while it waits for its turn in a lane that copies.
func (l *link) addProgress(w *duty.Work, key topicpartition.ByID) {
	c, _ := l.current()
	p := l.partitions()[key]
	if c == nil || p == nil {
		return
	}
	w.Grace, w.Queued = c.interval(), c.throttle.Delay(time.Now()) > 0
	p.mu.Lock()
	w.Progress += p.mu.lag.asOf.UnixMilli()
	p.mu.Unlock()
	if copier := p.copier.Load(); copier != nil && copier.isCopying() {
		w.Progress += copier.lane.copiedAt.Load()
	}
}
