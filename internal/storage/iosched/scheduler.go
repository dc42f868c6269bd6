package iosched

import (
	"sync"
	"sync/atomic"
	"time"
)

// A Scheduler runs the [Machine] of one disk. It may be used by many goroutines, and needs no
// Close. A nil Scheduler lets all work begin at once.
//
// The holder of a [Permit] must not wait for another, nor for a lock whose holder may.
type Scheduler struct {
	origin time.Time
	piece  atomic.Int64 // as of the last operation, so that appends take no lock for it
	mu     struct {
		sync.Mutex
		machine *Machine
		waiting map[uint64]chan Op // by Op.ID
		armed   bool               // a timer will call expire
	}
}

// New returns the scheduler of a disk.
func New() *Scheduler {
	s := &Scheduler{origin: time.Now()}
	s.mu.machine, s.mu.waiting = NewMachine(), map[uint64]chan Op{}
	s.piece.Store(s.mu.machine.Piece(0))
	return s
}

// A Permit is the right to use the disk for one operation. It must be ended once.
type Permit struct {
	s  *Scheduler
	op Op
}

// Begin waits until an operation of so many bytes may begin. A commit never waits. Background work
// is to have at most [Scheduler.Piece] bytes, if it can be cut.
func (s *Scheduler) Begin(class Class, bytes int64) Permit {
	if s == nil {
		return Permit{}
	}
	var granted chan Op
	s.mu.Lock()
	now := time.Since(s.origin)
	op, begun := s.mu.machine.Submit(class, bytes, now)
	if !begun {
		granted = make(chan Op, 1)
		s.mu.waiting[op.ID] = granted
	}
	s.dispatchLocked(now)
	s.mu.Unlock()
	if !begun {
		op = <-granted
	}
	return Permit{s, op}
}

// End ends the operation, which has read or written so many bytes.
func (p Permit) End(bytes int64) {
	p.end(func(m *Machine, now time.Duration) { m.Finish(p.op, bytes, now) })
}

// Cancel ends an operation that has not used the disk after all.
func (p Permit) Cancel() { p.end(func(m *Machine, _ time.Duration) { m.Cancel(p.op) }) }

func (p Permit) end(tell func(m *Machine, now time.Duration)) {
	s := p.s
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Since(s.origin)
	tell(s.mu.machine, now)
	s.dispatchLocked(now)
}

// dispatchLocked wakes the operations that may begin. No send blocks: each channel has a slot.
func (s *Scheduler) dispatchLocked(now time.Duration) {
	for op, ok := s.mu.machine.Next(now); ok; op, ok = s.mu.machine.Next(now) {
		s.mu.waiting[op.ID] <- op
		delete(s.mu.waiting, op.ID)
	}
	if piece := s.mu.machine.Piece(now); piece != s.piece.Load() {
		s.piece.Store(piece)
	}
	if at, ok := s.mu.machine.Deadline(); ok && len(s.mu.waiting) > 0 && !s.mu.armed {
		s.mu.armed = true
		time.AfterFunc(at-now, s.expire)
	}
}

// expire wakes the operations that only overdue ones have held back.
func (s *Scheduler) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.armed = false
	s.dispatchLocked(time.Since(s.origin))
}

// Piece returns into how many bytes background work is to be cut. It is a power of two.
func (s *Scheduler) Piece() int64 {
	if s == nil {
		return mostPiece
	}
	return s.piece.Load()
}

// CommitDepth is [Machine.CommitDepth]. s must not be nil.
func (s *Scheduler) CommitDepth(class Class) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.machine.CommitDepth(class)
}

// IsFast is [Machine.IsFast]. s must not be nil.
func (s *Scheduler) IsFast() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.machine.IsFast()
}

// Stats returns the totals since [New]. s must not be nil.
func (s *Scheduler) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.machine.Stats(time.Since(s.origin))
}
