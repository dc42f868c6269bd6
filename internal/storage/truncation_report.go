package storage

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"ottla/internal/storage/leaderepoch"
	"ottla/internal/storage/segment"
)

// A Truncation reports that a log was truncated below its high watermark, so that committed records
// left it. It is an empty file in the partition's directory, whose name says all; such a file fits
// on most disks that are full. It goes when the replica has the same records again, after the
// quarantine's retention but at least a week, or by [Quarantine.Discard].
type Truncation struct {
	Dir      string // the partition's directory
	From, To int64  // offsets [From, To); To was the high watermark
	Epoch    int32  // the leader epoch of the last of these records; UnknownEpoch if not known
	At       time.Time
}

const truncationFormat = "ottla-truncated.%d-%d.%d.%d"

func (t Truncation) path() string {
	return filepath.Join(t.Dir, fmt.Sprintf(truncationFormat, t.From, t.To, t.Epoch, t.At.UnixMilli()))
}

func parseTruncation(dir, name string) (t Truncation, ok bool) {
	if len(name) == 0 || name[0] != truncationFormat[0] { // most names are those of segments
		return t, false
	}
	var ms int64
	_, err := fmt.Sscanf(name, truncationFormat, &t.From, &t.To, &t.Epoch, &ms)
	t.Dir, t.At = dir, time.UnixMilli(ms)
	return t, err == nil && filepath.Base(t.path()) == name
}

// WatchHighWatermark sets the function that returns the replica's high watermark. It is called
// during a truncation, with the log's locks held. Without one no Truncation is reported.
func (l *Log) WatchHighWatermark(current func() int64) { l.quarantine.highWatermark.Store(&current) }

// committedFrom returns what a truncation to offset is to report, nil if no committed record at
// or after offset is in the log. It is to be called before anything changes.
func (l *Log) committedFrom(offset int64) *Truncation {
	current := l.quarantine.highWatermark.Load()
	if current == nil {
		return nil
	}
	return l.newTruncation(max(offset, l.StartOffset()), min((*current)(), l.End().Offset), l.epochs.get())
}

// newTruncation describes the removal of the offsets [from, to); nil if there are none.
func (l *Log) newTruncation(from, to int64, epochs leaderepoch.Cache) *Truncation {
	if from >= to {
		return nil
	}
	return &Truncation{Dir: l.path, From: from, To: to, Epoch: epochs.At(to - 1), At: time.UnixMilli(time.Now().UnixMilli())}
}

// reportTruncation logs and saves t, unless it is nil. It is called before the files change, and
// after the log's end or its epochs have, or else t would count as restored.
func (l *Log) reportTruncation(t *Truncation) {
	if t == nil {
		return
	}
	l.logger.Warn("truncating below the high watermark; the records are quarantined (see: ottla log quarantine list)",
		"offset", t.From, "highWatermark", t.To, "path", l.path)
	l.quarantine.unsaved.Store(t)
	l.saveTruncation()
}

// saveTruncation creates the file of the last Truncation, if it has none yet. If the disk is full,
// a later call does.
func (l *Log) saveTruncation() {
	t := l.quarantine.unsaved.Load()
	if t == nil || l.closed.Load() {
		return
	}
	f, err := l.fs.Create(t.path())
	if err == nil {
		err = cmp.Or(f.Close(), l.fs.SyncDir(l.path))
	}
	if err != nil {
		if !segment.Exhausted(err) && !l.closed.Load() { // a deleted log has lost its directory
			_ = l.health.judge(fmt.Errorf("report a truncation of %s: %w", l.tp, err)) // the directory goes offline, and says why
		}
		return
	}
	l.listQuarantine()
	l.quarantine.unsaved.CompareAndSwap(t, nil)
}

// Truncations returns what [Log.Truncations] does, of all logs, with what they have in quarantine;
// sorted by path.
func (d *Dir) Truncations() (found []Quarantine) {
	for _, l := range d.Logs() {
		open := l.Truncations()
		if len(open) == 0 {
			continue
		}
		q := Quarantine{Path: l.path, Partition: l.tp, Truncations: open}
		if listed := l.quarantine.listed.Load(); listed != nil {
			q.Files = listed.Files
		}
		found = append(found, q)
	}
	slices.SortFunc(found, func(a, b Quarantine) int { return cmp.Compare(a.Path, b.Path) })
	return found
}

// Truncations returns the truncations below the high watermark whose records the log does not have
// again, the oldest offsets first. It reads the disk only if there are any.
func (l *Log) Truncations() []Truncation {
	var open []Truncation
	if t := l.quarantine.unsaved.Load(); t != nil {
		open = append(open, *t)
	}
	if q := l.quarantine.listed.Load(); q == nil || len(q.Truncations) == 0 {
		return open
	}
	if q := l.removeTruncations(l.restored); q != nil {
		open = append(open, q.Truncations...)
	}
	slices.SortFunc(open, func(a, b Truncation) int { return cmp.Or(cmp.Compare(a.From, b.From), a.At.Compare(b.At)) })
	return slices.Compact(open)
}

// restored reports whether the log has the records of t again. Two logs with the same leader epoch
// at an offset are equal up to there (KIP-101). That is how it ends when a replica was truncated
// only to fetch its records again.
func (l *Log) restored(t Truncation) bool {
	epoch := l.EpochAt(t.To - 1)
	if epoch == UnknownEpoch && t.To <= l.CompactionMarks().Compacted {
		epoch = 0 // compaction keeps the first batch of each epoch but this one
	}
	return t.Epoch != UnknownEpoch && l.End().Offset >= t.To && epoch == t.Epoch
}

// expireTruncations removes the truncations that are older than retention.
func (l *Log) expireTruncations(retention time.Duration) {
	expired := func(t Truncation) bool { return time.Since(t.At) > retention }
	if q := l.quarantine.listed.Load(); q != nil && slices.ContainsFunc(q.Truncations, expired) {
		l.removeTruncations(expired)
	}
}

// removeTruncations removes the files of the truncations that are over, and returns the listing
// after that.
func (l *Log) removeTruncations(over func(Truncation) bool) *Quarantine {
	if q := l.quarantine.listed.Load(); q != nil {
		for _, t := range q.Truncations {
			if over(t) && l.fs.Remove(t.path()) == nil { // else the next call tries again
				l.logger.Info("a truncation below the high watermark is no longer reported: its records are back, or it has expired", "offset", t.From, "highWatermark", t.To)
			}
		}
	}
	return l.listQuarantine()
}

// listQuarantine takes stock at the end of a recovery that began at the given time. hw is the high
// watermark of the checkpoint.
func (r *recovery) listQuarantine(began time.Time, hw int64) {
	l := r.l
	q := l.listQuarantine()
	if q == nil {
		return
	}
	if slices.ContainsFunc(q.Files, func(f QuarantinedFile) bool { return f.At.UnixMilli() >= began.UnixMilli() }) {
		l.reportTruncation(l.newTruncation(l.End().Offset, hw, r.savedEpochs))
	}
	l.quarantined()
}
