package replica

import (
	"context"
	"sync/atomic"
)

// A Waiter waits until the durable offset has passed an append. Its owner embeds it, so that
// waiting allocates nothing. The zero value is ready for [Partition.Await], and so is a Waiter
// whose wait is over or cancelled. One goroutine at a time may call its methods.
type Waiter struct {
	m          *watermarks
	offset     int64
	wake       func()
	prev, next *Waiter // guarded by m.mu
	queued     bool    // guarded by m.mu
	err        error   // valid once the wait is over
}

// Await starts to wait until the durable offset is at least offset, which is a batch's last offset
// plus 1: until acks=all may be answered. epoch is the leader epoch of the append. Await returns
// true if the wait is already over; [Waiter.Done] then returns the result.
//
// Otherwise woken is called once, when the durable offset is there or the leadership has ended. It
// is called with no lock held, by the goroutine that caused this, so it must not block. It may
// still be called after Cancel.
func (p *Partition) Await(w *Waiter, epoch int32, offset int64, woken func()) (over bool) {
	w.m, w.offset, w.wake, w.err = &p.watermarks, offset, woken, nil
	var news wakes
	p.mu.Lock()
	switch err := p.ledSinceLocked(epoch); {
	case err != nil:
		w.err, over = err, true
	case p.mu.state.DurableOffset() >= offset:
		w.err, over = p.watermarks.enoughReplicasLocked(), true
	default:
		p.watermarks.waiters.add(w)
		p.watermarks.wantLocked(offset, &news)
	}
	p.unlockAndWake(&news)
	return over
}

// AwaitDurable is [Partition.Await] for a caller that can block. Errors are those of [Waiter.Done]
// and of ctx.
func (p *Partition) AwaitDurable(ctx context.Context, epoch int32, offset int64) error {
	var w Waiter
	woken := make(chan struct{})
	if !p.Await(&w, epoch, offset, func() { close(woken) }) {
		select {
		case <-woken:
		case <-ctx.Done():
			w.Cancel()
			return ctx.Err()
		}
	}
	_, err := w.Done()
	return err
}

// LedSince returns nil if this replica leads, and no other has since a leader epoch. Errors are
// *NotLeaderError, ErrUnknownPartition, ErrClosed and *OfflineError.
func (p *Partition) LedSince(epoch int32) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.ledSinceLocked(epoch)
}

// Done reports whether the wait is over. The error says why the records were not committed:
// *NotLeaderError, ErrUnknownPartition, *OfflineError, or *NotEnoughReplicasError with AfterAppend
// set. The leader's log has the records all the same, and they may still be committed later.
func (w *Waiter) Done() (bool, error) {
	w.m.mu.Lock()
	defer w.m.mu.Unlock()
	return !w.queued, w.err
}

// Cancel ends the wait. It may be called at any time, even after the wait is over.
func (w *Waiter) Cancel() {
	if w.m == nil {
		return
	}
	w.m.mu.Lock()
	defer w.m.mu.Unlock()
	if w.queued {
		w.m.waiters.remove(w)
	}
}

// A waiterList has waiters ordered by offset. Most are added at its end.
type waiterList struct{ first, last *Waiter }

func (l *waiterList) add(w *Waiter) {
	after := l.last
	for after != nil && after.offset > w.offset {
		after = after.prev
	}
	w.queued, w.prev = true, after
	if after == nil {
		w.next, l.first = l.first, w
	} else {
		w.next, after.next = after.next, w
	}
	if w.next == nil {
		l.last = w
	} else {
		w.next.prev = w
	}
}

func (l *waiterList) remove(w *Waiter) {
	if w.prev == nil {
		l.first = w.next
	} else {
		w.prev.next = w.next
	}
	if w.next == nil {
		l.last = w.prev
	} else {
		w.next.prev = w.prev
	}
	w.prev, w.next, w.queued = nil, nil, false
}

// reached ends the waits for offsets up to hw. err is nil if enough replicas are in sync.
func (l *waiterList) reached(hw int64, err error, list *wakes) {
	for w := l.first; w != nil && w.offset <= hw; w = l.first {
		l.remove(w)
		w.err = err
		list.add(w.wake)
	}
}

// An Interest is a set of what may be new in a partition.
type Interest uint8

// What a Subscription may be interested in. Everyone hears of a new log start offset, of another
// leadership, and of the replica's end.
const (
	Committed  Interest = 1 << iota // the high watermark or the last stable offset
	LogEnd                          // the log end, or up to where it is to be synced at once: followers
	Durable                         // the durable offset
	everything = Committed | LogEnd | Durable
)

// A Subscription wakes a fetch, a fetch session or a coordinator when there may be something new in
// a partition. Its owner embeds it.
type Subscription struct {
	// Then, if set, is called after the function of Subscribe, once that has been called for all
	// partitions with news from the same request or round. It is set before Subscribe.
	Then func()

	p          *Partition
	wake       func()
	interest   Interest
	armed      atomic.Bool
	prev, next *Subscription // guarded by p.mu
}

// Subscribe adds an armed subscription. news is called once each time the subscription is armed. It
// is called with no lock held and must not block. It may still be called after Close.
func (p *Partition) Subscribe(s *Subscription, to Interest, news func()) {
	s.p, s.wake, s.interest = p, news, to
	s.armed.Store(true)
	var w wakes
	p.mu.Lock()
	p.watermarks.subs.add(s)
	if p.mu.gone != nil && s.armed.Swap(false) {
		s.collect(&w)
	}
	p.unlockAndWake(&w)
}

// Arm makes the subscription fire once more. A reader must call it before it reads, so
// that it misses nothing.
func (s *Subscription) Arm() { s.armed.Store(true) }

// Partition returns the partition of the subscription.
func (s *Subscription) Partition() *Partition { return s.p }

// Close ends the subscription. It may be called again.
func (s *Subscription) Close() {
	if s.p == nil {
		return
	}
	s.p.mu.Lock()
	s.p.watermarks.subs.remove(s)
	s.p.mu.Unlock()
	s.p = nil
}

type subscriptionList struct{ first *Subscription }

func (l *subscriptionList) add(s *Subscription) {
	s.prev, s.next = nil, l.first
	if l.first != nil {
		l.first.prev = s
	}
	l.first = s
}

func (l *subscriptionList) remove(s *Subscription) {
	if s.prev == nil {
		l.first = s.next
	} else {
		s.prev.next = s.next
	}
	if s.next != nil {
		s.next.prev = s.prev
	}
	s.prev, s.next = nil, nil
}

// fire disarms the subscriptions to what is new, and collects their functions.
func (l *subscriptionList) fire(w *wakes, news Interest) {
	for s := l.first; s != nil; s = s.next {
		if s.interest&news != 0 && s.armed.Load() && s.armed.Swap(false) {
			s.collect(w)
		}
	}
}

func (s *Subscription) collect(w *wakes) {
	w.add(s.wake)
	if s.Then != nil {
		w.then.add(s.Then)
	}
}

// wakes collects functions while a lock is held. run calls them after it is released.
type wakes struct{ first, then funcList }

func (w *wakes) add(f func()) { w.first.add(f) }

// run calls the functions, and forgets them.
func (w *wakes) run() {
	w.first.run()
	w.then.run()
}

// A funcList needs no memory for a few functions, and keeps that of more for its next use.
type funcList struct {
	few  [3]func()
	n    int // of few
	more []func()
}

func (l *funcList) add(f func()) {
	if l.n == len(l.few) {
		l.more = append(l.more, f)
		return
	}
	l.few[l.n] = f
	l.n++
}

func (l *funcList) run() {
	if l.n == 0 {
		return
	}
	for _, f := range l.few[:l.n] {
		f()
	}
	for _, f := range l.more {
		f()
	}
	clear(l.more)
	*l = funcList{more: l.more[:0]}
}
