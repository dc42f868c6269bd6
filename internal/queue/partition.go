package queue

import (
	"container/list"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/duty"
	"ottla/internal/base/sleep"
	"ottla/internal/coordinator/share"
	"ottla/internal/protocol"
	"ottla/internal/queue/state"
)

var (
	errDropped = fmt.Errorf("%w: this broker has stopped serving the partition to the group; fetch again", kerr.NotLeaderForPartition)
	errNoLocks = fmt.Errorf("%w: this broker knows of no locks in the partition; the records will be delivered again", kerr.InvalidRecordState)
)

// tick is the least time between two searches for locks and delays that have ended.
const tick = 10 * time.Millisecond

// leastClockStep is the least change of the system's clock, in ms, that is taken for one.
const leastClockStep = 100

// A partition is a share-partition while it is in use. Requests acquire and acknowledge on their
// own goroutines. The partition's goroutine does all that waits, see run.
type partition struct {
	set     *Set
	key     share.Key
	log     Log
	began   time.Time
	ctx     context.Context // its cause says why the partition is dropped
	cancel  context.CancelCauseFunc
	kicks   chan struct{} // has a token when run may have work
	users   atomic.Int32  // entries of sessions; changed under set.mu
	letters duty.Task     // the writing of dead letters

	mu struct {
		sync.Mutex
		state    *state.Partition // nil while it is loaded, and once it is dropped
		dropped  error
		settings keptSettings
		held     int64 // bytes of state that set.held counts
		alarm    int64 // state.Due as run last saw it
		zero     int64 // began, by the system's clock as state last saw it; see timeLocked
		// unanchored says that the coordinator does not have the start offset of a new group yet.
		// Nothing is delivered meanwhile: the next leader would choose a later one.
		unanchored   bool
		writing      *Receipt // of the write that is under way
		unwritten    *Receipt // of the next write
		archiving    bool     // a goroutine writes dead letters
		archiveFails bool     // its last letterAttempts have failed
		lookingAhead bool     // a goroutine keeps holdUp up to date
		holdUp       HoldUp
		missed       protocol.Miss // what the next write skips

		chunk   *chunk // what was read last, while it has records to acquire
		reading bool   // a fetch reads the next chunk
		news    int64  // how often the log has had news
		dry     int64  // an offset at which the log has nothing until its next news; -1 for none
		// The fetches that wait, as *claim. The patient ones want more than one byte. They are
		// woken only if no other waits, since they may leave the records where they are.
		eager, patient list.List
	}
}

func newPartition(s *Set, key share.Key, log Log) *partition {
	p := &partition{set: s, key: key, log: log, began: time.Now(), kicks: make(chan struct{}, 1)}
	p.ctx, p.cancel = context.WithCancelCause(s.ctx)
	p.mu.dry, p.mu.zero = -1, p.began.UnixMilli()
	return p
}

// timeLocked returns a time for the state, and tells that if the system's clock was set. Otherwise
// all locks would end at once, or last for as long as the clock was set back.
func (p *partition) timeLocked(now time.Time) int64 {
	zero := now.UnixMilli() - now.Sub(p.began).Milliseconds()
	if by := zero - p.mu.zero; max(by, -by) >= leastClockStep && p.mu.state != nil {
		p.mu.state.ClockWasSet(by)
		p.mu.zero = zero
	}
	return now.UnixMilli()
}

func (p *partition) kick() { sleep.Wake(p.kicks) }

// lock locks p.mu, and brings the state up to date with the settings and the log start offset.
func (p *partition) lock() {
	p.mu.Lock()
	changed := p.mu.settings.refresh(p.set, p.key.Group)
	if p.mu.state == nil {
		return
	}
	if changed {
		p.mu.state.SetLimits(p.mu.settings.Limits)
		p.mu.dry = -1
		p.keepLocked(nil)
	}
	start, _ := p.log.Bounds(false)
	p.noteMissedLocked(start)
	p.mu.state.SkipTo(start)
	p.weighLocked()
}

// weighLocked counts the memory of the state, and tells the state how much all have left.
func (p *partition) weighLocked() {
	m, bytes := p.mu.state, int64(0)
	if m != nil {
		bytes = m.Bytes()
	}
	if bytes != p.mu.held {
		p.set.held.Add(bytes - p.mu.held)
		p.mu.held = bytes
	}
	if m != nil {
		m.SetSpare(p.set.o.Memory - p.set.held.Load())
	}
}

// unlock unlocks p.mu. It wakes run if that has work, and one fetch if there are records for it.
func (p *partition) unlock() {
	p.weighLocked()
	m := p.mu.state
	work := m != nil && (p.mustStoreLocked() || m.Due() < p.mu.alarm || p.mustLookAheadLocked())
	var next *claim
	if _, ok := p.offeredLocked(); ok {
		next = p.dequeueLocked()
	}
	p.mu.Unlock()
	if work {
		p.kick()
	}
	if next != nil {
		next.fetch.wake()
	}
}

// offeredLocked returns the offset from which a new fetch could get records right now.
func (p *partition) offeredLocked() (offset int64, ok bool) {
	if p.mu.state == nil || p.mu.unanchored || p.mu.reading {
		return 0, false
	}
	offset, ok = p.mu.state.First()
	return offset, ok && p.readableLocked(offset)
}

func (p *partition) readableLocked(offset int64) bool {
	_, end := p.log.Bounds(p.mu.settings.ReadCommitted)
	return offset < end && offset != p.mu.dry
}

// dequeueLocked takes the fetch whose turn it is out of the line. It returns nil if none waits.
func (p *partition) dequeueLocked() *claim {
	first := p.mu.eager.Front()
	if first == nil {
		first = p.mu.patient.Front()
	}
	if first == nil {
		return nil
	}
	c := first.Value.(*claim)
	c.leaveLocked()
	return c
}

// wakeAll wakes all fetches that wait.
func (p *partition) wakeAll() {
	var all []*claim
	p.mu.Lock()
	for c := p.dequeueLocked(); c != nil; c = p.dequeueLocked() {
		all = append(all, c)
	}
	p.mu.Unlock()
	for _, c := range all {
		c.fetch.wake()
	}
}

// logChanged is called by whoever has changed the log, so it does not block.
func (p *partition) logChanged() {
	if err := p.log.Leads(); err != nil {
		p.cancel(err)
		return
	}
	p.lock()
	p.mu.news++
	p.mu.dry = -1
	p.unlock()
}

func (p *partition) acknowledge(member string, acks []state.Acknowledgement, wake func()) (*Receipt, error) {
	p.lock()
	defer p.unlock()
	if p.mu.state == nil {
		return nil, errNoLocks
	}
	if err := p.mu.state.Acknowledge(member, acks, p.timeLocked(time.Now())); err != nil {
		return nil, err
	}
	return p.receiptLocked(wake), nil
}

// releaseAll releases the records of a member. It leaves it to run to wake a fetch for them.
func (p *partition) releaseAll(member string) {
	p.lock()
	if p.mu.state != nil {
		p.mu.state.ReleaseAll(member, p.timeLocked(time.Now()))
	}
	p.mu.Unlock()
	p.kick()
}

// run is the life of the partition.
func (p *partition) run() {
	defer p.log.Subscribe(p.logChanged)()
	p.logChanged() // the leadership may have ended already
	stateEpoch, err := p.load()
	if err == nil {
		err = p.serve(stateEpoch)
	}
	switch {
	case p.set.ctx.Err() != nil:
		err = errDropped
	case p.ctx.Err() != nil:
		err = context.Cause(p.ctx)
	}
	p.drop(err)
}

// serve ends locks and delays, and stores what has changed. It returns why it has stopped.
func (p *partition) serve(stateEpoch int32) error {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		due := p.expire()
		if err := p.store(stateEpoch); err != nil {
			return err
		}
		if p.retire(stateEpoch) {
			return errDropped
		}
		wait := min(due-time.Now().UnixMilli(), time.Minute.Milliseconds()) // the clock may be set meanwhile
		timer.Reset(max(time.Duration(wait)*time.Millisecond, tick))
		select {
		case <-p.kicks:
		case <-timer.C:
		case <-p.ctx.Done():
			return p.ctx.Err()
		}
	}
}

// expire does what is due, and returns when more will be.
func (p *partition) expire() (due int64) {
	p.lock()
	defer p.unlock()
	m := p.mu.state
	m.Expire(p.timeLocked(time.Now()))
	if m.Counts().Archiving > 0 && !p.mu.archiving {
		p.mu.archiving = true
		p.set.wait.Go(p.archive)
	}
	if p.mustLookAheadLocked() {
		p.mu.lookingAhead = true
		p.set.wait.Go(p.lookAhead)
	}
	p.mu.alarm = m.Due()
	return p.mu.alarm
}

// retire takes the partition out of the set if no session uses it and nothing is left to do. The
// offsets of a group without members may be altered, so its next member has them read again.
func (p *partition) retire(stateEpoch int32) bool {
	if p.users.Load() > 0 {
		return false
	}
	p.set.mu.Lock()
	defer p.set.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.mu.state.Counts()
	if p.users.Load() > 0 || n.Acquired > 0 || n.Archiving > 0 && !p.mu.archiveFails || p.mustStoreLocked() {
		return false
	}
	delete(p.set.mu.partitions, p.key)
	p.set.backoffs.put(p.key, stateEpoch, p.mu.state.Retries(p.timeLocked(time.Now())))
	p.countLocked()
	p.mu.state = nil
	return true
}

// drop forgets the partition, and answers all who wait for it with err.
func (p *partition) drop(err error) {
	p.cancel(err)
	p.set.mu.Lock()
	p.mu.Lock()
	if p.set.mu.partitions[p.key] == p {
		delete(p.set.mu.partitions, p.key)
	}
	p.countLocked()
	p.mu.state, p.mu.dropped = nil, err
	p.keepLocked(nil)
	p.weighLocked()
	writing, unwritten := p.mu.writing, p.mu.unwritten
	p.mu.Unlock()
	p.set.mu.Unlock()
	writing.finish(err)
	unwritten.finish(err)
	p.wakeAll()
}
