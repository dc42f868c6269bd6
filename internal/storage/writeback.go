package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"

	"ottla/internal/base/seqlock"
	"ottla/internal/base/sleep"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/segment"
)

// Large appends go to the disk with permits of its scheduler, before a sync or the kernel would
// write them all at once. A producer that is faster than that has to wait.

const (
	// leastWriteback is how many unwritten bytes a log may keep, or a piece if that is more.
	leastWriteback = 256 << 10
	// writebackBacklog is how many unwritten bytes the logs beyond that share, before their
	// appenders wait. It absorbs bursts.
	writebackBacklog = 32 << 20
	// chasedBytes is how many bytes a sync writes out before the log's appenders wait for it.
	chasedBytes = 4 << 20
	// writebackWorkers is how many pieces are written back at a time.
	writebackWorkers = 4
)

// A writeback is the queue of a directory's logs that have a piece to write out. They take turns.
type writeback struct {
	wake   chan struct{} // a token for each worker; nil: the log is on its own
	queued atomic.Int64  // len(mu.logs)
	mu     struct {
		sync.Mutex
		logs []*logWriteback
	}
}

// A logWriteback writes out the segments of one log, ahead of their sync.
type logWriteback struct {
	queued         atomic.Bool // it is in the queue
	holdsAppenders atomic.Bool // a sync cannot catch up with the log's end

	queue         *writeback
	dir           *partitionDir
	segments      *segmentSet
	durable       *seqlock.Value[Position]
	recoveryPoint *atomic.Int64
}

// step returns how many unwritten bytes make a log due for write-back. That of a log in
// the journal is small, since its own commits may have to wait for the piece.
func (w *logWriteback) step() int64 {
	if w.durable.Load().Offset > w.recoveryPoint.Load() {
		return leastWriteback
	}
	return max(w.segments.disk.Piece(), leastWriteback)
}

// schedule queues the log if it is due.
func (w *logWriteback) schedule() {
	q, a := w.queue, w.segments.active()
	if q.wake == nil || a == nil || a.Unwritten() < w.step() || w.queued.Swap(true) {
		return
	}
	q.mu.Lock()
	q.mu.logs = append(q.mu.logs, w)
	q.queued.Add(1)
	q.mu.Unlock()
	sleep.Wake(q.wake)
}

// next takes the log out of the queue that has waited longest; nil if there is none.
func (w *writeback) next() *logWriteback {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.mu.logs) == 0 {
		return nil
	}
	l := w.mu.logs[0]
	w.mu.logs[0], w.mu.logs = nil, w.mu.logs[1:]
	w.queued.Add(-1)
	l.queued.Store(false)
	return l
}

// run is one worker, until ctx ends.
func (w *writeback) run(ctx context.Context) {
	for awaitWake(ctx, w.wake) {
		for l := w.next(); l != nil && ctx.Err() == nil; l = w.next() {
			if l.writeOut() {
				l.schedule()
			}
		}
	}
}

// writeOut writes out one piece of the active segment, and reports whether it could.
func (w *logWriteback) writeOut() bool {
	a := w.segments.active()
	if a == nil || w.dir.usable() != nil {
		return false
	}
	err := a.WriteOut(iosched.Append)
	w.noteError(err)
	return err == nil
}

// noteError takes in the result of a write-out.
func (w *logWriteback) noteError(err error) {
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // else the log was deleted or closed just now
		_ = w.dir.health.judge(fmt.Errorf("write back %s: %w", w.dir.tp, err)) // the next append meets it
	}
}

// activeBytes returns the unwritten bytes of the active segment.
func (w *logWriteback) activeBytes() int64 {
	if a := w.segments.active(); a != nil {
		return a.Unwritten()
	}
	return 0
}

func (w *logWriteback) lags() bool {
	a := w.segments.active()
	return a != nil && a.Unwritten() > max(2*w.step(), writebackBacklog/(writebackWorkers+w.queue.queued.Load()))
}

// awaitSyncPermit returns the permit for a sync of the log, and how many bytes that will write. The
// flush lock is held.
//
// A sync writes all unwritten bytes of a file at once, also the latest. So they are written out in
// pieces first, until one is left when the permit is granted.
func (w *logWriteback) awaitSyncPermit(class iosched.Class) (permit iosched.Permit, bytes int64, err error) {
	if class == iosched.Append && w.segments.sumUnsealed((*segment.Active).Unsynced) < bypassBytes {
		class = iosched.Sync
	}
	defer w.holdsAppenders.Store(false)
	for written := int64(0); ; {
		piece := w.segments.disk.Piece()
		mustSync := class.IsCommit() || written > 2*writebackBacklog // some appenders do not wait
		if bytes = w.segments.sumUnsealed((*segment.Active).Unwritten); bytes <= piece || mustSync {
			permit = w.segments.disk.Begin(class, bytes)
			if bytes = w.segments.sumUnsealed((*segment.Active).Unwritten); bytes <= 2*piece || mustSync {
				return permit, bytes, nil
			}
			permit.Cancel()
		}
		for _, s := range w.segments.unsealed() {
			if a := s.Active(); a.Unwritten() > 0 {
				if err := a.WriteOut(class); err != nil {
					return iosched.Permit{}, 0, err
				}
				break
			}
		}
		if written += piece; written > max(chasedBytes, 4*piece) {
			w.holdsAppenders.Store(true)
		}
	}
}

// AwaitWriteback is the back pressure on an appender. If the log has more than its share of the
// bytes that the disk has yet to take, it writes pieces until that is no longer so. It also waits
// for a sync that cannot catch up with the log's end. The caller holds no lock, and has started the
// syncs of its other appends.
func (l *Log) AwaitWriteback() {
	for l.writeback.wake != nil && l.unwritten.lags() {
		if !l.unwritten.writeOut() {
			return
		}
	}
	if l.unwritten.holdsAppenders.Load() {
		l.flushing <- struct{}{}
		<-l.flushing
	}
}
