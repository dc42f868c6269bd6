package tiered

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/topicpartition"
	"ottla/internal/storage"
	"ottla/internal/tiered/state"
)

// tasks are the background work of a Tier that is under way, or has failed. They log the beginning
// and the end of an outage, not what every partition says of it in every pass.
type tasks struct {
	logger *slog.Logger
	mu     struct {
		sync.Mutex
		all    map[matter]*task
		outage bool // a failure was logged, and its end was not
	}
}

// A matter is what a task is about.
type matter struct {
	partition topicpartition.ByID // zero if it concerns the store as a whole
	subject   string              // names the partition, or the store
	what      string              // a clause that says that the task has failed
}

// ofStore returns a matter that concerns no partition.
func ofStore(what string) matter { return matter{subject: "the object store", what: what} }

type task struct {
	duty.Task
	running bool // guarded by tasks.mu
}

// run makes an attempt. The caller makes only one at a time for a matter.
func (t *tasks) run(ctx context.Context, m matter, attempt func(context.Context) error) {
	t.mu.Lock()
	k := t.mu.all[m]
	if k == nil {
		k = new(task)
		t.mu.all[m] = k
	}
	k.running = true
	t.mu.Unlock()

	err := attempt(k.Begin(ctx))
	switch {
	case err == nil:
	case ctx.Err() != nil || errors.Is(err, storage.ErrClosed) || errors.Is(err, state.ErrFenced):
		err = k.Err() // the attempt has shown nothing about the store
	default:
		t.logFailure(ctx, m, err)
		err = fmt.Errorf("%s: %w", m.what, err)
	}
	k.End(err)

	t.mu.Lock()
	k.running = false
	t.mu.Unlock()
	if err == nil {
		t.forget(m)
	}
}

func (t *tasks) logFailure(ctx context.Context, m matter, err error) {
	level := slog.LevelWarn
	t.mu.Lock()
	if t.mu.outage {
		level = slog.LevelDebug
	}
	t.mu.outage = true
	t.mu.Unlock()
	t.logger.Log(ctx, level, m.what+", trying again", "subject", m.subject, "error", err.Error())
}

// forget says that nothing is left to do about a matter, unless an attempt is under way.
func (t *tasks) forget(m matter) {
	t.mu.Lock()
	if k := t.mu.all[m]; k != nil && !k.running {
		delete(t.mu.all, m)
	}
	recovered := t.mu.outage && !t.hasFailureLocked()
	t.mu.outage = t.mu.outage && !recovered
	t.mu.Unlock()
	if recovered {
		t.logger.Info("remote storage is in sync again")
	}
}

// rest returns how long to wait before the next pass: interval, or less after a failure.
func (t *tasks) rest(interval time.Duration) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range t.mu.all {
		interval = k.Rest(interval)
	}
	return interval
}

func (t *tasks) hasFailureLocked() bool {
	for _, k := range t.mu.all {
		if k.Err() != nil {
			return true
		}
	}
	return false
}

// keep forgets the partitions that have left this broker.
func (t *tasks) keep(here map[topicpartition.ByID]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.mu.all, func(m matter, _ *task) bool { return m.partition != topicpartition.ByID{} && !here[m.partition] })
}

// Due returns the work that tiered storage owes. It does not wait.
func (t *Tier) Due() []duty.Work {
	due := append(t.readsDue(), t.passes.Work(duty.Upload, "all partitions", t.o.Interval))
	t.tasks.mu.Lock()
	defer t.tasks.mu.Unlock()
	for m, k := range t.tasks.mu.all {
		due = append(due, k.Work(duty.Upload, m.subject, t.o.Interval))
	}
	return due
}
