package replica

import (
	"context"
	"sync/atomic"
	"time"

	"ottla/internal/replica/state"
)

// With [state.EveryoneWaits] a record is visible only once it is durable. A producer with acks=all
// starts that sync, and waits for it. One with acks=1 or acks=0 does neither, so readers do both:
//
//   - A reader at the end of the log starts the sync of each append: [Partition.NoteReader].
//   - A reader that arrives after the acknowledgement waits for the sync, or it would miss its own
//     writes: [Partition.PendingSync].
//
// Without readers, such records wait for the leader's background sync. If that is switched off,
// the periodic check of the ISR starts one, or retention would never reach them.

// syncTimeout is how long readers wait for a high watermark that stands still. After that they get
// the durable records at once, so a stalled or full disk hides none of them.
const syncTimeout = 2 * time.Second

// readers is the part of a [Partition] that knows whether a leader has readers, and which records
// they may expect. Its rule is that a record which no producer waits for is synced once a reader
// could miss it. All fields change under the core's mu. The atomic ones let most reads do without
// that lock.
type readers struct {
	*partitionCore
	watermarks *watermarks
	// waiting says that a reader has read since the last wake, and may wait for the next append.
	waiting atomic.Bool
	// expected is the high watermark that a new reader may count on: the end of records that were
	// acknowledged from memory, or that an earlier leader may have served.
	expected atomic.Int64
	// deadline ends all waits for expected. It is zero if none has begun since the high watermark
	// last moved.
	deadline time.Time
}

// beginLocked notes that a leadership begins at an offset.
func (r *readers) beginLocked(epochStart int64) {
	r.expected.Store(epochStart)
	r.deadline = time.Time{}
}

func (r *readers) expectLocked(offset int64) { r.expected.Store(max(offset, r.expected.Load())) }

// wokenLocked notes that all readers are being woken. Those that still wait will read again.
func (r *readers) wokenLocked(highWatermarkMoved bool) {
	r.waiting.Store(false)
	if highWatermarkMoved {
		r.deadline = time.Time{}
	}
}

// appendedUnawaitedLocked notes an append that ends at an offset, and whose producer waits for no
// disk. It reports whether to start the sync all the same.
func (r *readers) appendedUnawaitedLocked(end int64) (sync bool) {
	alone := len(r.mu.state.Registration().ISR) == 1
	// A leader does not see the readers that wait at its followers, so it has to assume some.
	mayHaveReaders := r.waiting.Load() || r.set.o.ReadsAtFollowers && !alone
	sync = mayHaveReaders || r.config.Load().syncsEachBatch()
	// A lone leader's record would be visible at once if consumers waited for no disk, so a new
	// reader expects it. With followers, no client can count on a record before its round of
	// replication has ended. It is expected then only if no sync starts here, since a later reader
	// has to start that one.
	if alone || !sync {
		r.expectLocked(end)
	}
	return sync
}

// expectMarker has new readers of a lone replica wait for a transaction marker that ends at an
// offset. EndTxn responds before its markers are durable, as acks=1 does.
func (r *readers) expectMarker(epoch int32, end int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ledSinceLocked(epoch) == nil {
		r.expectLocked(end)
	}
}

// NoteReader starts the sync of all records that a leader has, and of those that are appended until
// subscribers are next told of [Committed]. [Partition.Read] calls it. A reader that waits without
// having read must call it itself. It does not block.
func (p *Partition) NoteReader() {
	if p.readers.waiting.Load() {
		return
	}
	p.mu.Lock()
	p.readers.waiting.Store(true)
	p.mu.Unlock()
	p.readers.syncUnawaited()
}

// syncUnawaited starts the sync of the records that no producer and no reader has waited for.
func (r *readers) syncUnawaited() {
	if r.expected.Load() <= r.watermarks.high() {
		return
	}
	var w wakes
	r.mu.Lock()
	if r.leadsDurablyLocked() {
		r.watermarks.wantLocked(r.expected.Load(), &w)
	}
	r.unlockAndWake(&w)
}

// leadsDurablyLocked reports whether the replica leads, and its high watermark waits for the disks.
func (r *readers) leadsDurablyLocked() bool {
	return r.IsLeader() && r.set.disks(r.config.Load()) == state.EveryoneWaits
}

// A PendingSync is a sync that a reader has to wait for. The zero value is one that has ended.
type PendingSync struct {
	p      *Partition
	epoch  int32
	offset int64
	// Deadline is when the reader goes on without it.
	Deadline time.Time
}

// PendingSync starts the sync of the records that a new reader expects and cannot see yet. It does
// not block. Call it before the read.
func (p *Partition) PendingSync() (s PendingSync) {
	if p.readers.expected.Load() <= p.HighWatermark() {
		return s
	}
	var w wakes
	p.mu.Lock()
	// A deadline needs a high watermark that is still to move, since only that resets it.
	if p.readers.expected.Load() > p.HighWatermark() && p.readers.leadsDurablyLocked() && !p.UnderMinISR() {
		if p.readers.deadline.IsZero() {
			p.readers.deadline = time.Now().Add(syncTimeout)
		}
		s = PendingSync{p, p.mu.since, p.readers.expected.Load(), p.readers.deadline}
		p.watermarks.wantLocked(s.offset, &w)
	}
	p.unlockAndWake(&w)
	return s
}

// HasEnded reports whether the reader need not wait any more. Before the deadline, a subscription
// to [Committed] fires when that changes.
func (s PendingSync) HasEnded(now time.Time) bool {
	return s.p == nil || s.p.HighWatermark() >= s.offset || !now.Before(s.Deadline) || !s.p.IsLeader()
}

// Await returns when the sync has ended, or ctx has.
func (s PendingSync) Await(ctx context.Context) {
	if s.HasEnded(time.Now()) {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, s.Deadline)
	defer cancel()
	_ = s.p.AwaitDurable(ctx, s.epoch, s.offset) // the reader gets what is durable, or its own error
}
