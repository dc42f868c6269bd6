package storage

import (
	"math"
	"sync"

	"ottla/internal/base/duty"
)

// dirTasks measure the background loops of a Dir, for [Dir.Due].
type dirTasks struct {
	checkpoints, retention, compaction duty.Task
	// uncompacted has each *Log that is due for compaction, and whose last round has failed. The
	// value is nil after one failure, since the retry may be a long one that succeeds. After more
	// it is the last error.
	uncompacted sync.Map
}

func (t *dirTasks) noteUncompacted(l *Log, err error) {
	if _, repeated := t.uncompacted.LoadOrStore(l, nil); repeated {
		t.uncompacted.Store(l, err)
	}
}

// Due returns the background work that the directory owes. It does not wait. Call it only after
// [Dir.Load].
func (d *Dir) Due() []duty.Work {
	due := append(d.janitor.due(d.o.Path),
		d.tasks.checkpoints.Work(duty.Flush, "the checkpoints of "+d.o.Path, d.o.CheckpointInterval),
		d.tasks.retention.Work(duty.Retention, d.o.Path, d.o.RetentionInterval))
	if d.o.Compaction != nil {
		due = append(due, d.tasks.compaction.Work(duty.Compaction, d.o.Path, d.o.Compaction().Backoff))
	}
	for _, l := range d.Logs() {
		if l.dir.usable() != nil {
			continue
		}
		if w, ok := l.flushDue(); ok {
			due = append(due, w)
		}
		if err, _ := d.tasks.uncompacted.Load(l); err != nil {
			due = append(due, duty.Work{Duty: duty.Compaction, Subject: l.tp.String(), ID: l, Grace: duty.RetryGrace, Err: err.(error)})
		}
	}
	return due
}

// flushDue returns the sync that a log is to get, if it has records that are not durable, or a
// segment to seal.
func (l *Log) flushDue() (w duty.Work, ok bool) {
	durable := l.DurableOffset()
	switch {
	case l.segments.awaitsSeal() || durable < min(l.awaited.Load(), l.End().Offset):
	case durable < l.End().Offset:
		w.Grace = l.flusher.longest(l)
	default:
		return w, false
	}
	w.Duty, w.Subject, w.Progress = duty.Flush, l.tp.String(), durable+l.RecoveryPoint()
	w.ID = w.Grace // a sync that has become urgent is new work
	w.Err = l.flushErr.Get()
	return w, w.Grace < math.MaxInt64
}
