package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/storage"
)

// A replica moves to another log directory in three steps: its files are copied while it serves;
// the controller notes the new directory, so that it knows what is lost if one of the two fails;
// then the copy takes the place of the log, for which requests wait some milliseconds. Sources:
// KIP-113, KIP-858.

// ErrUnknownDir says that a path is none of the broker's log directories. Clients see
// LOG_DIR_NOT_FOUND (57).
var ErrUnknownDir = errors.New("not one of the broker's log directories")

const (
	// moveRetry is the pause after a move failed for something that passes, such as a full disk.
	moveRetry = 10 * time.Second
	// placeCheck is how often it is asked whether the controller has noted the new directory.
	placeCheck = 50 * time.Millisecond
)

// A move is a replica's way to another log directory.
type move struct {
	p      *Partition
	to     *directory
	path   string // of the copy, see storage.Dir.ExpectMove
	cancel context.CancelFunc
	copy   atomic.Pointer[storage.Move] // nil before it begins
	placed atomic.Bool                  // the controller is told that the replica is in the new directory
	void   atomic.Bool                  // the next start is not to go on with it
}

// Move begins to move a replica to the log directory with that path, an absolute one. It does not
// wait for the move, which goes on after a restart. A move to another directory that is under way
// is given up. A replica that is not here yet will be made there.
//
// Errors: ErrUnknownDir; ErrUnknownPartition if the replica is not here; *OfflineError if it or the
// directory is offline; those of [storage.Dir.ExpectMove].
func (s *Set) Move(topic string, partition int32, path string) error {
	to, err := s.placement.dirAt(path)
	if err != nil {
		return err
	}
	p, err := s.GetByName(topic, partition)
	if err != nil && s.Image().PartitionByName(topic, partition) == nil {
		return err
	}
	if err != nil {
		s.placement.prefer(topicpartition.ByName{Topic: topic, Partition: partition}, to)
		return err
	}
	copyTo := ""
	if p.dir.Load() != to {
		if copyTo, err = to.dir.ExpectMove(p.topicPartition()); err != nil {
			return err
		}
	}
	if err = p.moveTo(to, copyTo); err != nil && copyTo != "" {
		to.dir.ForgetMove(copyTo)
	}
	return err
}

// moveTo begins to move the replica, or has it stay if it is in that directory. path is what
// ExpectMove returned; empty: the move asks for it itself.
func (p *Partition) moveTo(to *directory, path string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	was, m := p.mu.move, &move{p: p, to: to, path: path}
	switch {
	case p.mu.gone != nil:
		return p.mu.gone
	case was != nil && was.to == to:
		m.forget()
		return nil
	case p.dir.Load() == to:
		m.forget()
		p.mu.move = nil
	default:
		var ctx context.Context
		ctx, m.cancel = context.WithCancel(p.set.stopped)
		p.mu.move = m
		p.set.start(func() { m.run(ctx) })
	}
	if was != nil {
		was.void.Store(true)
		was.giveUp()
	}
	return nil
}

// forget has the next start know nothing of the move.
func (m *move) forget() {
	if m.path != "" {
		m.to.dir.ForgetMove(m.path)
	}
}

// giveUp ends the move, which is not the replica's any more, and has the controller told if it
// knows of it.
func (m *move) giveUp() {
	m.cancel()
	if m.placed.Load() {
		m.p.set.o.Placed(m.p.topicID, m.p.id, m.p.dir.Load().id)
	}
}

// IsMoving reports whether the replica is on its way to another log directory.
func (p *Partition) IsMoving() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.move != nil
}

// DirID returns the id of the log directory that the controller is to note for the replica.
func (p *Partition) DirID() uuid.UUID {
	p.mu.Lock()
	defer p.mu.Unlock()
	if m := p.mu.move; m != nil && m.placed.Load() {
		return m.to.id
	}
	if p.awaitsLeaderLocked() {
		return uuid.LostDir
	}
	return p.dir.Load().id
}

// onItsWay returns where the replica is moving to, how many bytes are there, and the first offset
// that is not; nil if it stays.
func (p *Partition) onItsWay() (to *directory, bytes, end int64) {
	p.mu.Lock()
	m := p.mu.move
	p.mu.Unlock()
	if m == nil {
		return nil, 0, 0
	}
	if files := m.copy.Load(); files != nil {
		bytes, end = files.Progress()
	}
	return m.to, bytes, end
}

// run moves the replica, and tries again after what passes.
func (m *move) run(ctx context.Context) {
	defer m.cancel()
	defer func() {
		if m.void.Load() {
			m.forget()
		}
	}()
	for {
		err := m.try(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		log := m.p.set.logger.With("topic", m.p.topic, "partition", m.p.id, "from", m.p.dir.Load().path, "to", m.to.path, "error", err.Error())
		if m.to.failure.Load() != nil {
			log.Error("moving a replica to another log directory was aborted")
			_ = m.p.moveTo(m.p.dir.Load(), "") // it fails only for a replica that is gone
			return
		}
		log.Warn("moving a replica to another log directory, trying again")
		if sleep.For(ctx, moveRetry) != nil {
			return
		}
	}
}

// try moves the replica, when it is its turn.
func (m *move) try(ctx context.Context) (err error) {
	p := m.p
	if m.path == "" {
		if m.path, err = m.to.dir.ExpectMove(p.topicPartition()); err != nil {
			return err
		}
	}
	select {
	case p.set.placement.moving <- struct{}{}:
		defer func() { <-p.set.placement.moving }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := p.Ready(ctx); err != nil {
		return err
	}
	began := time.Now()
	files, err := p.dir.Load().dir.BeginMove(p.view.Load().log, m.to.dir, m.path)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			files.Abandon()
		}
	}()
	m.copy.Store(files)
	copied := int64(0)
	for n := int64(1); n > 0; copied += n {
		if n, err = files.Copy(ctx, p.set.placement.moveRate()); err != nil {
			return err
		}
	}
	if err := m.place(ctx); err != nil {
		return err
	}
	for err = m.swap(ctx, files); errors.Is(err, errBusy); err = m.swap(ctx, files) {
		if err := cmp.Or(ctx.Err(), p.Ready(ctx)); err != nil {
			return err
		}
	}
	if err != nil {
		return err
	}
	m.to.dir.ForgetIncoming(p.key())
	p.set.logger.Info("moved a replica to another log directory", "topic", p.topic, "partition", p.id, "path", m.to.path, "bytes", copied, "duration", time.Since(began).String())
	return nil
}

// place returns once the controller has noted the new directory. Metadata that knows of no
// directories needs no notes.
func (m *move) place(ctx context.Context) error {
	p := m.p
	if p.set.o.Placed == nil {
		return nil
	}
	if err := m.to.noteIncoming(ctx, p); err != nil {
		return err
	}
	m.placed.Store(true)
	if !p.set.o.Placed(p.topicID, p.id, m.to.id) {
		return nil
	}
	for {
		p.mu.Lock()
		dir, _ := p.mu.target.Directory(p.set.nodeID)
		p.mu.Unlock()
		if dir == m.to.id {
			return nil
		}
		if sleep.For(ctx, placeCheck) != nil {
			return ctx.Err()
		}
	}
}

// moveRate returns how many bytes a second one replica may copy.
func (pl *placement) moveRate() int64 {
	rate := pl.set.o.MoveRate()
	if rate == math.MaxInt64 {
		return rate
	}
	return max(1, rate/int64(len(pl.moving)))
}

// errBusy says that the replica has just got another role, and is moved once it has taken that up.
var errBusy = errors.New("the replica is changing its role")

// swap has the copy take the place of the log. Requests wait meanwhile, as they do while a replica
// is opened.
func (m *move) swap(ctx context.Context, files *storage.Move) error {
	p := m.p
	p.following <- struct{}{}
	defer func() { <-p.following }()
	p.mu.Lock()
	if p.mu.gone != nil || p.mu.ready != nil || p.mu.move != m {
		err := p.mu.gone
		p.mu.Unlock()
		return errors.Join(err, errBusy)
	}
	target := p.mu.target
	p.mu.ready = make(chan struct{})
	p.hideLocked(target, ErrOpening)
	p.mu.Unlock()
	log, err := files.Finish(ctx)
	if log == nil {
		p.failed("moving a replica", fmt.Errorf("move to %s: %w", m.to.path, err))
		return err
	}
	log.OnDurable(p.synced)
	log.IntegrityKeeper().OnChange(p.wakeRepair)
	p.mu.Lock()
	p.useLocked(log)
	var back *directory // where somebody wanted it to stay, when it was too late
	if err == nil {
		from := p.dir.Swap(m.to)
		from.count.Add(-1)
		m.to.count.Add(1)
		switch p.mu.move {
		case m:
			p.mu.move = nil
		case nil:
			back = from
		}
	}
	p.mu.Unlock()
	if back != nil {
		defer func() { _ = p.moveTo(back, "") }() // it fails only for a replica that is gone
	}
	if p.settled(target) { // else the directory's worker has been asked to do the rest
		p.set.fetchers.follow(&p.follower)
	}
	return err
}

// resumeMoves goes on with the moves that the end of the last process interrupted. The replicas are
// placed. One that is offline may still be where it came from, so its move waits for another start.
func (pl *placement) resumeMoves() {
	for _, d := range pl.dirs {
		d.forgetIncoming()
		for tp, path := range d.interrupted {
			p, err := pl.set.GetByName(tp.Topic, tp.Partition)
			if err != nil {
				d.dir.ForgetMove(path)
			} else if p.dir.Load().failure.Load() == nil {
				_ = p.moveTo(d, path) // it fails only for a replica that is gone
			}
		}
	}
}

// settleMoves decides about partitions that two directories have, because a process ended right
// when one was moved, and about those of which the newer place is offline. The logs were loaded.
func (pl *placement) settleMoves() {
	for _, d := range pl.dirs {
		for _, log := range d.unclaimed() {
			if log.MovedTo().IsZero() {
				continue
			}
			if err := d.settleMove(log); err != nil {
				pl.set.logger.Error("ending a move between log directories", "topic", log.Topic(), "partition", log.Partition(), "error", err.Error())
			}
		}
	}
	for _, d := range pl.dirs {
		for tp := range d.dir.Missing() {
			for _, other := range pl.dirs {
				if other != d && other.has(tp) { // it was moved there, or did not come here
					d.dir.ForgetMissing(tp)
				}
			}
		}
	}
}

func (d *directory) settleMove(log *storage.Log) error {
	tp := log.TopicPartition()
	var to *directory
	for _, other := range d.set.placement.dirs {
		if other.id == log.MovedTo() && other.failure.Load() == nil {
			to = other
		}
	}
	switch {
	case to == nil: // it may have newer records there
		d.set.logger.Warn("a partition was moved to a log directory that is offline; its old copy is not served", "topic", tp.Topic, "partition", tp.Partition, "path", d.path)
		d.claim(tp)
		return nil
	case to.has(tp):
		d.claim(tp)
		return d.dir.Delete(log)
	}
	return log.Stays()
}

// has reports whether a log of the partition was found.
func (d *directory) has(tp topicpartition.ByName) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.found[tp] != nil
}
