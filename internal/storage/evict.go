package storage

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/storage/segment"
)

// An evictor deletes the oldest segments of a directory whose disk is full: those that remote
// storage has, those that are too large for retention.bytes to act, and with
// ottla.disk.emergency.retention others too. It has a goroutine of its own, because it waits for
// the controllers and the spaceWatch must not.
type evictor struct {
	*Dir
	wake   chan struct{} // one slot
	wanted atomic.Int64  // bytes, as of the last request
	// freeing is how many bytes were evicted, the last of them at the time freed. The disk may not
	// have them back yet: see slowToFree.
	freeing int64
	freed   time.Time
}

// slowToFree is how long a disk may take to have the room of deleted files back: file systems do
// that in the background, and a reader may have them open.
const slowToFree = 30 * time.Second

// request asks for so many bytes of free space. It does not wait.
func (e *evictor) request(bytes int64) {
	e.wanted.Store(bytes)
	sleep.Wake(e.wake)
}

func (e *evictor) run(ctx context.Context) {
	for awaitWake(ctx, e.wake) {
		e.evict(ctx)
	}
}

// An eviction is a segment that was chosen.
type eviction struct {
	Basis
	next      int64 // the first offset after it
	copied    bool  // remote storage has it, so the log start stays
	oversized bool  // see isOversized
}

// evict is one pass, in the steps of a [Confirmer]. What it leaves, the next request tries again.
func (e *evictor) evict(ctx context.Context) {
	if time.Since(e.freed) > slowToFree {
		e.freeing = 0
	}
	chosen, lacking := e.choose(e.wanted.Load()-e.freeing, e.o.Space().Emergency)
	e.rollLargest(lacking, e.o.Space().Emergency)
	if len(chosen) == 0 || e.o.Confirmer.Barrier(ctx) != nil {
		return
	}
	emergency := e.o.Space().Emergency // a setting of the broker, which no Basis covers
	for _, c := range chosen {
		if !c.Holds() || !c.copied && !c.oversized && !emergency {
			continue
		}
		size, err := c.log.evictFirst(c)
		if err != nil || size == 0 {
			continue
		}
		c.log.logger.Warn("the disk is full: deleted the oldest segment, which remote storage has, or which retention.bytes or ottla.disk.emergency.retention gives up",
			"bytes", size, "logStartOffset", c.log.StartOffset(), "localStartOffset", c.log.LocalStart())
		e.freeing, e.freed = e.freeing+size, time.Now()
	}
	e.janitor.removeAll()
}

// A candidate is a log with the segments that are not chosen yet.
type candidate struct {
	Basis
	segments []*segment.Segment
	hw       int64
}

// choose returns the segments with the oldest records in the directory, oldest first, until they
// have so many bytes or no other may go. lacking is how many of the bytes they do not have.
func (e *evictor) choose(wanted int64, emergency bool) (chosen []eviction, lacking int64) {
	if wanted <= 0 {
		return nil, 0
	}
	var candidates []*candidate
	hw := e.HighWatermarks()
	for _, l := range e.Logs() {
		if basis, ok := e.o.Confirmer.Basis(l); ok {
			candidates = append(candidates, &candidate{basis, *l.segments.Load(), hw[l.tp]})
		}
	}
	for wanted > 0 {
		c := withOldest(candidates, emergency)
		if c == nil {
			break
		}
		next := c.segments[1].Base
		chosen = append(chosen, eviction{c.Basis, next, c.log.remote.isCopied(next), c.log.isOversized(c.segments[0])})
		wanted, c.segments = wanted-c.segments[0].Size(), c.segments[1:]
	}
	return chosen, wanted
}

// rollLargest seals the largest active segments that a later pass could delete, until they have so
// many bytes. No append rolls them on a full disk, and a log may have no other segment. A roll
// deletes nothing, so it needs no confirmation.
func (e *evictor) rollLargest(wanted int64, emergency bool) {
	if wanted <= 0 {
		return
	}
	var logs []*Log
	sizes := map[*Log]int64{}
	for _, l := range e.Logs() {
		c, segments := l.Config(), *l.segments.Load()
		uploads := c.Remote && !c.CopyDisabled
		mayGo := uploads || emergency && c.CleanupDelete || l.isOversized(segments[0])
		if mayGo && !c.Essential && len(segments) == 1 { // else an earlier segment has to go first
			logs, sizes[l] = append(logs, l), segments[0].Size()
		}
	}
	slices.SortFunc(logs, func(a, b *Log) int { return cmp.Compare(sizes[b], sizes[a]) })
	for _, l := range logs {
		if wanted <= 0 || sizes[l] == 0 {
			return
		}
		// After an error the next request tries again. A disk that has failed has said why.
		if l.sealIf(func(a *segment.Active) bool { return a.Size() > 0 }) == nil {
			wanted -= sizes[l]
		}
	}
}

// usualBatchBytes is by how much a segment may exceed segment.bytes without having been written
// under other settings: it takes at least one batch.
const usualBatchBytes = 1 << 20

// isOversized reports whether a segment was written before retention.bytes was lowered, and alone
// exceeds it. Retention keeps such a segment until that many bytes have followed it, which they
// cannot on a full disk. So it goes then, although the log is left with less than its limit.
func (l *Log) isOversized(s *segment.Segment) bool {
	c := l.Config()
	isLimited := c.CleanupDelete && c.RetentionBytes >= 0 && !l.remote.IsTiered()
	return isLimited && s.Size()-usualBatchBytes > max(c.SegmentBytes, c.RetentionBytes)
}

// withOldest returns the candidate whose first segment is to go next, nil if there is none.
func withOldest(candidates []*candidate, emergency bool) (oldest *candidate) {
	least := int64(math.MaxInt64)
	for _, c := range candidates {
		if !c.expendable(emergency) {
			continue
		}
		t, err := c.log.segments.retentionTime(c.segments[0])
		if err == nil && t < least {
			oldest, least = c, t
		}
	}
	return oldest
}

// expendable reports whether the first segment may go when the disk is full. It has to be sealed,
// and below the high watermark. Then it may if it is flushed and remote storage has it; if it is
// oversized; or in an emergency, if the topic's records expire anyway. [Log.deleteOldest] may keep
// a segment with an open transaction until its flush. Choosing that one would keep other logs from
// freeing the space.
func (c *candidate) expendable(emergency bool) bool {
	if c.log.dir.usable() != nil || c.config.Essential || len(c.segments) < 2 || c.segments[0].Active() != nil || c.segments[1].Base > c.hw {
		return false
	}
	next := c.segments[1].Base
	isFlushed := next <= c.log.RecoveryPoint()
	if c.log.remote.isCopied(next) {
		return isFlushed
	}
	isGivenUp := emergency && c.config.CleanupDelete || c.log.isOversized(c.segments[0])
	return isGivenUp && (isFlushed || !c.log.producers.hasTxnAcross(next))
}

// evictFirst deletes the first segment, if the confirmed choice covers it, and returns its size.
func (l *Log) evictFirst(chosen eviction) (size int64, err error) {
	if err := l.lockBoth(); err != nil {
		return 0, err
	}
	defer l.unlockBoth()
	segments := *l.segments.Load()
	if len(segments) < 2 || segments[1].Base > chosen.next {
		return 0, nil
	}
	if !l.remote.isCopied(segments[1].Base) {
		if chosen.copied {
			return 0, nil
		}
		l.raiseStart(segments[1].Base)
	}
	if deleted, err := l.deleteOldest(1); deleted == 0 {
		return 0, err
	}
	return segments[0].Size(), nil
}
