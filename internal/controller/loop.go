package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/audit"
	"ottla/internal/audit/timeline"
	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/metadata/replay"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/quorum"
)

// A loop owns the state of a controller. All its methods but read run on its one goroutine.
//
// While it leads, three things hold. The speculative image is the committed one with all pending
// entries applied. Entries are committed in the order of pending. A waiter sits in the last entry
// that the image had when its answer was computed.
type loop struct {
	c         *Controller
	quorum    Quorum
	logger    *slog.Logger
	onFailure func(error)
	audit     audit.Recorder
	timeline  timeline.Recorder
	world     world
	committed *replay.Replay
	source    Events
	events    chan event
	reader    sync.WaitGroup

	leading bool
	epoch   int32           // in which it leads
	image   *metadata.Image // speculative
	pending []*entry        // proposed, and not committed yet
	parked  []*operation    // see awaitsEpoch
	refused refusedBroker   // the last that was logged

	lastActive int32 // the controller of the last epoch that it has read of, or nobody

	looked, next time.Time // when it last looked at the clock, and when it meant to do so again

	idle      timer // until a NoOpRecord is due (metadata.max.idle.interval.ms)
	tokens    timer // until the next look for delegation tokens that have expired
	balancing timer // until the next look for preferred leaders (leader.imbalance.check.interval.seconds)
}

// A timer is due when interval has passed since last. With an interval of 0 or less it never is.
type timer struct {
	interval time.Duration
	last     time.Time
}

func (t *timer) due(now time.Time) bool {
	return t.interval > 0 && !now.Before(t.last.Add(t.interval))
}

// An event is one of the quorum's events, or the error after which none follows.
type event struct {
	quorum.Event
	err error
}

func newLoop(o Options, c *Controller) *loop {
	l := &loop{
		c: c, quorum: o.Quorum, logger: o.Logger, onFailure: o.OnFailure, audit: o.Audit, timeline: o.Timeline, lastActive: nobody,
		committed: replay.New(o.Config, o.Logger), source: o.Events, events: make(chan event),
		world: world{
			nodeID: o.NodeID, clusterID: o.ClusterID, config: o.Config, newID: uuid.Random, recoveries: recoveries{},
			sessions: newSessions(o.Config.Duration("broker.session.timeout.ms")), connected: o.Connected, voters: o.Voters,
			memory: nodeMemory{own: o.Limits, trackers: o.Trackers},
		},
		idle:   timer{interval: o.Config.Duration("metadata.max.idle.interval.ms")},
		tokens: timer{interval: o.Config.Duration("delegation.token.expiry.check.interval.ms")},
	}
	if o.Config.Bool("auto.leader.rebalance.enable") {
		l.balancing.interval = o.Config.Duration("leader.imbalance.check.interval.seconds")
	}
	if o.Connected == nil {
		l.world.connected = func(int32) bool { return true }
	}
	if o.Voters == nil {
		l.world.voters = func() []int32 { return []int32{o.NodeID} }
	}
	return l
}

// run is the loop's goroutine. It ends with ctx, or when the controller cannot go on.
func (l *loop) run(ctx context.Context) {
	l.reader.Go(func() { l.read(ctx) })
	err := l.serveAll(ctx)
	wanted := ctx.Err() != nil || errors.Is(err, quorum.ErrClosed)
	l.stop()
	if !wanted && l.onFailure != nil {
		l.onFailure(fmt.Errorf("controller %d: %w", l.world.nodeID, err))
	}
	close(l.c.stopped)
}

// serveAll handles events, operations and timers until ctx ends. Any other error means that the
// controller cannot go on.
func (l *loop) serveAll(ctx context.Context) error {
	wake := time.NewTimer(leastSleep)
	defer wake.Stop()
	l.looked, l.next = time.Now(), time.Now()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case e := <-l.events:
			if err := l.apply(e); err != nil {
				return err
			}
		case op := <-l.c.ops:
			if time.Now().After(l.next) { // else a pause of ours would look like a broker's silence
				l.allowForDelays()
			}
			l.serve(op)
		case <-wake.C:
			l.tick()
		}
		if l.world.failure != nil {
			return l.world.failure
		}
		l.committed.SnapshotIfDue(l.quorum.SaveSnapshot, l.quorum.LacksSnapshot())
		l.allowForDelays()
		sleep := l.untilNext()
		l.next = l.looked.Add(sleep)
		wake.Reset(sleep)
	}
}

// slowCommit is how long the log may take for an entry before that counts as a delay of ours.
const slowCommit = time.Second

// allowForDelays prolongs the sessions of all brokers by the time in which this controller could
// not hear them. It did not run, for want of a processor or because the process was stopped. Or its
// log is slow, and holds up the answers to heartbeats, and so the next ones. The idea is that of
// hashicorp/memberlist: who is unwell itself gives others more time.
func (l *loop) allowForDelays() {
	now := time.Now()
	deaf := now.Sub(l.next)
	if len(l.pending) > 0 && now.Sub(l.pending[0].proposed) > slowCommit {
		deaf = now.Sub(l.looked)
	}
	if deaf > 0 {
		l.world.sessions.extend(deaf)
	}
	l.looked, l.next = now, now
}

// noteCommitWait observes how long the oldest pending entry has waited.
func (l *loop) noteCommitWait() {
	if now := time.Now(); len(l.pending) > 0 {
		l.world.commitWait.Observe(now.Sub(l.pending[0].proposed), now)
	}
}

// read passes the quorum's events to the loop, until ctx ends or there are no more.
func (l *loop) read(ctx context.Context) {
	for {
		e, err := l.source.Next(ctx)
		select {
		case l.events <- event{e, err}:
		case <-ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}

// stop ends the loop's other goroutines, and refuses everything that waits.
func (l *loop) stop() {
	l.c.cancel()
	l.deactivate()
	l.reader.Wait()
	l.committed.Wait()
	for {
		select {
		case op := <-l.c.ops:
			op.refuse()
		default:
			return
		}
	}
}

func (op *operation) refuse() {
	if op.req != nil {
		op.done <- notController(op.req)
	}
}

// apply handles an event of the quorum. After an error the controller cannot go on.
func (l *loop) apply(e event) error {
	if e.err != nil {
		return e.err
	}
	changes, err := l.committed.Apply(e.Event)
	if err != nil {
		return err
	}
	switch e := e.Event.(type) {
	case quorum.Batch:
		if l.leading && e.Epoch == l.epoch && len(e.Values) > 0 {
			if changes != nil {
				l.c.elected.count(changes, l.world.recoveries, l.logger)
			}
			return l.commit(e)
		}
	case quorum.LeaderChange:
		l.deactivate()
		former := l.lastActive
		if e.ID >= 0 {
			l.lastActive = e.ID
		}
		if e.ID == l.world.nodeID {
			l.timeline.Record(activationEvent(e.ID, former, e.Epoch))
			return l.activate(e.Epoch)
		}
	}
	return nil
}

// commit notes that the next batch which this controller proposed is committed. If that completes
// an entry, the answers that wait for it leave.
func (l *loop) commit(b quorum.Batch) error {
	if len(l.pending) == 0 || !l.pending[0].committed(b) {
		return fmt.Errorf("batch at offset %d with %d records of epoch %d is not the one this controller proposed", b.BaseOffset, len(b.Values), b.Epoch)
	}
	e := l.pending[0]
	if len(e.batches) > 0 {
		return nil
	}
	l.noteCommitWait()
	l.pending = l.pending[1:]
	l.answer(e.waiters, e.base)
	l.recordEvents(e)
	switch {
	case len(l.pending) == 0:
		l.image = l.committed.Image()
	case e.registers():
		// The speculative image has a placeholder for the broker's epoch.
		l.rebase()
	}
	parked := l.parked
	l.parked = nil
	for _, op := range parked {
		l.serve(op)
	}
	return nil
}

// awaitsEpoch reports whether a request must wait: it is about a broker whose registration is not
// committed yet. Only then is the broker's epoch known, which records about the broker must name.
func (l *loop) awaitsEpoch(req kmsg.Request) bool {
	var id int32
	switch req := req.(type) {
	case *kmsg.BrokerRegistrationRequest:
		id = req.BrokerID
	case *kmsg.UnregisterBrokerRequest:
		id = req.BrokerID
	default:
		return false
	}
	b := l.image.Broker(id)
	return b != nil && b.Epoch == stampedEpoch
}

func (l *loop) answer(waiters []waiter, base int64) {
	for _, w := range waiters {
		l.audit.Record(w.op.audited, w.changes...)
		w.op.done <- w.answer(base + int64(w.first))
	}
}

// rebase computes the speculative image anew from the committed one and the pending entries.
func (l *loop) rebase() {
	t := newTurn(&l.world, l.committed.Image(), time.Now())
	for _, e := range l.pending {
		for _, m := range e.messages {
			t.replay(m)
		}
	}
	l.image = t.image()
}

// activate makes this controller the active one.
func (l *loop) activate(epoch int32) error {
	now := time.Now()
	l.leading, l.epoch, l.image = true, epoch, l.committed.Image()
	l.world.sessions.reset(l.image, now)
	l.world.spread = l.image.PartitionCount()
	l.idle.last, l.balancing.last, l.tokens.last = now, now, now
	l.c.epoch.Store(int64(epoch))
	if l.committed.InTransaction() {
		reason := "a new controller became active"
		l.decide(func(t *turn) { t.emit(&records.AbortTransactionRecord{Reason: &reason}) })
	}
	if l.image.MetadataVersion() == 0 {
		formatted, err := l.quorum.Bootstrap()
		if err != nil {
			return err
		}
		l.decide(func(t *turn) { err = t.bootstrap(formatted) })
		if err != nil {
			return err
		}
	}
	var err error
	if l.decide(func(t *turn) { err = t.createInitialUsers() }); err != nil {
		return err
	}
	l.decide(func(t *turn) {
		t.registerSelf(l.c.registration)
		t.raiseRetiredLevel()
		t.dropObsoleteControllers()
	})
	return nil
}

// deactivate drops the speculative image and refuses everything that waits.
func (l *loop) deactivate() {
	if !l.leading {
		return
	}
	l.leading, l.image = false, nil
	l.c.epoch.Store(-1)
	for _, e := range l.pending {
		l.auditUnconfirmed(e)
		e.refuse()
	}
	for _, op := range l.parked {
		op.refuse()
	}
	l.pending, l.parked = nil, nil
	clear(l.world.recoveries)
	l.world.demotion = protocol.Demotion{}
}

// auditUnconfirmed records the changes of an entry that was proposed and is not committed. The next
// active controller may commit it, and would not know who has asked for it.
func (l *loop) auditUnconfirmed(e *entry) {
	for _, w := range e.waiters {
		for i := range w.changes {
			w.changes[i].Unconfirmed = true
		}
		l.audit.Record(w.op.audited, w.changes...)
	}
}

// serve evaluates an operation, and those that already wait behind it. It proposes their records as
// one entry.
func (l *loop) serve(op *operation) {
	e := &entry{}
	for n := 1; ; n++ {
		l.evaluate(op, e)
		if n >= maxEntryRequests || e.full() {
			break
		}
		select {
		case op = <-l.c.ops:
			continue
		default:
		}
		break
	}
	l.propose(e)
}

// evaluate evaluates one operation, and adds its records and its answer to an entry.
func (l *loop) evaluate(op *operation, e *entry) {
	if !l.leading {
		op.refuse()
		return
	}
	if op.req != nil && l.awaitsEpoch(op.req) {
		l.parked = append(l.parked, op)
		return
	}
	l.noteCommitWait()
	defer l.reportDemotion(l.world.demotion)
	t := newTurn(&l.world, l.image, time.Now())
	t.asker, t.askerGroups = op.asker, op.askerGroups
	if op.req == nil {
		t.fenceEnded(op.ended)
		l.add(t, e)
		return
	}
	answer, changes, ok := l.handle(t, op)
	if !ok {
		op.done <- protocol.ErrorAnswer(op.req, kerr.UnknownServerError.Code)
		return
	}
	if t.largest > maxRecordBytes {
		l.logger.Warn("refused a request for a metadata record that is too large", "request", kmsg.NameForKey(op.req.Key()), "bytes", t.largest, "limit", maxRecordBytes)
		op.done <- protocol.ErrorAnswer(op.req, kerr.PolicyViolation.Code)
		return
	}
	l.reportRefusal(t.refused)
	e.waiters = append(e.waiters, waiter{op: op, answer: answer, first: len(e.values), changes: changes})
	l.add(t, e)
}

// handle evaluates a request. ok is false if that panicked. Such a bug of ours costs the sender its
// request, but not the cluster its controller: the turn is dropped, and has changed nothing.
func (l *loop) handle(t *turn, op *operation) (a answer, changes []audit.Entry, ok bool) {
	req, before := op.req, t.img
	defer func() {
		if p := recover(); p != nil {
			l.logger.Error("a request cannot be evaluated; this is a bug in ottla", "request", kmsg.NameForKey(req.Key()), "panic", p, "stack", string(debug.Stack()))
			a, changes, ok = nil, nil, false
		}
	}()
	a = t.handle(req)
	t.image() // this panics if a record does not fit the metadata
	if op.audited != nil {
		changes = auditEntries(req, before, t.emitted)
	}
	return a, changes, true
}

func (l *loop) add(t *turn, e *entry) {
	l.image = t.image()
	e.add(t.emitted, t.values)
	if len(t.emitted) > 0 {
		e.turns = append(e.turns, t)
	}
}

// decide runs a turn without a request, and proposes its records.
func (l *loop) decide(what func(*turn)) {
	if !l.leading {
		return
	}
	t := newTurn(&l.world, l.image, time.Now())
	what(t)
	e := &entry{}
	l.add(t, e)
	l.propose(e)
}

// propose gives an entry to the quorum. If the entry has no records, its waiters join the last
// pending one.
func (l *loop) propose(e *entry) {
	if !l.leading {
		e.refuse()
		return
	}
	if len(e.values) == 0 {
		if n := len(l.pending); n > 0 {
			last := l.pending[n-1]
			last.waiters = append(last.waiters, e.waiters...)
			return
		}
		l.answer(e.waiters, l.image.Offset)
		return
	}
	for _, batch := range e.split(l.image.MetadataVersion()) {
		if err := l.quorum.Propose(l.epoch, batch); err != nil {
			l.logger.Info("no longer the active controller", "epoch", l.epoch, "error", err)
			e.refuse()
			l.deactivate()
			return
		}
	}
	e.proposed = time.Now()
	l.pending = append(l.pending, e)
	l.idle.last = e.proposed
}

// tick does what is due by time.
func (l *loop) tick() {
	l.allowForDelays()
	now := l.looked
	if !l.leading {
		return
	}
	for {
		id, ok := l.world.sessions.expired(l.image, now)
		if !ok {
			break
		}
		l.decide(func(t *turn) {
			t.because(sessionExpired, id)
			t.fence(id)
		})
		if !l.leading {
			return
		}
	}
	l.world.recoveries.prune(l.committed.Image())
	if l.balancing.due(now) {
		l.balancing.last = now
		l.decide((*turn).balance)
	}
	if l.tokens.due(now) {
		l.tokens.last = now
		l.decide((*turn).dropExpiredTokens)
	}
	if l.idle.due(now) {
		l.decide(func(t *turn) { t.emit(&records.NoOpRecord{}) })
	}
}

const (
	maxSleep = time.Minute // how long the loop sleeps when nothing is due
	// leastSleep is how long it sleeps when something is due. In a synctest bubble a timer of 0
	// fires in the goroutine that sets it. Several at once can crash the race detector.
	leastSleep = time.Nanosecond
)

// untilNext returns how long it takes until something is due.
func (l *loop) untilNext() time.Duration {
	now := time.Now()
	next := now.Add(maxSleep)
	consider := func(at time.Time) {
		if at.Before(next) {
			next = at
		}
	}
	if l.leading {
		for _, t := range []timer{l.idle, l.balancing, l.tokens} {
			if t.interval > 0 {
				consider(t.last.Add(t.interval))
			}
		}
		if at, ok := l.world.sessions.next(l.image); ok {
			consider(at)
		}
	}
	return max(leastSleep, next.Sub(now))
}
