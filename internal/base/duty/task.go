package duty

import (
	"context"
	"sync/atomic"
	"time"
)

// A Task measures the progress of background work that is done in attempts. One goroutine at a time
// makes an attempt, between [Task.Begin] and [Task.End]. The code below it reports through its
// context, with [Advance], [Complete] and [Queue].
//
// After two failures in a row only a success is progress, of an attempt or of a part of it. So work
// that fails again and again stands still, however busy it is. One failure may be a lost race.
//
// The zero value is ready for many goroutines.
type Task struct {
	progress atomic.Int64
	queued   atomic.Int32 // calls of Queue that have not left
	running  atomic.Bool
	failures atomic.Int64 // in a row
	err      LastError
}

type taskKey struct{}

// Begin begins an attempt, and returns the context for it.
func (t *Task) Begin(ctx context.Context) context.Context {
	t.advance()
	t.running.Store(true)
	return context.WithValue(ctx, taskKey{}, t)
}

// End ends the attempt. err is nil if it has succeeded, or if its work is no longer needed.
func (t *Task) End(err error) {
	if err == nil {
		t.complete()
	} else {
		t.failures.Add(1)
		t.err.Set(err)
	}
	t.running.Store(false)
}

func (t *Task) advance() {
	if !t.keepsFailing() {
		t.progress.Add(1)
	}
}

func (t *Task) keepsFailing() bool { return t.failures.Load() > 1 }

func (t *Task) complete() {
	t.progress.Add(1)
	t.failures.Store(0)
	t.err.Set(nil)
}

// Err returns the error of the last attempt, or nil if anything has succeeded since.
func (t *Task) Err() error { return t.err.Get() }

// RetryGrace is how long an owner may rest after a failure, at most.
const RetryGrace = 30 * time.Second

// Rest returns how long to wait before the next attempt: interval, or less after a failure.
func (t *Task) Rest(interval time.Duration) time.Duration {
	if t.Err() != nil {
		return min(interval, RetryGrace)
	}
	return interval
}

// Work describes the task. interval is how long its owner rests between two attempts.
func (t *Task) Work(duty Name, subject string, interval time.Duration) Work {
	w := Work{Duty: duty, Subject: subject, ID: t, Err: t.Err()}
	if t.running.Load() && !t.keepsFailing() {
		w.Err, w.Queued = nil, t.queued.Load() > 0
	} else {
		w.Grace = t.Rest(interval)
	}
	w.Progress = t.progress.Load() // last, so that it includes the Begin that has ended the grace
	return w
}

func taskOf(ctx context.Context) *Task {
	t, _ := ctx.Value(taskKey{}).(*Task)
	return t
}

// Advance notes a step of the attempt that ctx belongs to. Like [Complete] and [Queue], it does
// nothing if there is none.
func Advance(ctx context.Context) {
	if t := taskOf(ctx); t != nil {
		t.advance()
	}
}

// Complete says that the attempt has finished a part, which no retry repeats.
func Complete(ctx context.Context) {
	if t := taskOf(ctx); t != nil {
		t.complete()
	}
}

// Queue says that the attempt is [Work.Queued] until leave is called, which is a step.
func Queue(ctx context.Context) (leave func()) {
	t := taskOf(ctx)
	if t == nil {
		return func() {}
	}
	t.queued.Add(1)
	return func() {
		t.advance()
		t.queued.Add(-1)
	}
}
