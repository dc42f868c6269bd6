package storage

import (
	"cmp"
	"slices"
	"time"

	"ottla/internal/record"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/leaderepoch"
)

// A truncation below the high watermark is reported, see [integrity.Truncation]. The report ends
// when the replica has the same records again, after the quarantine's retention but at least a
// week, or by [Quarantine.Discard].

// WatchHighWatermark sets the function that returns the replica's high watermark. It is called
// during a truncation, with the log's locks held. Without one no truncation is reported.
func (l *Log) WatchHighWatermark(current func() int64) { l.quarantine.highWatermark.Store(&current) }

// committedFrom returns what a truncation to offset is to report, nil if no committed record at
// or after offset is in the log. It is to be called before anything changes.
func (l *Log) committedFrom(offset int64) *integrity.Truncation {
	current := l.quarantine.highWatermark.Load()
	if current == nil {
		return nil
	}
	return newTruncation(max(offset, l.StartOffset()), min((*current)(), l.End().Offset), l.epochs.get())
}

// newTruncation describes the removal of the offsets [from, to); nil if there are none.
func newTruncation(from, to int64, epochs leaderepoch.Cache) *integrity.Truncation {
	if from >= to {
		return nil
	}
	return &integrity.Truncation{Span: integrity.Span{From: from, To: to}, Epoch: epochs.At(to - 1), At: time.UnixMilli(time.Now().UnixMilli())}
}

// reportTruncation logs and saves t, unless it is nil. It is called before the files change, and
// after the log's end or its epochs have, or else t would count as restored.
// It removes no marker yet: after a crash the log may still have its gaps.
func (k *IntegrityKeeper) reportTruncation(t *integrity.Truncation) {
	if t == nil {
		return
	}
	k.dir.logger.Warn("truncating below the high watermark; the records are quarantined (see: ottla log quarantine list)",
		"offset", t.From, "highWatermark", t.To, "path", k.dir.path)
	k.update(func(s *integrity.State) { s.AddTruncation(*t) })
	_ = k.writeMarkers(integrity.NoPart, false) // the directory goes offline, and says why
}

// noteGaps looks for gaps among batches that continue a follower's log at offset end, if the log
// was truncated to fetch them again. See [integrity.State.NoteGap].
func (l *Log) noteGaps(end int64, headers []record.Header) {
	if len(l.Integrity().Truncations) == 0 || l.Config().CleanupCompact {
		return
	}
	for i := range headers {
		if gap := (integrity.Span{From: max(end, l.compaction.Marks().Compacted), To: headers[i].BaseOffset}); gap.From < gap.To {
			l.integrity.update(func(s *integrity.State) { s.NoteGap(gap) })
		}
		end = headers[i].NextOffset()
	}
}

// endTruncations forgets the truncations that are over.
func (k *IntegrityKeeper) endTruncations(over func(*integrity.State, integrity.Truncation) bool) {
	for _, t := range k.get().Truncations {
		if over(k.get(), t) {
			k.update(func(s *integrity.State) {
				s.ForgetTruncations(func(other integrity.Truncation) bool { return other == t })
			})
			k.dir.logger.Info("a truncation below the high watermark is no longer reported: its records are back, or it has expired", "offset", t.From, "highWatermark", t.To)
		}
	}
}

// Truncations returns the logs that have truncations below the high watermark whose records are not
// back, with what they have in quarantine; sorted by path. It reads the disk only for those logs.
func (d *Dir) Truncations() (found []Quarantine) {
	for _, l := range d.Logs() {
		if len(l.Integrity().Truncations) == 0 {
			continue
		}
		l.maintainIntegrity()
		q := Quarantine{Path: l.path, Partition: l.tp, Truncations: l.Integrity().Truncations}
		if listed := l.quarantine.list(); listed != nil {
			q.Files = listed.Files
		}
		if len(q.Truncations) > 0 {
			found = append(found, q)
		}
	}
	slices.SortFunc(found, func(a, b Quarantine) int { return cmp.Compare(a.Path, b.Path) })
	return found
}

// listQuarantine takes stock at the end of a recovery that began at the given time. hw is the high
// watermark of the checkpoint.
func (r *recovery) listQuarantine(began time.Time, hw int64) {
	l := r.l
	q := l.quarantine.list()
	if q == nil {
		return
	}
	if slices.ContainsFunc(q.Files, func(f QuarantinedFile) bool { return f.At.UnixMilli() >= began.UnixMilli() }) {
		l.integrity.reportTruncation(newTruncation(l.End().Offset, hw, r.savedEpochs))
	}
	l.quarantined()
}
