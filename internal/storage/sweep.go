package storage

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/journal"
)

const (
	// A log is synced within sweepTime of its first entry in the journal, and before later commits
	// take sweepShare of the journal. Linux writes dirty pages back after 30 s, so a longer time
	// saves only the writes of metadata. The rest of the journal is left for a sweep that is late.
	sweepTime  = 30 * time.Second
	sweepShare = 0.7
	// With very many logs, those writes outnumber the commits. So a log that is queued after more
	// than sweepLogs others gets more time, up to twice sweepTime.
	sweepLogs = 5000
	// A log is also synced before later commits take sweepBytesPerLog for each log in the queue, or
	// leastSweepBytes if that is more. This keeps the journal of a few logs small, since its file
	// has to be filled with zeros first. A larger one would save little: by then the average log
	// has had two write-backs, and the sync adds two requests for metadata to them.
	sweepBytesPerLog, leastSweepBytes = 2 * leastWriteback, 8 << 20
	// A start after a power failure reads and writes those bytes, which takes a cloud volume a
	// second for each mostSweepBytes. They are exceeded only if a sync would write less than a
	// request costs.
	mostSweepBytes, leastBytesPerLog = 128 << 20, 32 << 10
	// sweepStep is how often a sweep syncs the logs that have become due.
	sweepStep = 50 * time.Millisecond
	// logsPerThread is how many due logs a step syncs one after the other, before it takes a second
	// thread.
	logsPerThread = 16
	// cacheFull is the load of the cache of open segments at which a sweep does not wait: a segment
	// that is not synced cannot be closed.
	cacheFull = 0.9
)

// A sweeper checkpoints the journal. It syncs the segment files of the logs that have entries in
// it, the one with the oldest entry first, and releases the commits that no log needs any more. It
// syncs each log as late as its deadline allows, since the bytes of a log take one request however
// long they have waited. The disk's scheduler decides when a due sync begins.
type sweeper struct {
	d    *Dir
	wake chan struct{} // one slot: the queue has logs
	full atomic.Bool   // a commit has found no room since the last release
	mu   struct {
		sync.Mutex
		queue  []journaledLog    // oldest first
		queued map[*Log]struct{} // the logs that need no further place in the queue
	}
}

// A journaledLog is a log whose segment file may lack what the journal has.
type journaledLog struct {
	*Log
	mark   journal.Mark // before its first such entry
	since  time.Time
	within time.Duration // from since to its sync, at most
	bytes  int64         // of the commits from mark to its sync, at most
}

// timeToSync returns the time in which a log is to be synced that is queued after so many others.
func timeToSync(queued int) time.Duration {
	return min(max(sweepTime, sweepTime*time.Duration(queued)/sweepLogs), 2*sweepTime)
}

// bytesToSync is like timeToSync for the bytes of later commits.
func bytesToSync(queued int) int64 {
	logs := int64(queued + 1)
	return max(leastSweepBytes, min(logs*sweepBytesPerLog, max(mostSweepBytes, logs*leastBytesPerLog)))
}

// progress returns which part of the log's allowance is spent by a time, and by the commits between
// two marks of a journal with a capacity.
func (l journaledLog) progress(elapsed time.Duration, from, to journal.Mark, capacity int64) float64 {
	return max(float64(elapsed)/float64(l.within), float64(to.RawBytesSince(from))/float64(l.bytes), float64(to.BytesSince(from))/(sweepShare*float64(capacity)))
}

func (s *sweeper) init(d *Dir) {
	s.d, s.wake, s.mu.queued = d, make(chan struct{}, 1), map[*Log]struct{}{}
}

// add queues the logs of the commit that follows mark.
func (s *sweeper) add(logs []*Log, mark journal.Mark) {
	now := time.Now()
	s.mu.Lock()
	first := len(s.mu.queue) == 0
	for _, l := range logs {
		if _, ok := s.mu.queued[l]; !ok {
			s.mu.queued[l] = struct{}{}
			s.mu.queue = append(s.mu.queue, journaledLog{l, mark, now, timeToSync(len(s.mu.queue)), bytesToSync(len(s.mu.queue))})
		}
	}
	s.mu.Unlock()
	if first {
		sleep.Wake(s.wake)
	}
}

// run sweeps until ctx ends or the directory fails.
func (s *sweeper) run(ctx context.Context) {
	for awaitWake(ctx, s.wake) {
		if err := s.sweep(ctx, s.d.committer.journal.Load()); err != nil {
			return
		}
	}
}

// sweep syncs logs and releases commits until the queue is empty.
func (s *sweeper) sweep(ctx context.Context, j *journal.Journal) error {
	released, _ := s.needed(j)
	for owed := 0.0; ; { // logs, with the fraction that earlier steps have left
		mark, began := j.Mark(), time.Now()
		if err := sleep.For(ctx, sweepStep); err != nil {
			return err
		}
		var due []journaledLog
		due, owed = s.takeDue(j, owed, time.Since(began), mark)
		s.putBack(s.flush(due))
		if err := s.d.health.err(); err != nil {
			return err
		}
		from, done := s.needed(j)
		if done || from.BytesSince(released) >= j.ExtentBytes() || s.full.Load() { // a release takes two writes
			s.full.Store(false)
			if err := j.Release(from); err == nil {
				released = from
			} else if !errors.Is(err, journal.ErrFull) { // else a later step or sweep does it
				return s.d.health.fail(err)
			}
		}
		if done {
			return nil
		}
	}
}

// takeDue takes the logs out of the queue that are to be synced after a step, which began at a mark
// and took some time. owed is the fraction of a log that was due before, and rest the
// one that is now.
func (s *sweeper) takeDue(j *journal.Journal, owed float64, took time.Duration, began journal.Mark) (due []journaledLog, rest float64) {
	crowded := s.d.cache.Load() > cacheFull
	now, mark, capacity := time.Now(), j.Mark(), j.Capacity()
	s.mu.Lock()
	defer s.mu.Unlock()
	more := 0.0
	for i, l := range s.mu.queue {
		if i+1 < len(s.mu.queue) && s.mu.queue[i+1].mark == l.mark {
			continue // the last log of a commit stands for all
		}
		// This log and those before it have to be synced in the time that it has left.
		step := l.progress(took, began, mark, capacity)
		left := max(0, 1-l.progress(now.Sub(l.since), l.mark, mark, capacity))
		more = max(more, (float64(i+1)-owed)*step/(step+left))
	}
	n := min(int(owed+more+1e-9), len(s.mu.queue))
	rest = max(0, owed+more-float64(n))
	if s.full.Load() || crowded && len(s.mu.queue) >= s.d.cache.Share()/4 {
		n, rest = len(s.mu.queue), 0
	}
	due, s.mu.queue = slices.Clone(s.mu.queue[:n]), slices.Delete(s.mu.queue, 0, n)
	for _, l := range due {
		delete(s.mu.queued, l.Log)
	}
	return due, rest
}

// putBack returns logs to the front of the queue that could not be synced. They give up any later
// place that a commit has given them meanwhile.
func (s *sweeper) putBack(logs []journaledLog) {
	if len(logs) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	back := make(map[*Log]bool, len(logs))
	for _, l := range logs {
		back[l.Log], s.mu.queued[l.Log] = true, struct{}{}
	}
	later := slices.DeleteFunc(s.mu.queue, func(l journaledLog) bool { return back[l.Log] })
	s.mu.queue = slices.Insert(later, 0, logs...)
}

// needed returns the mark before which no commit is needed any more. done says that the queue is
// empty.
//
// A log is queued before its commit, and leaves the queue before its sync. That sync reaches the
// log's end, and so covers a commit in flight. The journal's mark is taken before the queue
// is read. So each log of an earlier commit is either synced or in the queue.
func (s *sweeper) needed(j *journal.Journal) (from journal.Mark, done bool) {
	from = j.Mark()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.mu.queue) == 0 {
		return from, true
	}
	return s.mu.queue[0].mark, false
}

// flush syncs logs, and returns those that have to be tried again, in their order.
func (s *sweeper) flush(logs []journaledLog) (again []journaledLog) {
	synced := make([]bool, len(logs))
	concurrently(min(s.d.o.FlushThreads, 1+len(logs)/logsPerThread), len(logs), func(i int) {
		// The holder of the slot may be waiting until other logs are synced and can be closed.
		timeout := time.NewTimer(sweepStep)
		defer timeout.Stop()
		select {
		case logs[i].flushing <- struct{}{}:
			err := logs[i].flush(logs[i].End().Offset, iosched.Checkpoint)
			synced[i] = err == nil || errors.Is(err, ErrClosed) // it was synced then, or deleted
		case <-timeout.C:
		}
	})
	for i, l := range logs {
		if !synced[i] {
			again = append(again, l)
		}
	}
	return again
}
