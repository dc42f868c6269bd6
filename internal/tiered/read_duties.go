package tiered

import (
	"context"
	"sync"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/topicpartition"
)

// downloads are the reads of the store that are under way for a Reader. Each is work of its own, so
// one that hangs shows however many others end. The zero value is ready for many goroutines.
type downloads struct {
	tasks sync.Map // the subject of each *duty.Task
}

// begin notes a download from a segment, and returns the context for it.
func (d *downloads) begin(ctx context.Context, s *Segment) (_ context.Context, end func()) {
	task := new(duty.Task)
	d.tasks.Store(task, topicpartition.ByName{Topic: s.Topic, Partition: s.Partition}.String())
	return task.Begin(ctx), func() { d.tasks.Delete(task) }
}

// refusals are the reads that have failed, for as long as their readers try again. The zero value
// is ready for many goroutines.
type refusals struct {
	mu  sync.Mutex
	all map[readAt]refusal
}

// A readAt is where a reader stands.
type readAt struct {
	partition topicpartition.ByName
	offset    int64
}

type refusal struct {
	at  time.Time
	err error
}

const (
	// readerGone is after how long without another try a reader has given up. It is below
	// [duty.ShortTimeout], so a single failure raises no alarm.
	readerGone = 10 * time.Second
	// maxRefusals bounds the memory. More would say nothing new.
	maxRefusals = 1000
)

// note takes in how a read has ended. err is nil after a success.
func (r *refusals) note(at readAt, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		delete(r.all, at)
		return
	}
	if r.all == nil {
		r.all = map[readAt]refusal{}
	}
	if _, known := r.all[at]; known || len(r.all) < maxRefusals {
		r.all[at] = refusal{time.Now(), err}
	}
}

// renew notes that a reader waits for a download. If an earlier one has failed, that is a retry.
func (r *refusals) renew(at readAt) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, known := r.all[at]; known {
		r.all[at] = refusal{time.Now(), last.err}
	}
}

// readsDue returns the reads of the store that clients wait for.
func (t *Tier) readsDue() (due []duty.Work) {
	for task, subject := range t.downloads.tasks.Range {
		w := task.(*duty.Task).Work(duty.RemoteRead, subject.(string), 0)
		w.Awaited = true
		due = append(due, w)
	}
	t.refusals.mu.Lock()
	defer t.refusals.mu.Unlock()
	for at, r := range t.refusals.all {
		if time.Since(r.at) > readerGone {
			delete(t.refusals.all, at)
			continue
		}
		due = append(due, duty.Work{Duty: duty.RemoteRead, Subject: at.partition.String(), ID: at.offset, Awaited: true, Err: r.err})
	}
	return due
}
