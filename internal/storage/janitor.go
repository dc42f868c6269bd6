package storage

import (
	"context"
	"log/slog"
	"math"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/sleep"
	"ottla/internal/base/vfs"
)

// A janitor removes files and directories that were renamed, once their delay is over. What is left
// at the end is removed at the next start, for it has the suffix of deleted things.
type janitor struct {
	fs     vfs.FS
	logger *slog.Logger
	wake   chan struct{} // one slot; nil: the log is on its own, and nothing is delayed
	// removing counts the paths that have left mu.due, and removed those that were dealt with.
	removing, removed atomic.Int64
	mu                struct {
		sync.Mutex
		due []removal // by time, so that a look at it costs no more than what it removes
	}
}

// A removal is a path that may go from a time on.
type removal struct {
	path string
	at   time.Time
	err  error // of the last attempt; nil before the first
}

func (j *janitor) removeAfter(delay time.Duration, paths ...string) {
	at := time.Now().Add(delay)
	j.mu.Lock()
	for _, path := range paths {
		j.mu.due = slices.Insert(j.mu.due, j.countDueLocked(at), removal{path: path, at: at})
	}
	j.mu.Unlock()
	if j.wake == nil {
		j.remove(at)
		return
	}
	sleep.Wake(j.wake)
}

// remove removes what is due at now, and returns how long to wait for the next. What it cannot
// remove is due again later.
func (j *janitor) remove(now time.Time) (wait time.Duration) {
	j.mu.Lock()
	n := j.countDueLocked(now)
	due := slices.Clone(j.mu.due[:n])
	clear(j.mu.due[:n])
	j.mu.due = j.mu.due[n:]
	j.removing.Add(int64(n))
	j.mu.Unlock()
	var failed []removal
	for _, r := range due {
		err := j.fs.RemoveAll(r.path)
		j.removed.Add(1)
		if err != nil && r.err == nil {
			j.logger.Warn("removing deleted files", "path", r.path, "error", err.Error())
		}
		if err != nil {
			failed = append(failed, removal{r.path, time.Now().Add(duty.RetryGrace), err})
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, r := range failed {
		j.mu.due = slices.Insert(j.mu.due, j.countDueLocked(r.at), r)
	}
	if len(j.mu.due) == 0 {
		return time.Hour
	}
	return min(time.Hour, j.mu.due[0].at.Sub(now))
}

// due returns the removals in a log directory that are under way or late, and the first that has
// failed.
func (j *janitor) due(dir string) (due []duty.Work) {
	j.mu.Lock()
	defer j.mu.Unlock()
	subject, removed := "the deleted files in "+dir, j.removed.Load()
	if j.removing.Load() > removed || j.countDueLocked(time.Now()) > 0 {
		due = append(due, duty.Work{Duty: duty.Retention, Subject: subject, Progress: removed})
	}
	if i := slices.IndexFunc(j.mu.due, func(r removal) bool { return r.err != nil }); i >= 0 {
		due = append(due, duty.Work{Duty: duty.Retention, Subject: subject, ID: j, Grace: duty.RetryGrace, Err: j.mu.due[i].err})
	}
	return due
}

// countDueLocked returns how many removals are due at a time.
func (j *janitor) countDueLocked(at time.Time) int {
	return sort.Search(len(j.mu.due), func(i int) bool { return j.mu.due[i].at.After(at) })
}

// removeAll removes everything without its delay, for a full disk. Readers keep open what they
// read.
func (j *janitor) removeAll() {
	j.remove(time.Unix(math.MaxInt32, 0))
	sleep.Wake(j.wake)
}

func (j *janitor) run(ctx context.Context) {
	for {
		wait := j.remove(time.Now())
		select {
		case <-ctx.Done():
			return
		case <-j.wake:
		case <-time.After(wait):
		}
	}
}
