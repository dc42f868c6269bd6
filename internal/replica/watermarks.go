package replica

import (
	"math"
	"time"

	"ottla/internal/base/seqlock"
	"ottla/internal/replica/ages"
	"ottla/internal/storage"
)

// watermarks publishes how far a replica's records are committed, stable and durable, and wakes the
// requests that wait for that. Package state decides where those offsets are.
//
// Its rule is that a change of an offset, its publication and the collection of its wakes share one
// hold of the core's mu. So a request either sees the new offset, or is woken for it. The offsets
// must not stay beyond the log end either, which is why truncations go through this part too.
type watermarks struct {
	*partitionCore
	readers *readers
	// bounds is read without a lock. The core's mu guards its changes, and all fields below.
	bounds seqlock.Value[bounds]
	// ends has the positions of the last appends, because the high watermark will be at one of
	// them. It is nil as long as the high watermark keeps up.
	ends    *[keptEnds]storage.Position
	next    int       // index of the oldest in ends
	ages    ages.Ring // times of appends, as durations since Set.started
	waiters waiterList
	subs    subscriptionList
}

// keptEnds is the number of log ends whose position a partition remembers. If the high watermark
// lags further behind, each read has to look it up in the index.
const keptEnds = 32

// bounds has the offsets up to which consumers may read, and up to which producers with acks=all
// have their answers. It changes under Partition.mu.
type bounds struct {
	hw, lso storage.Position
	durable int64
}

// lastStable returns the last stable offset of a log that begins at offset start. The beginning of
// an open transaction may be deleted. Source: Kafka's UnifiedLog.maybeIncrementFirstUnstableOffset.
func (b bounds) lastStable(start int64) int64 { return max(b.lso.Offset, start) }

// high returns the high watermark. It takes no lock.
func (m *watermarks) high() int64 { return m.bounds.Load().hw.Offset }

// beginLocked publishes the offsets of a log that has just been opened.
func (m *watermarks) beginLocked() {
	m.ages.Begin(m.mu.log.End().Offset, time.Since(m.set.started))
	start := m.positionLocked(m.mu.state.HighWatermark())
	m.bounds.Store(bounds{hw: start, lso: start})
}

// failLocked ends all waits with an error, and wakes all subscribers.
func (m *watermarks) failLocked(err error, w *wakes) {
	m.waiters.reached(math.MaxInt64, err, w)
	m.subs.fire(w, everything)
}

// movedLocked publishes that the high watermark or the durable offset has moved.
func (m *watermarks) movedLocked(w *wakes) {
	was := m.bounds.Load()
	if m.mu.state.HighWatermark() != was.hw.Offset {
		m.publishBoundsLocked(w)
		return
	}
	// Only the durable offset has moved, as it can where consumers wait for no disk. They have
	// nothing new to read, so only the producers and the subscribers to that offset are woken.
	m.bounds.Store(bounds{was.hw, was.lso, m.mu.state.DurableOffset()})
	m.acknowledgeLocked(was.durable, w)
}

// publishBoundsLocked updates the offsets up to which consumers may read, and collects the
// functions that wake waiters.
func (m *watermarks) publishBoundsLocked(w *wakes) {
	hw := m.positionLocked(m.mu.state.HighWatermark())
	firstUnstable := m.mu.log.Producers().FirstUnstable
	if m.view.Load().mirrored.IsReadOnly() {
		// The source may never send the marker of an open transaction whose records are all
		// deleted. If that transaction counted, the last stable offset would stand still for ever.
		firstUnstable = m.mu.log.Producers().FirstUnstableMirrored
	}
	lso, unstable := firstUnstable(hw.Offset)
	if !unstable || lso.Offset > hw.Offset {
		lso = hw
	}
	was := m.bounds.Load()
	m.bounds.Store(bounds{hw, lso, m.mu.state.DurableOffset()})
	m.acknowledgeLocked(was.durable, w)
	m.readers.wokenLocked(hw.Offset != was.hw.Offset)
	m.subs.fire(w, Committed)
}

// publishStable publishes the last stable offset after transactions may have been resolved.
func (m *watermarks) publishStable() {
	var w wakes
	m.mu.Lock()
	if m.servesLocked() {
		m.publishBoundsLocked(&w)
	}
	m.unlockAndWake(&w)
}

// acknowledgeLocked wakes those who wait for the durable offset, which was at was before.
func (m *watermarks) acknowledgeLocked(was int64, w *wakes) {
	durable := m.mu.state.DurableOffset()
	if durable == was {
		return
	}
	if first := m.waiters.first; first != nil && first.offset <= durable {
		m.waiters.reached(durable, m.enoughReplicasLocked(), w)
	}
	news := Durable
	if r := m.mu.state.Registration(); len(r.ISR) < len(r.Replicas) {
		// A follower joins the ISR only once its log is synced up to the durable offset. Its fetch
		// may be waiting with all records, and has to return to be told how far to sync.
		news |= LogEnd
	}
	m.subs.fire(w, news)
}

// enoughReplicasLocked returns an error if too few replicas are in sync. An append with acks=all
// checks that at the end. Source: Kafka's Partition.checkEnoughReplicasReachOffset.
func (m *watermarks) enoughReplicasLocked() error {
	minISR := m.config.Load().minISR(m.mu.target)
	if !m.mu.state.UnderMinISR(minISR) {
		return nil
	}
	return &NotEnoughReplicasError{ISR: len(m.mu.state.Registration().ISR), MinISR: minISR, AfterAppend: true}
}

// wantLocked has all replicas sync their logs up to offset, if they were not asked to when the
// records were appended: a producer may have sent them with acks=1 before.
func (m *watermarks) wantLocked(offset int64, w *wakes) {
	if !m.config.Load().isDurable() || !m.mu.state.Want(offset) {
		return
	}
	log := m.mu.log
	w.add(func() { log.SyncTo(offset) })
	m.subs.fire(w, LogEnd)
}

// logStartMoved wakes the fetch sessions, because their answers have the log start offset.
func (m *watermarks) logStartMoved() {
	var w wakes
	m.mu.Lock()
	m.subs.fire(&w, everything)
	m.unlockAndWake(&w)
}

// positionLocked returns the position of an offset, if that is one of the last log ends.
func (m *watermarks) positionLocked(offset int64) storage.Position {
	if end := m.mu.log.End(); end.Offset == offset {
		return end
	}
	if end := m.mu.log.DurableEnd(); end.Offset == offset && end.Pos >= 0 {
		return end
	}
	if m.ends == nil {
		return storage.Position{Offset: offset, Pos: -1}
	}
	for _, end := range m.ends {
		if end.Offset == offset && offset > 0 {
			return end
		}
	}
	return storage.Position{Offset: offset, Pos: -1}
}

func (m *watermarks) rememberLocked(end storage.Position) {
	if m.ends == nil {
		m.ends = new([keptEnds]storage.Position)
	}
	m.ends[m.next] = end
	m.next = (m.next + 1) % keptEnds
}
