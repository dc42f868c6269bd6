package transport

import (
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
)

// maxSlots is how many requests of a connection may be unanswered.
const maxSlots = 128

// answers is a connection's queue of requests that are not answered yet, in the order in which they
// came and will be answered.
//
// Whoever has set mu.sending sends: the connection's reader, or its writer, a goroutine that a wake
// starts and that ends when the next answer is not known yet. So one goroutine at a time writes to
// the connection, and a connection that waits needs none for it.
type answers struct {
	conn    *Conn
	wake    func()         // a.news; made once, as handlers keep it
	shorter chan struct{}  // has a token when the queue has become shorter
	writers sync.WaitGroup // the writer, if one runs

	// Used by whoever sends.
	out  FrameConn
	sent []*slot // the first of the queue, whose answers are in out but may not have left yet

	mu struct {
		sync.Mutex
		queue   []*slot
		sending bool
		wakes   int         // how often somebody called wake
		timer   *time.Timer // wakes when the first answer is due, or earlier; made when first needed
		timerAt time.Time   // when it fires; zero if it has
		closed  bool        // nothing is sent any more
	}
}

func (a *answers) init(c *Conn) {
	a.conn, a.wake, a.shorter = c, a.news, make(chan struct{}, 1)
	a.out.conn, a.out.stall = c.nc, c.server.options.MaxIdle
	a.out.cipher = cipherOf(c.nc)
}

func (a *answers) empty() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.mu.queue) == 0
}

// waitTurn waits until the request in s may be handled: when all before it are answered, or, if it
// is pipelined, when only requests of its own kind are not. Answers held back are sent first.
// An earlier answer may have brought a throttle, which must be over, too.
//
// If the client has gone meanwhile, a request that waited is not handled. The client has sent it
// again on another connection, and perhaps newer ones behind it: an old commit of offsets would
// take the group back. One that may be a client's last word is handled all the same.
func (a *answers) waitTurn(s *slot) error {
	waited := a.conn.busy >= givesUp // then s may have waited in the socket
	for !a.hasTurn(s) {
		waited = true
		if err := a.send(); err != nil {
			return err
		}
		if a.conn.node.Load() {
			a.endFetch()
		}
		select {
		case <-a.shorter:
		case <-a.conn.ctx.Done():
			return a.conn.ctx.Err()
		}
	}
	if err := a.conn.waitUnmuted(); err != nil {
		return err
	}
	waited, a.conn.wasMuted = waited || a.conn.wasMuted, false
	if waited && !mayBeLast(s.req.API.Key) && a.conn.frames.socket.hungUp() {
		return io.EOF
	}
	return nil
}

// givesUp is how long a client waits for an answer at least, before it closes the connection.
const givesUp = time.Second

// mayBeLast reports whether clients send a request and close the connection without waiting for an
// answer: records with acks=0, or that they leave their group, which would otherwise wait for the
// end of their session.
func mayBeLast(key int16) bool {
	return key == keyProduce || key == keyLeaveGroup || key == keyConsumerGroupHeartbeat || key == keyShareGroupHeartbeat || key == keyStreamsGroupHeartbeat
}

func (a *answers) hasTurn(s *slot) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	s.wakes = a.mu.wakes // a later wake may be meant for s, though it is not in the queue yet
	queue := a.mu.queue
	// All requests in a queue longer than one are of one API, for no other was let in.
	return len(queue) == 0 || s.req.API.Pipelined && len(queue) < maxSlots && queue[0].req.API == s.req.API
}

// endFetch has a Fetch that waits for records answered now, as if its time were over. A follower
// that sends another request behind it wants to fetch for more partitions. It returns the header of
// that Fetch, if there is one.
func (a *answers) endFetch() (h protocol.RequestHeader, ok bool) {
	a.mu.Lock()
	if len(a.mu.queue) > 0 && a.mu.queue[0].req.API.Key == keyFetch {
		a.mu.queue[0].over = true
		h, ok = a.mu.queue[0].req.Header, true
	}
	a.mu.Unlock()
	a.news()
	return h, ok
}

// fetchKeeps returns how many bytes a Fetch keeps that waits for records, or 0 if none does.
func (a *answers) fetchKeeps() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.mu.queue) == 0 || a.mu.queue[0].over || a.mu.queue[0].req.API.Key != keyFetch {
		return 0
	}
	return a.mu.queue[0].parked
}

// cost is how much memory the answers have kept from others that are known and have not left; see
// idleMemory.cost.
func (a *answers) cost(now time.Time) float64 {
	cost, blocked := a.out.idle.cost(now), a.out.idle.seconds(now)
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, s := range a.mu.queue {
		cost += s.idle.cost(now)
		if i > 0 { // it cannot be answered while the write of an earlier one is blocked
			cost += float64(s.parked) * blocked
		}
	}
	return cost
}

// push puts s at the end of the queue. send must follow, sooner or later.
func (a *answers) push(s *slot) {
	a.mu.Lock()
	a.mu.queue = append(a.mu.queue, s)
	a.mu.Unlock()
}

// news starts the writer, as there may be an answer that was waited for. Any goroutine may call it
// at any time. If somebody sends already, that one sees the wake before it ends.
func (a *answers) news() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.wakes++
	if !a.mu.sending && !a.mu.closed && len(a.mu.queue) > 0 {
		a.mu.sending = true
		a.writers.Add(1)
		a.conn.server.startWriter(a)
	}
}

// write is the writer.
func (a *answers) write() {
	defer a.writers.Done()
	if err := a.sendKnown(); err != nil {
		a.conn.fail(err)
	}
}

// send sends all answers up to the first that is not known. If somebody sends already, that one
// does it.
func (a *answers) send() error {
	a.mu.Lock()
	busy := a.mu.sending
	a.mu.sending = true
	a.mu.Unlock()
	if busy {
		return nil
	}
	return a.sendKnown()
}

// sendKnown does the sending. Small answers are gathered and leave in one write. After an error
// nobody sends any more.
func (a *answers) sendKnown() error {
	for {
		s := a.next()
		if s != nil {
			if end, ok := s.response.(closeResponse); ok {
				return errors.Join(a.flush(), end.why)
			}
			a.sent = append(a.sent, s)
			if err := a.out.answer(s); err != nil {
				return err
			}
			if a.out.gathered() < flushAt {
				continue
			}
		}
		if len(a.sent) > 0 {
			if err := a.flush(); err != nil {
				return err
			}
		} else if a.rest() {
			return nil
		}
	}
}

// next returns the first request that is not in sent, if its answer is known and may leave, else
// nil.
func (a *answers) next() *slot {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.mu.queue) == len(a.sent) {
		return nil
	}
	s := a.mu.queue[len(a.sent)]
	if s.pending != nil && s.wakes != a.mu.wakes {
		s.wakes = a.mu.wakes
		now := time.Now()
		until := now
		if s.over {
			until = s.pending.Deadline()
		}
		a.mu.Unlock() // Poll may take other locks, and a wake takes this one
		s.poll(until, now)
		a.mu.Lock()
	}
	if !s.ready() {
		return nil
	}
	return s
}

// rest ends the sending, unless there is something new since next was called. It has the writer
// started again when the first answer is due.
func (a *answers) rest() bool {
	a.out.free()
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.mu.queue) > 0 {
		s := a.mu.queue[0]
		if s.ready() || s.pending != nil && s.wakes != a.mu.wakes {
			return false
		}
		if due := s.due(); !due.IsZero() {
			a.wakeAtLocked(due)
		}
	}
	a.mu.sending = false
	return true
}

// wakeAfter has what is known sent after d, if nobody sends it before.
func (a *answers) wakeAfter(d time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.wakeAtLocked(time.Now().Add(d))
}

// wakeAtLocked has the writer started at t at the latest. A timer that fires earlier is left alone:
// most responses are known long before their deadline, and a needless wake sets it again.
func (a *answers) wakeAtLocked(t time.Time) {
	if !a.mu.timerAt.IsZero() && !t.Before(a.mu.timerAt) {
		return
	}
	a.mu.timerAt = t
	d := max(time.Until(t), 1) // 0 can crash the race detector in simulations (golang/go#78156)
	if a.mu.timer == nil {
		a.mu.timer = time.AfterFunc(d, a.timerFired)
	} else {
		a.mu.timer.Reset(d)
	}
}

func (a *answers) timerFired() {
	a.mu.Lock()
	a.mu.timerAt = time.Time{}
	a.mu.Unlock()
	a.news()
}

// flush has the gathered answers leave, and lets go of their requests.
func (a *answers) flush() error {
	if err := a.out.flush(); err != nil {
		return err
	}
	a.mu.Lock()
	a.mu.queue = slices.Delete(a.mu.queue, 0, len(a.sent))
	a.mu.Unlock()
	sleep.Wake(a.shorter)
	now := time.Now()
	for i, s := range a.sent {
		a.conn.server.answered(s, now)
		s.recycle()
		a.sent[i] = nil
	}
	a.sent, a.out.held = a.sent[:0], 0
	return nil
}

// abandon lets go of all requests that were not answered. The connection has failed.
func (a *answers) abandon() {
	a.mu.Lock()
	a.mu.closed = true
	if a.mu.timer != nil {
		a.mu.timer.Stop()
	}
	a.mu.Unlock()
	a.writers.Wait()
	a.out.free()
	a.mu.Lock() // other connections look into the queue when memory is short
	queue := a.mu.queue
	a.sent, a.mu.queue = nil, nil
	a.mu.Unlock()
	for _, s := range queue {
		s.abandon()
	}
}

// A slot is the place of one request among the answers of its connection. It belongs to the
// reader until it is pushed, and then to whoever sends.
type slot struct {
	req      Request
	frame    frame
	response Response   // nil with pending nil: there is no answer
	pending  Pending    // nil once response is known
	lent     Recycler   // see Request.Lend
	wakes    int        // answers.mu.wakes when pending was last asked
	over     bool       // it is to be answered now; see endFetch
	parked   int64      // bytes that it keeps while it waits; not changed in the queue
	idle     idleMemory // the request, while its answer is known and may not leave yet

	reserved reservation // see Request.Reserve

	handling, handled, known time.Time

	// See Request.Throttle. heldUntil is zero if the answer leaves as soon as it is known.
	throttle                  time.Duration
	throttledUntil, heldUntil time.Time
}

var slots = sync.Pool{New: func() any { return new(slot) }}

// poll asks for the answer that is waited for, as of a time that may be later than now.
func (s *slot) poll(until, now time.Time) {
	if response, ok := s.pending.Poll(until); ok {
		s.pending = nil
		s.answered(response, now)
	}
}

// answered notes the answer, which was known at the given time.
func (s *slot) answered(response Response, known time.Time) {
	s.response, s.known = response, known
	s.applyThrottle()
}

// ready reports whether the answer is known and may leave.
func (s *slot) ready() bool {
	return s.pending == nil && (s.heldUntil.IsZero() || !time.Now().Before(s.heldUntil))
}

// due is when the answer is known, or may leave, at the latest. Zero: only after a wake.
func (s *slot) due() time.Time {
	if s.pending != nil {
		return s.pending.Deadline()
	}
	return s.heldUntil
}

// release gives back the memory of the request, which nobody may use any more.
func (s *slot) release() {
	s.frame.release()
	protocol.Recycle(s.req.Body)
	s.req.Body = nil
}

// encoded gives back the memory of the request and of what its answer was made of. The n bytes that
// the answer is encoded to count instead, if they are many and for a client. So no more requests
// are handled than there is memory for answers that are not read.
func (s *slot) encoded(n int) {
	s.response = nil
	s.reserved.encoded(n)
	if n > flushAt && !s.req.Conn.ofNode() {
		s.frame.claim.keepAnswer(int64(n))
		s.frame.freeBuffer()
	} else {
		s.frame.release()
	}
	protocol.Recycle(s.req.Body)
	s.req.Body = nil
	s.takeBack()
}

// takeBack recycles what the answer was made of.
func (s *slot) takeBack() {
	if s.lent != nil {
		s.lent.Recycle()
		s.lent = nil
	}
}

// recycle releases all that s holds and keeps it for another request.
func (s *slot) recycle() {
	s.release()
	s.takeBack()
	s.reserved.release()
	*s = slot{}
	slots.Put(s)
}

// abandon lets go of a request that will not be answered.
func (s *slot) abandon() {
	if s.pending != nil {
		s.pending.Cancel()
	}
	if w, ok := s.response.(FrameWriter); ok {
		w.Abandon()
	}
	s.recycle()
}
