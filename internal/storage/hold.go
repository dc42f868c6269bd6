package storage

import (
	"context"
	"math"
	"time"

	"ottla/internal/base/sleep"
)

// A Cleanup is work that waits for the readers within the cluster.
type Cleanup int

// The kinds of cleanup.
const (
	Retention Cleanup = iota // by time
	Compaction
	cleanups
)

// A Hold says which records of a log are kept for tables and share groups. It is part of a [Basis].
// The zero value keeps none.
type Hold struct {
	log        *Log
	isNeeded   bool
	from       int64 // the first offset that a reader needs
	overridden bool  // by a disk that runs short
}

// holdOf returns the present hold on a log.
func (c *Confirmer) holdOf(l *Log) Hold {
	h := Hold{log: l}
	if c.Needed != nil {
		h.from, h.isNeeded = c.Needed(l)
	}
	h.overridden = h.isNeeded && l.space.short.Load() && l.holdTakesDisk()
	return h
}

// holdTakesDisk reports whether the disk would gain from ending the log's hold. It gains nothing
// from the deletion of records that are in remote storage, since local retention waits for no
// reader.
func (l *Log) holdTakesDisk() bool {
	return !l.remote.IsTiered() || l.remote.mayCompact.Load() || l.HeldBack(Retention).Due > max(l.remote.CopiedTo(), l.LocalStart())
}

// IsNeeded reports whether the log has a reader that cleanup waits for, or would if the disk had
// free space.
func (h Hold) IsNeeded() bool { return h.isNeeded }

// Limit returns the offset from which retention by time and compaction leave the log alone;
// math.MaxInt64 for none.
func (h Hold) Limit() int64 {
	if !h.isNeeded || h.overridden {
		return math.MaxInt64
	}
	return h.from
}

// A HeldBack says how a cleanup of a log has met a hold. It is zero if it has not.
type HeldBack struct {
	// Due is the offset up to which the cleanup would go without the hold; 0 if it does not wait.
	Due int64
	// The cleanup has been waiting for the readers to reach Goal from the time Since on. Readers
	// that keep up reach each goal soon, even if more is always due by then.
	Goal  int64
	Since time.Time
	// Override is the latest time that a short disk has ended the wait.
	Override Override
}

// An Override is a cleanup of the offsets from From up to To, which a reader may have needed.
type Override struct {
	From, To int64
	At       time.Time
}

// HeldBack returns how a cleanup has met a hold since the log was opened. It does not wait.
func (l *Log) HeldBack(c Cleanup) (held HeldBack) {
	if known := l.heldBack[c].Load(); known != nil {
		held = *known
	}
	if c == Compaction && !l.Config().CleanupCompact { // so no pass brings it up to date
		return HeldBack{Override: held.Override}
	}
	return held
}

// Note records up to which offset a cleanup would go now without the hold; 0 if it is not due.
func (h Hold) Note(c Cleanup, due int64, now time.Time) {
	if h.log == nil {
		return
	}
	old := h.log.HeldBack(c)
	next := HeldBack{Override: old.Override}
	if h.isNeeded && due > h.from {
		next.Due, next.Goal, next.Since = due, due, now
		if old.Goal > h.from {
			next.Goal, next.Since = old.Goal, old.Since
		}
		if h.overridden {
			next.Override = Override{From: h.from, To: due, At: now}
		}
	}
	if next != old {
		h.log.heldBack[c].Store(&next)
	}
}

// limitExpiry takes from what retention has chosen the segments that only their age would delete,
// and that a reader needs. A tiered log keeps its choice, since its records stay in remote storage.
func (h Hold) limitExpiry(e expiry) (expiry, error) {
	l := h.log
	if l.remote.IsTiered() {
		return e, nil
	}
	h.Note(Retention, e.start, e.at)
	if e.local <= h.Limit() {
		return e, nil
	}
	if err := l.lock(); err != nil {
		return expiry{}, err
	}
	defer l.unlock()
	deleted := l.segments.countRolledBelow(l.StartOffset())
	n, err := l.past(deleted, e.at, e.hw, l.Config().RetentionBytes, -1)
	if n = max(n, l.segments.countBelow(h.Limit())); err != nil || n <= deleted {
		return expiry{}, err
	}
	to := l.segments.nextOffset(*l.segments.Load(), n-1)
	e.start, e.local = min(e.start, to), min(e.local, to)
	return e, nil
}

// limitDirt is [Log.dirt] for the segments that no reader needs.
func (h Hold) limitDirt(now time.Time, hw int64) (dirt, error) {
	d, err := h.log.dirt(now, hw)
	if err != nil {
		return d, err
	}
	var due int64
	if d.due {
		due = d.end
	}
	if h.Note(Compaction, due, now); due <= h.Limit() {
		return d, nil
	}
	return h.log.dirt(now, min(hw, h.Limit()))
}

// shortMargin is how many times the default reserve is still free, beside the reserve itself, when
// a disk runs short. Retention then has time to act before records are refused, and compaction has
// space for its copies.
const shortMargin = 4

// noteShort records whether the disk runs short. When that begins, retention that is waiting for a
// reader does not wait for its next pass.
func (w *spaceWatch) noteShort(total uint64, aboveReserve int64, refused bool) {
	short := refused || w.full.Load() || aboveReserve < shortMargin*int64(min(total/100, mostReserved))
	if wasShort := w.space.short.Swap(short); short && !wasShort {
		sleep.Wake(w.ranShort)
	}
}

// overrideHolds makes a pass of retention for each value of ranShort, if a log is held back.
func (d *Dir) overrideHolds(ctx context.Context, ranShort <-chan struct{}) {
	for awaitWake(ctx, ranShort) {
		for _, l := range d.Logs() {
			if l.HeldBack(Retention).Due > 0 {
				_ = d.retain(ctx) // the next regular pass meets the same error, and reports it
				break
			}
		}
	}
}
