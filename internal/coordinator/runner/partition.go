package runner

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/capacity"
)

// A partition is a led partition of the topic with its machine.
//
// Its work is done in turns, one at a time. A goroutine that brings an operation takes the turn
// itself if it is free: waking another goroutine would cost more than most operations do.
// Otherwise it leaves the operation in the inbox, and the partition's own goroutine, run, takes
// the next turn. That one also loads the log, keeps the time, and hears when more of the log is
// acknowledged.
//
// A turn may span an append, but no goroutine waits for the turn. Taking it on the connection's
// goroutine saves a third of the CPU of an offset commit, and costs that goroutine about 6 kB of
// stack.
type partition[Op any] struct {
	runner      *Runner[Op]
	id          int32
	leaderEpoch atomic.Int32 // may go up while this broker stays the leader
	log         Log
	logger      *slog.Logger

	ctx    context.Context // ends with the leadership
	stop   context.CancelFunc
	wakeup chan struct{} // has room for one

	mu struct {
		sync.Mutex
		state   state
		inbox   []call[Op]
		deleted []DeletedTopic // the log may still hold records about them
		taken   bool           // a goroutine has the turn
		again   bool           // there may be work that the current turn has not seen
		failure error          // of the last turn; run has the turn now and drops the machine
	}

	unconfirmed unconfirmed

	// The fields below belong to the goroutine that has the turn.
	machine    Machine[Op]
	account    *capacity.Account // of machine
	known      *surroundings     // what the machine was told last
	tickets    Ticket            // the last one given out
	parked     map[Ticket]func(any, error)
	pending    []Record // not appended yet
	end        int64    // log end offset after the records of the machine that are appended
	answers    []heldAnswer
	tasks      []heldTask
	checkpoint checkpoint // the last that is replicated; 0: none
	sub        Subscription
	timer      *time.Timer // wakes run for the next thing to do
	armed      time.Time   // when timer fires, or earlier
	batch      []byte      // a buffer
	record     []byte      // a buffer
}

type state int8

const (
	opening state = iota // loading since less than patience; operations wait
	loading              // operations are refused
	serving
	closed
)

// patience is how long operations wait for a partition that has begun to load. The first consumer
// of a cluster comes when all partitions of __consumer_offsets have just been created. A client
// that is refused asks again every 100 ms.
const patience = 500 * time.Millisecond

// A call is an operation and the function that takes its answer.
type call[Op any] struct {
	op   Op
	done func(response any, err error)
}

// A heldAnswer leaves when the log is acknowledged up to end, and becomes a refusal at its
// deadline.
type heldAnswer struct {
	done     func(any, error)
	response any
	end      int64
	deadline time.Time
	confirm  bool // the leadership has to be confirmed first
}

// A heldTask is started when the log is acknowledged up to end.
type heldTask struct {
	task any
	end  int64
}

// notAppended is the end of an answer or task whose records are in partition.pending.
const notAppended = -1

// start begins to serve a partition.
func (r *Runner[Op]) start(id, leaderEpoch int32, log Log) *partition[Op] {
	p := &partition[Op]{runner: r, id: id, log: log, wakeup: make(chan struct{}, 1),
		logger: r.options.Logger.With("topic", r.options.Topic, "partition", id)}
	p.leaderEpoch.Store(leaderEpoch)
	p.mu.taken = true // by run, until it serves
	p.ctx, p.stop = context.WithCancel(context.Background())
	r.wait.Go(p.run)
	return p
}

// submit performs an operation, or leaves it to the goroutine that has the turn.
func (p *partition[Op]) submit(c call[Op]) {
	p.mu.Lock()
	err := p.acceptLocked(c)
	mine := err == nil && p.takeTurnLocked()
	p.mu.Unlock()
	if err != nil {
		c.done(nil, err)
	}
	if mine {
		p.doTurn()
	}
}

// enqueue leaves an operation to run.
func (p *partition[Op]) enqueue(c call[Op]) {
	p.mu.Lock()
	err := p.acceptLocked(c)
	p.mu.Unlock()
	if err != nil {
		c.done(nil, err)
		return
	}
	p.wake()
}

// acceptLocked puts an operation into the inbox, or says why not.
func (p *partition[Op]) acceptLocked(c call[Op]) error {
	switch p.mu.state {
	case opening, serving:
		p.mu.inbox = append(p.mu.inbox, c)
		return nil
	case loading:
		return ErrLoading
	}
	return ErrNotLeader
}

// topicsDeleted remembers topics that the machine is to be told of.
func (p *partition[Op]) topicsDeleted(deleted []DeletedTopic) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.deleted = append(p.mu.deleted, deleted...)
}

// wake has run take a turn.
func (p *partition[Op]) wake() { sleep.Wake(p.wakeup) }

// takeTurnLocked gives the turn to the caller and returns true. If another goroutine has it, run
// takes the next one.
func (p *partition[Op]) takeTurnLocked() bool {
	if p.mu.taken {
		p.mu.again = true
		return false
	}
	p.mu.taken = true
	return true
}

func (p *partition[Op]) takeTurn() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.takeTurnLocked()
}

// endTurn gives up the caller's turn.
func (p *partition[Op]) endTurn() {
	p.mu.Lock()
	again := p.mu.again
	p.mu.taken, p.mu.again = false, false
	p.mu.Unlock()
	if again {
		p.wake()
	}
}

// doTurn does all the work there is, and gives up the caller's turn. After a failure the turn goes
// to run, which drops the machine.
func (p *partition[Op]) doTurn() {
	err := p.work(time.Now())
	if err == nil {
		p.endTurn()
		return
	}
	p.mu.Lock()
	p.mu.failure = err
	p.mu.Unlock()
	p.wake()
}

// The pauses between attempts to load a partition. Each is twice the one before.
const (
	firstPause = 100 * time.Millisecond
	lastPause  = 10 * time.Second
)

// run loads and serves the partition until the leadership goes.
func (p *partition[Op]) run() {
	impatient := time.AfterFunc(patience, p.stopWaiting)
	defer impatient.Stop()
	backoff := sleep.Backoff{Min: firstPause, Max: lastPause}
	for p.ctx.Err() == nil {
		began := time.Now()
		err := p.load()
		if err == nil {
			p.logger.Info("loaded a coordinator's partition", "took", time.Since(began))
			backoff.Reset()
			err = p.serve()
		}
		if err == nil || p.ctx.Err() != nil {
			break
		}
		pause := backoff.Next()
		p.logger.Warn("dropped the state of a coordinator's partition, it will be loaded again", "error", err, "in", pause)
		_ = sleep.For(p.ctx, pause)
	}
	p.drop(closed, ErrNotLeader)
}

// stopWaiting refuses the operations that wait for a partition that still loads.
func (p *partition[Op]) stopWaiting() {
	p.mu.Lock()
	if p.mu.state != opening {
		p.mu.Unlock()
		return
	}
	inbox := p.mu.inbox
	p.mu.inbox, p.mu.state = nil, loading
	p.mu.Unlock()
	for _, c := range inbox {
		c.done(nil, ErrLoading)
	}
}

// serve leaves the turn to whoever brings an operation, until the leadership goes or a turn fails.
// It takes turns itself when it is woken. When it returns, run has the turn.
func (p *partition[Op]) serve() error {
	p.sub = p.log.Subscribe(p.wake)
	defer p.sub.Close()
	p.timer = time.AfterFunc(idle, p.wake)
	defer p.timer.Stop()
	p.armed = time.Now().Add(idle)
	p.endTurn()
	p.wake() // for what came while the log was loaded
	over := p.ctx.Done()
	for {
		select {
		case <-over:
			over = nil // if another goroutine has the turn, it wakes run at its end
		case <-p.wakeup:
		}
		if err := p.takeFailure(); err != nil {
			reason := ErrNotWritten
			if errors.Is(err, ErrNotLeader) {
				reason = ErrNotLeader
			}
			p.drop(loading, reason)
			return err
		}
		if !p.takeTurn() {
			continue
		}
		if p.ctx.Err() != nil {
			return nil
		}
		p.doTurn()
	}
}

// takeFailure returns why the last turn failed, if it did. Then the turn is run's.
func (p *partition[Op]) takeFailure() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	err := p.mu.failure
	p.mu.failure = nil
	return err
}

// drop throws the machine away and refuses all operations that have no answer yet. The caller has
// the turn.
func (p *partition[Op]) drop(next state, reason error) {
	p.mu.Lock()
	inbox := p.mu.inbox
	p.mu.inbox, p.mu.state = nil, next
	p.mu.Unlock()
	for _, c := range inbox {
		c.done(nil, reason)
	}
	for _, a := range p.answers {
		a.done(nil, reason)
	}
	for _, done := range p.parked {
		done(nil, reason)
	}
	p.dropMachine()
	p.parked, p.pending, p.answers, p.tasks = nil, nil, nil, nil
}
