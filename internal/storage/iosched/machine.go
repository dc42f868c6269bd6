// Package iosched shares one disk between the commits that somebody waits for, and all other work.
//
// A disk serves requests in the order of their arrival, so a commit waits for all that is in
// flight. Commits are therefore never queued. All other work is cut into pieces, and only a window
// of them is in flight at a time. The window follows from the latency of commits, and so needs no
// setting. Classes of work take turns by the bytes that they have had, and none starves.
//
// [Machine] has the rules, and limits.go how it learns. Neither does I/O or reads a clock.
// [Scheduler] adds a lock and the waiting.
//
// Sources: Linux's Kyber limits the depth of other requests by the latency of synchronous ones.
// Seastar's fair queue gives each request a cost, and serves the class that has had the least.
// CockroachDB's admission control makes the heavy writer wait before its work reaches the disk.
package iosched

import (
	"slices"
	"time"
)

// requestBytes is what an operation costs besides its bytes. Volumes limit requests as well as
// bytes, at some tens of kB for each request.
const requestBytes = 32 << 10

// overdueAfter is how long background work counts against the window. An operation that takes
// longer probably hangs, as on a bad block, and must not keep all others from the disk.
const overdueAfter = time.Second

// An Op is one use of the disk.
type Op struct {
	ID    uint64 // unique in its Machine
	Class Class
	Bytes int64

	submitted, began time.Duration
	// What else was in flight when it began: commits, and the cost of background work.
	commits    int
	background int64
}

func (op *Op) cost() int64 { return op.Bytes + requestBytes }

// A Machine decides when operations may begin. Its times count from any fixed moment, and must not
// go back. Use [NewMachine].
type Machine struct {
	limits limits
	lastID uint64

	commits     int   // in flight
	commitBytes int64 // of those
	background  int64 // cost of counted
	counted     []Op  // background work in flight that is not overdue, the oldest first

	queues [Classes][]Op
	// served is the cost that each class has had. A class that was idle catches up to virtualTime,
	// that of the class that began last: it saves up no credit.
	served      [Classes]int64
	virtualTime int64

	stats          Stats
	waitingClients int           // queued operations that delay clients
	congestedSince time.Duration // when that became positive
}

// Stats are the totals of a disk, and its present limits.
type Stats struct {
	Classes [Classes]ClassStats
	// Congested is the time in which clients have waited for their turn at the disk.
	Congested time.Duration
	// Window is how many bytes of background work may be in flight.
	Window int64
	// Waiting is how many operations are queued.
	Waiting int
}

// IsStuckSince reports whether operations have been queued since an earlier moment, and none has
// ended or left its queue.
func (s Stats) IsStuckSince(earlier Stats) bool {
	return earlier.Waiting > 0 && s.Waiting >= earlier.Waiting && s.Classes == earlier.Classes
}

// ClassStats are the totals of one class.
type ClassStats struct {
	Operations, Bytes int64         // that have ended
	Queued            time.Duration // of all operations together
}

// NewMachine returns the machine of a disk of which nothing is known.
func NewMachine() *Machine { return &Machine{limits: newLimits()} }

// Submit adds an operation of so many bytes. Unless it has begun, [Machine.Next] returns it later.
func (m *Machine) Submit(class Class, bytes int64, now time.Duration) (op Op, begun bool) {
	m.lastID++
	op = Op{ID: m.lastID, Class: class, Bytes: bytes, submitted: now}
	if class.IsCommit() {
		m.begin(&op, now)
		return op, true
	}
	if len(m.queues[class]) == 0 {
		m.served[class] = max(m.served[class], m.virtualTime)
	}
	if _, queued := m.nextClass(); !queued && m.fits(&op, now) {
		m.begin(&op, now)
		return op, true
	}
	m.queues[class] = append(m.queues[class], op)
	m.limits.wasLimited = true
	m.countWaiting(class, 1, now)
	return op, false
}

// Next begins a queued operation, if one may. After each other change, and at the time of
// [Machine.Deadline], it is to be called until ok is false.
func (m *Machine) Next(now time.Duration) (op Op, ok bool) {
	for len(m.counted) > 0 && now-m.counted[0].began >= overdueAfter {
		m.uncount(0)
	}
	class, queued := m.nextClass()
	if !queued {
		return op, false
	}
	if op = m.queues[class][0]; !m.fits(&op, now) {
		m.limits.wasLimited = true
		return op, false
	}
	m.queues[class] = m.queues[class][1:]
	m.countWaiting(class, -1, now)
	m.begin(&op, now)
	return op, true
}

// Deadline returns when the oldest operation in the window is overdue. ok is false if there is
// none.
func (m *Machine) Deadline() (at time.Duration, ok bool) {
	if len(m.counted) == 0 {
		return 0, false
	}
	return m.counted[0].began + overdueAfter, true
}

// Finish ends an operation that has begun. bytes is how many it has moved after all.
func (m *Machine) Finish(op Op, bytes int64, now time.Duration) {
	m.Cancel(op)
	s := &m.stats.Classes[op.Class]
	s.Operations, s.Bytes = s.Operations+1, s.Bytes+bytes
	m.limits.observe(&op, bytes, now)
}

// Cancel ends an operation that has begun, and learns nothing from it.
func (m *Machine) Cancel(op Op) {
	if op.Class.IsCommit() {
		m.commits--
		m.commitBytes -= op.Bytes
	} else if i := slices.IndexFunc(m.counted, func(c Op) bool { return c.ID == op.ID }); i >= 0 {
		m.uncount(i)
	}
}

// uncount takes an operation out of the window.
func (m *Machine) uncount(i int) {
	m.background -= m.counted[i].cost()
	m.counted = slices.Delete(m.counted, i, i+1)
}

// Piece returns into how many bytes background work is to be cut. It is a power of two.
func (m *Machine) Piece(now time.Duration) int64 { return m.limits.piece(now) }

// CommitDepth returns how many commits of the journal may overlap, in the class Commit or
// BulkCommit.
func (m *Machine) CommitDepth(class Class) int { return m.limits.commitDepth(class) }

// IsFast reports whether the disk is known to commit so quickly that overlapping gains nothing.
func (m *Machine) IsFast() bool { return m.limits.isFast() }

// Stats returns the totals up to now.
func (m *Machine) Stats(now time.Duration) Stats {
	s := m.stats
	if s.Window = m.limits.window(now); m.waitingClients > 0 {
		s.Congested += now - m.congestedSince
	}
	for _, queue := range m.queues {
		s.Waiting += len(queue)
	}
	return s
}

// nextClass returns the class with queued operations that has had the least.
func (m *Machine) nextClass() (next Class, ok bool) {
	for class := range Classes {
		if len(m.queues[class]) > 0 && (!ok || m.served[class] < m.served[next]) {
			next, ok = class, true
		}
	}
	return next, ok
}

// fits reports whether at least half of op is within the window. One operation always is.
func (m *Machine) fits(op *Op, now time.Duration) bool {
	return m.background == 0 || m.background+op.cost()/2 <= m.limits.window(now)
}

func (m *Machine) begin(op *Op, now time.Duration) {
	op.began, op.commits, op.background = now, m.commits, m.background
	if op.Class.IsCommit() {
		m.commits++
		m.commitBytes += op.Bytes
		if op.Class != Metadata {
			m.limits.commitBegins(m.commitBytes, now)
		}
		return
	}
	m.background += op.cost()
	m.counted = append(m.counted, *op)
	m.virtualTime = m.served[op.Class]
	m.served[op.Class] += op.cost()
	m.stats.Classes[op.Class].Queued += now - op.submitted
}

func (m *Machine) countWaiting(class Class, change int, now time.Duration) {
	if !class.delaysClients() {
		return
	}
	if m.waitingClients == 0 {
		m.congestedSince = now
	}
	if m.waitingClients += change; m.waitingClients == 0 {
		m.stats.Congested += now - m.congestedSince
	}
}
