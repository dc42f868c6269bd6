package storage

import (
	"cmp"
	"container/heap"
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/storage/iosched"
)

const (
	// syncTime is how long before its time the sync of a log begins.
	syncTime = 5 * time.Millisecond
	// Logs that are due within alongTime are synced along with a first one, up to takenAlong of
	// them: each time that the flusher wakes costs CPU. Otherwise flushTogether are synced at once,
	// as more would delay requests, and flushLate only if they are late by lateness.
	takenAlong, flushTogether, flushLate = 8, 32, 512
	alongTime, lateness                  = 50 * time.Millisecond, 20 * time.Millisecond
	// soon is how long anything but records may wait to be synced, and what failed for want of room
	// to be tried again.
	soon = time.Second
	// crowded is how full the cache of open segments may be before records are synced after
	// crowdedWait: a segment that is not synced can not be closed.
	crowded, crowdedWait = 0.5, 50 * time.Millisecond
)

// A flusher decides when the logs of a directory become durable. Its rule: each log that has
// something to sync stands in one of its two queues, in the committer's, or in a [CommitGroup].
//
// A log with a waiting acknowledgement is due at once, any other before flush.ms is over. The
// committer takes a due log if the journal can. Otherwise the log's own files are synced: for an
// acknowledgement in the order in which they came, singly or in groups (sync_group.go), and in the
// background a few at a time.
type flusher struct {
	began    time.Time     // what queuedFlush.by counts from
	interval time.Duration // at most so long records wait; negative: as long as flush.ms says
	threads  int           // that sync for acknowledgements
	changed  chan struct{} // one slot: there is something new to sync first; nil: the log is on its own, and its owner flushes it
	awaited  awaitedSyncs
	mu       struct {
		sync.Mutex
		awaited syncQueue // an acknowledgement waits for them
		queue   flushQueue
		workers int // goroutines that take jobs from awaited
		// wakeAt is when run looks at the queue next, at the latest; see at. A log that is due
		// later needs no wake. Most logs leave the queue long before, when an acknowledgement
		// waits.
		wakeAt     int64
		background bool // logs are being synced in the background
	}
}

// A queuedFlush is a log's place in its flusher's queues.
type queuedFlush struct {
	by    atomic.Int64 // see flusher.at, or one of the values below
	index int          // in the flushQueue
}

const (
	beingSynced int64 = -1
	notQueued   int64 = 0
	atOnce      int64 = 1 // the log is among the awaited
)

// schedule has l synced by the given time, or earlier if it is already to be.
func (f *flusher) schedule(l *Log, by int64) {
	if queued := l.queued.by.Load(); f.changed == nil || queued != notQueued && queued <= by {
		return
	}
	f.mu.Lock()
	first := f.scheduleLocked(l, by)
	f.mu.Unlock()
	switch {
	case !first:
	case by != atOnce:
		sleep.Wake(f.changed)
	case !l.committer.offer(l, true):
		f.bypass(l)
	}
}

// scheduleLocked reports whether l is now the next to be synced and nobody is about to do that. If
// by is atOnce, the caller then has to pass it to the committer or to bypass.
func (f *flusher) scheduleLocked(l *Log, by int64) (first bool) {
	queued := l.queued.by.Load()
	if queued != notQueued && queued <= by {
		return false
	}
	if by == atOnce {
		if queued != notQueued {
			heap.Remove(&f.mu.queue, l.queued.index)
		}
		l.queued.by.Store(atOnce)
		return true
	}
	l.queued.by.Store(by)
	if queued == notQueued {
		heap.Push(&f.mu.queue, l)
	} else {
		heap.Fix(&f.mu.queue, l.queued.index)
	}
	if by-int64(syncTime) >= f.mu.wakeAt {
		return false
	}
	f.mu.wakeAt = by - int64(syncTime)
	return true
}

// bypass has the files of a due log synced at once, without the journal.
func (f *flusher) bypass(l *Log) {
	f.mu.Lock()
	f.mu.awaited.add(l)
	begin := f.mayBeginLocked()
	f.mu.Unlock()
	if begin {
		sleep.Wake(f.changed)
	}
}

// scheduleSync has the flusher sync what the log has to sync. It is called after each change that
// makes such, and once more after each sync. So no change is missed: either the change finds that
// the sync has ended, or the end of the sync finds the change.
func (l *Log) scheduleSync() {
	f := &l.flusher
	submitted := l.dir.gate.submitted(&l.durable).Offset
	waiting := l.End().Offset - submitted
	if waiting > 0 && (l.awaited.Load() > submitted || waiting >= l.Config().FlushMessages) {
		f.schedule(l, atOnce)
		return
	}
	wait := f.longest(l)
	if l.dir.unsynced.Load()&unsyncedIdentity != 0 || l.segments.awaitsSeal() {
		wait = min(wait, soon)
	} else if waiting == 0 {
		return
	}
	if wait < math.MaxInt64 {
		f.scheduleAfter(l, wait)
	}
}

// scheduleAfter has l synced within wait, or up to a quarter of that earlier: so logs that are
// appended to together are not synced together.
func (f *flusher) scheduleAfter(l *Log, wait time.Duration) {
	wait -= time.Duration(rand.Int64N(int64(wait)/4 + 1))
	f.schedule(l, f.at(time.Now().Add(wait)))
}

// at returns a time as queuedFlush.by has it: in ns since the flusher began. It does not go by the
// system's clock: were that set back, what is queued would not be synced for so long.
func (f *flusher) at(t time.Time) int64 { return atOnce + 1 + int64(t.Sub(f.began)) }

// longest returns how long records of l may wait to be synced in the background.
func (f *flusher) longest(l *Log) time.Duration {
	wait := l.Config().FlushInterval
	if f.interval > 0 {
		wait = min(wait, f.interval)
	}
	if l.cache.Load() > crowded {
		wait = min(wait, crowdedWait)
	}
	return wait
}

// appended schedules what an append made due.
func (l *Log) appended() {
	if l.flusher.changed == nil {
		return
	}
	if l.queued.by.Load() == notQueued || l.awaited.Load() > l.DurableOffset() || l.Config().FlushMessages < math.MaxInt64 {
		l.scheduleSync()
	}
	l.unwritten.schedule()
}

// run syncs until ctx ends.
func (f *flusher) run(ctx context.Context) {
	var syncing sync.WaitGroup
	defer syncing.Wait()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		awaited, background, wait := f.take(time.Now())
		switch {
		case len(awaited.logs) > 0:
			syncing.Go(func() { f.work(ctx, awaited) })
		case len(background) > 0:
			syncing.Go(func() { f.syncBackground(background) })
		default:
			timer.Reset(wait)
			select {
			case <-ctx.Done():
			case <-f.changed:
			case <-timer.C:
			}
		}
	}
}

// take takes out of the queues what is due: logs for which an acknowledgement waits, or some
// others. If there is nothing that can be synced now, wait is how long to wait unless the queues
// change.
func (f *flusher) take(now time.Time) (awaited syncJob, background []*Log, wait time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mayBeginLocked() {
		f.mu.workers++
		return f.mu.awaited.take(), nil, 0
	}
	for len(f.mu.queue) > 0 {
		by := f.mu.queue[0].queued.by.Load()
		left := time.Duration(by - f.at(now))
		n := len(background)
		switch {
		case f.mu.background:
			left = time.Hour // until those that are being synced are done
		case left <= syncTime && n < flushTogether, 0 < n && n < takenAlong && left <= alongTime,
			left <= -lateness && n < flushLate:
			background = append(background, f.mu.queue.take())
			continue
		}
		wait = max(1, left-syncTime)
		break
	}
	f.mu.background = f.mu.background || len(background) > 0
	wait = cmp.Or(wait, time.Hour)
	if promised := time.Duration(f.mu.wakeAt - f.at(now)); promised > 0 {
		wait = min(wait, promised)
	}
	f.mu.wakeAt = f.at(now) + int64(wait)
	return syncJob{}, background, wait
}

// synced ends the sync of a log, or says that its commit has begun. What failed for want of room is
// tried again; after any other error the directory has failed, or the log is gone.
func (f *flusher) synced(l *Log, err error) {
	l.queued.by.Store(notQueued)
	l.flushErr.Set(err)
	switch {
	case l.dir.usable() != nil:
	case err != nil:
		l.logger.Warn("records could not be synced yet, trying again", "error", err.Error())
		f.scheduleAfter(l, soon)
	default:
		l.scheduleSync()
	}
}

// work does a job of the awaited logs, and then others, until there are none or ctx ends.
func (f *flusher) work(ctx context.Context, job syncJob) {
	for len(job.logs) > 0 {
		if job.isGroup {
			f.syncGroup(job.logs)
		} else {
			f.syncAwaited(job.logs[0])
		}
		f.mu.Lock()
		if job = (syncJob{}); ctx.Err() == nil {
			job = f.mu.awaited.take()
		}
		if len(job.logs) == 0 {
			f.mu.workers--
		}
		more := f.mayBeginLocked() // the place of a group may be free
		f.mu.Unlock()
		if more {
			sleep.Wake(f.changed)
		}
	}
}

// mayBeginLocked reports whether another worker is to begin.
func (f *flusher) mayBeginLocked() bool { return f.mu.workers < f.threads && f.mu.awaited.hasJob() }

// syncAwaited syncs a log whose end an acknowledgement waits for.
func (f *flusher) syncAwaited(l *Log) {
	var err error
	if end := l.End().Offset; end > l.dir.gate.submitted(&l.durable).Offset { // else a commit has taken it meanwhile
		err = l.Flush(end)
	}
	f.synced(l, err)
}

// syncBackground syncs logs that nobody waits for.
//
// A log whose flush slot is taken is put back. Whoever truncates it holds the slot, and may wait
// until other logs are synced and their files can be closed.
func (f *flusher) syncBackground(logs []*Log) {
	logs = slices.DeleteFunc(logs, func(l *Log) bool { return l.committer.offer(l, false) })
	concurrently(f.threads, len(logs), func(i int) {
		if l := logs[i]; l.tryLockFlush() {
			f.synced(l, l.flush(l.End().Offset, iosched.Checkpoint))
		} else {
			f.putBack(l)
		}
	})
	f.mu.Lock()
	f.mu.background = false
	f.mu.Unlock()
	sleep.Wake(f.changed)
}

// putBack has a log tried again soon whose flush slot was taken.
func (f *flusher) putBack(l *Log) {
	f.synced(l, nil)
	f.scheduleAfter(l, crowdedWait)
}

// A flushQueue is a heap of logs, the first to be synced first. The flusher's mutex is held.
type flushQueue []*Log

func (q flushQueue) Len() int           { return len(q) }
func (q flushQueue) Less(i, j int) bool { return q[i].queued.by.Load() < q[j].queued.by.Load() }

func (q flushQueue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].queued.index, q[j].queued.index = i, j
}

// Push implements [heap.Interface].
func (q *flushQueue) Push(l any) {
	l.(*Log).queued.index = len(*q)
	*q = append(*q, l.(*Log))
}

// Pop implements [heap.Interface].
func (q *flushQueue) Pop() any {
	last := len(*q) - 1
	l := (*q)[last]
	(*q)[last] = nil
	*q = (*q)[:last]
	return l
}

// take takes out the first log.
func (q *flushQueue) take() *Log {
	l := heap.Pop(q).(*Log)
	l.queued.by.Store(beingSynced)
	return l
}
