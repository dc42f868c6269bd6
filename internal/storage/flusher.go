package storage

import (
	"cmp"
	"container/heap"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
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
	// writebackStep is how much is appended to a segment before the kernel is asked to begin
	// writing it out. So a sync finds little left to do, and the disk writes long runs.
	writebackStep = 4 << 20
	// journaledWritebackStep is that for a log with entries in the journal. Commits queue at the
	// disk behind each write-back, and the log's own acknowledgements behind its sweep.
	journaledWritebackStep = 256 << 10
)

// A flusher decides when the logs of a directory become durable. Its rule: each log that has
// something to sync stands in one of its two queues, or in the committer's.
//
// A log with a waiting acknowledgement is due at once, any other before flush.ms is over. The
// committer takes a due log if the journal can. Otherwise the log's own files are synced: for an
// acknowledgement each log by itself, in the order in which they came, and in the background a few
// at a time.
type flusher struct {
	fs       vfs.FS
	began    time.Time     // what queuedFlush.by counts from
	interval time.Duration // at most so long records wait; negative: as long as flush.ms says
	threads  int           // that sync for acknowledgements
	metrics  *metrics
	changed  chan struct{}        // one slot: there is something new to sync first; nil: the log is on its own, and its owner flushes it
	writeOut chan *segment.Active // whose bytes the kernel is to begin to write out
	awaited  awaitedSyncs
	mu       struct {
		sync.Mutex
		awaited []*Log // an acknowledgement waits for them; the first is next
		queue   flushQueue
		syncing int // goroutines that sync awaited logs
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
		nudge(f.changed)
	case !l.committer.offer(l):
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
	f.mu.awaited = append(f.mu.awaited, l)
	idle := f.mu.syncing < f.threads
	f.mu.Unlock()
	if idle {
		nudge(f.changed)
	}
}

// scheduleSync has the flusher sync what the log has to sync. It is called after each change that
// makes such, and once more after each sync. So no change is missed: either the change finds that
// the sync has ended, or the end of the sync finds the change.
func (l *Log) scheduleSync() {
	f := &l.flusher
	durable := l.DurableOffset()
	waiting := l.End().Offset - durable
	if waiting > 0 && (l.awaited.Load() > durable || waiting >= l.Config().FlushMessages) {
		f.schedule(l, atOnce)
		return
	}
	wait := f.longest(l)
	if l.unsynced.Load()&unsyncedIdentity != 0 || l.unsealed() {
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

// appended schedules what an append made due. The append slot is held.
func (l *Log) appended() {
	if l.flusher.changed == nil {
		return
	}
	if l.queued.by.Load() == notQueued || l.awaited.Load() > l.DurableOffset() || l.Config().FlushMessages < math.MaxInt64 {
		l.scheduleSync()
	}
	step := int64(writebackStep)
	if l.DurableOffset() > l.recoveryPoint.Load() {
		step = journaledWritebackStep
	}
	if s := l.active(); s.NotWrittenBack() >= step {
		select {
		case l.flusher.writeOut <- s:
		default: // the disk is busy
		}
	}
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
		case awaited != nil:
			syncing.Go(func() { f.syncAwaited(ctx, awaited) })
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

// take takes out of the queues what is due: a log for which an acknowledgement waits, or some
// others. If there is nothing that can be synced now, wait is how long to wait unless the queues
// change.
func (f *flusher) take(now time.Time) (awaited *Log, background []*Log, wait time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.syncing < f.threads {
		if awaited = f.nextAwaitedLocked(); awaited != nil {
			f.mu.syncing++
			return awaited, nil, 0
		}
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
	return nil, background, wait
}

// nextAwaitedLocked takes out the log whose acknowledgement has waited longest; nil if none waits.
func (f *flusher) nextAwaitedLocked() *Log {
	if len(f.mu.awaited) == 0 {
		return nil
	}
	l := f.mu.awaited[0]
	f.mu.awaited[0] = nil
	f.mu.awaited = f.mu.awaited[1:]
	l.queued.by.Store(beingSynced)
	return l
}

// synced ends the sync of a log. What failed for want of room is tried again; after any other error
// the directory has failed, or the log is gone.
func (f *flusher) synced(l *Log, err error) {
	l.queued.by.Store(notQueued)
	switch {
	case l.usable() != nil:
	case err != nil:
		l.logger.Warn("records could not be synced yet, trying again", "error", err.Error())
		f.scheduleAfter(l, soon)
	default:
		l.scheduleSync()
	}
}

// syncAwaited syncs a log whose end an acknowledgement waits for, and then others of that kind,
// until there are none or ctx ends.
func (f *flusher) syncAwaited(ctx context.Context, l *Log) {
	for l != nil {
		begun := time.Now()
		err := l.Flush(l.End().Offset)
		f.awaited.add(time.Since(begun))
		f.synced(l, err)
		f.mu.Lock()
		if l = nil; ctx.Err() == nil {
			l = f.nextAwaitedLocked()
		}
		if l == nil {
			f.mu.syncing--
		}
		f.mu.Unlock()
	}
}

// syncBackground syncs logs that nobody waits for. Those that need no more than their data synced
// are left to the kernel, all together, so that no thread waits. The others take some threads.
//
// A log whose flush slot is taken is put back. Whoever truncates it holds the slot, and may wait
// until other logs are synced and their files can be closed.
func (f *flusher) syncBackground(logs []*Log) {
	var rest []*Log
	var flushes []*flush
	var files []vfs.File
	for _, l := range logs {
		if l.committer.offer(l) {
			continue
		}
		if l.unsynced.Load() != 0 || l.unsealed() {
			rest = append(rest, l)
			continue
		}
		if !l.tryLockFlush() {
			f.putBack(l)
			continue
		}
		next, err := l.beginFlush(l.End().Offset)
		if next == nil {
			f.synced(l, err)
			continue
		}
		flushes, files = append(flushes, next), append(files, next.File)
	}
	begun := time.Now()
	err := f.fs.SyncAll(files)
	for _, flush := range flushes {
		f.metrics.synced(begun)
		f.synced(flush.l, flush.end(err))
	}
	concurrently(f.threads, len(rest), func(i int) {
		if l := rest[i]; l.tryLockFlush() {
			f.synced(l, l.flush(l.End().Offset))
		} else {
			f.putBack(l)
		}
	})
	f.mu.Lock()
	f.mu.background = false
	f.mu.Unlock()
	nudge(f.changed)
}

// putBack has a log tried again soon whose flush slot was taken.
func (f *flusher) putBack(l *Log) {
	f.synced(l, nil)
	f.scheduleAfter(l, crowdedWait)
}

// startWriteback asks the kernel to begin writing out large segments, until ctx ends.
func (f *flusher) startWriteback(ctx context.Context, failed func(error)) {
	for {
		select {
		case <-ctx.Done():
			return
		case s := <-f.writeOut:
			if err := s.StartWriteback(); err != nil && !errors.Is(err, fs.ErrNotExist) {
				failed(fmt.Errorf("write back segment: %w", err))
			}
		}
	}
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
