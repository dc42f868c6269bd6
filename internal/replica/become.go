package replica

import (
	"errors"
	"slices"
	"time"

	"ottla/internal/base/invariant"
	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
)

func newPartition(s *Set, topic string, topicID uuid.UUID, id int32, dir *directory, c *Config, m *topicMetrics) *Partition {
	p := &Partition{metrics: m, placed: &placedAsFound}
	p.partitionCore = partitionCore{set: s, topic: topic, topicID: topicID, id: id, following: make(chan struct{}, 1)}
	core := &p.partitionCore
	p.watermarks = watermarks{partitionCore: core, readers: &p.readers}
	p.readers = readers{partitionCore: core, watermarks: &p.watermarks}
	p.follower = follower{partitionCore: core, watermarks: &p.watermarks}
	p.preparer = preparer{partitionCore: core, watermarks: &p.watermarks, follower: &p.follower}
	p.progress = progress{partitionCore: core, watermarks: &p.watermarks, named: p, eligible: p.progress.mayJoinLocked}
	p.progress.timed = func() { s.evictor.post(func(n *evictorNews) { n.timing = append(n.timing, &p.progress) }) }
	p.dir.Store(dir)
	p.config.Store(c)
	p.view.Store(&view{err: ErrOpening, leader: -1, leaderEpoch: -1, partitionEpoch: -1})
	p.mu.ready = make(chan struct{})
	if invariant.Enabled() {
		p.mu.CheckOnUnlock((&checker{p: p, last: snapshot{leaderEpoch: -1, partitionEpoch: -1}}).check)
	}
	return p
}

// follow makes target what the replica is to become. What needs no disk happens at once: a
// leadership that went ends here, and a change within a leader epoch is complete. The rest is left
// to the directory's worker.
func (p *Partition) follow(target *metadata.Partition) {
	var w wakes
	p.mu.Lock()
	p.mu.target = target
	if p.mu.gone != nil {
		p.mu.Unlock()
		return
	}
	if p.mu.state != nil && p.mu.ready == nil && target.LeaderEpoch == p.mu.state.Registration().LeaderEpoch {
		p.stepLocked(target, &w)
		p.unlockAndWake(&w)
		p.progress.recheck() // a proposal that the change has overtaken is made again
		return
	}
	if p.mu.ready == nil {
		p.mu.ready = make(chan struct{})
	}
	// After a skipped epoch, records that are waited for may be truncated: another broker has led,
	// or a mirror takes the partition over.
	if p.mu.state != nil && (target.Leader != p.set.nodeID || target.LeaderEpoch > p.mu.state.Registration().LeaderEpoch+1) {
		p.resignLocked(&NotLeaderError{Leader: target.Leader, LeaderEpoch: target.LeaderEpoch}, &w)
	}
	p.hideLocked(target, ErrOpening)
	ask := !p.mu.queued
	p.mu.queued = true
	p.unlockAndWake(&w)
	if ask {
		p.dir.Load().do(p.settle)
	}
}

// stepLocked brings the state to target, whose log work is done, and shows it.
func (p *Partition) stepLocked(target *metadata.Partition, w *wakes) {
	p.progress.followLineageLocked(target, w)
	env := p.progress.env()
	was, wasLeader := p.mu.state.Registration(), p.mu.state.Role() == state.Leader
	synced := p.mu.log.DurableOffset() // before the end, as it may move meanwhile
	p.mu.state.Become(p.registration(target), p.mu.log.End().Offset, synced, &env)
	interrupted := target.LeaderEpoch > was.LeaderEpoch+1 // another broker may have led in between
	if p.mu.state.Role() == state.Leader && (!wasLeader || interrupted) {
		p.mu.since = target.LeaderEpoch
		p.readers.beginLocked(p.mu.state.EpochStart())
	}
	p.progress.countISRLocked(was)
	if p.set.leaving.Load() {
		p.stopTakingLocked()
	}
	p.showLocked()
	p.watermarks.publishBoundsLocked(w)
}

// resignLocked ends the local leadership, and the waits for it.
func (p *Partition) resignLocked(err error, w *wakes) {
	p.mu.since = p.mu.state.Registration().LeaderEpoch + 1
	p.handedOverLocked()
	p.watermarks.failLocked(err, w)
}

// hideLocked stops serving, for err, until showLocked.
func (p *Partition) hideLocked(target *metadata.Partition, err error) {
	p.view.Store(&view{log: p.mu.log, err: err, leader: target.Leader, leaderEpoch: target.LeaderEpoch, partitionEpoch: target.PartitionEpoch})
}

// showLocked lets the hot paths see the state.
func (p *Partition) showLocked() {
	r := p.mu.state.Registration()
	minISR := p.config.Load().minISR(p.mu.target)
	v := &view{
		log: p.mu.log, role: p.mu.state.Role(), leader: r.Leader, leaderEpoch: r.LeaderEpoch, partitionEpoch: r.PartitionEpoch,
		since: p.mu.since, epochStart: p.mu.state.EpochStart(), isr: len(r.ISR), replicas: len(r.Replicas), minISR: minISR,
		underMinISR: p.mu.state.UnderMinISR(minISR), leaving: p.mu.leaving != nil, mirrored: p.mu.target.Mirrored,
	}
	v.check = func() error {
		now := p.view.Load()
		if now.err == nil && now.role == state.Leader && now.leaderEpoch == v.leaderEpoch {
			return nil
		}
		return now.notLeader()
	}
	v.checkClient = func() error {
		if p.view.Load().leaving {
			return ErrHandingOver
		}
		return v.check()
	}
	p.view.Store(v)
}

// registration returns what package state needs of a partition's metadata.
func (p *partitionCore) registration(m *metadata.Partition) state.Registration {
	return state.Registration{
		Replicas: m.Replicas, ISR: m.ISR, Leader: m.Leader, LeaderEpoch: m.LeaderEpoch, PartitionEpoch: m.PartitionEpoch,
		// The level need not be in force: an ELR outlasts the registration of an Apache node.
		HasELR: len(m.ELR)+len(m.LastKnownELR) > 0 && p.set.Image().OttlaVersion() > 0,
	}
}

// openRetry is how long a replica waits to be opened or prepared again for which there were no
// descriptors, no room on the disk, or no answer from remote storage.
const openRetry = time.Second

// settle does the disk's part of following the metadata. The directory's worker runs it.
func (p *Partition) settle() {
	p.mu.Lock()
	p.mu.queued = false
	opened, done := p.mu.log != nil, p.mu.gone != nil || p.mu.ready == nil // by an earlier call, which met a newer target
	waits := !done && p.awaitsLeaderLocked()
	if waits {
		p.hideLocked(p.mu.target, &OfflineError{Dir: p.dir.Load().path, Err: errVanished})
	}
	p.mu.Unlock()
	if waits {
		p.openFailure.Set(errVanished)
		p.set.logger.Error("replica directory is missing; waiting for another leader before recreating it", "topic", p.topic, "partition", p.id, "error", errVanished.Error())
		return
	}
	if done || p.set.stopped.Err() != nil { // what is not done when the set closes is left to the next start
		return
	}
	if !opened {
		if err := p.open(); err != nil {
			p.retryOrFail("opening a replica", err)
			return
		}
	}
	for {
		p.mu.Lock()
		target := p.mu.target
		p.mu.Unlock()
		done, err := p.settleAs(target)
		if err != nil {
			p.retryOrFail("taking over a replica", err)
			return
		}
		if done {
			break
		}
	}
	p.openFailure.Set(nil)
	p.dir.Load().settled.Add(1)
	p.markComplete()
	p.set.fetchers.follow(&p.follower)
}

// retryOrFail has settle called again if the cause of err can pass. Otherwise it takes the replica
// offline.
func (p *Partition) retryOrFail(doing string, err error) {
	p.openFailure.Set(err)
	switch {
	case errors.As(err, new(*storage.ExhaustedError)) && p.dir.Load().failure.Load() == nil:
		p.set.logger.Warn("no disk space or file descriptors for a replica yet, trying again", "topic", p.topic, "partition", p.id, "error", err.Error())
	case !errors.Is(err, storage.ErrRemote):
		p.failed(doing, err)
		return
	}
	time.AfterFunc(openRetry, func() { p.dir.Load().do(p.settle) }) // it does nothing once the set has stopped
}

// settleAs makes the log fit target and steps the state to it. It reports whether target is still
// what the metadata says.
func (p *Partition) settleAs(target *metadata.Partition) (done bool, err error) {
	p.following <- struct{}{}
	defer func() { <-p.following }()
	p.mu.Lock()
	log, done := p.mu.log, p.mu.ready == nil // a move to another directory may just have done it
	p.mu.Unlock()
	if done {
		return true, nil
	}
	if err := p.preparer.prepare(log, target); err != nil {
		return false, err
	}
	return p.settled(target), nil
}

// open finds or makes the log.
func (p *Partition) open() error {
	log, err := p.dir.Load().open(p)
	if err != nil {
		return err
	}
	if err := log.IntegrityKeeper().CheckComplete(); err != nil {
		return err
	}
	log.SetConfig(p.config.Load().Log) // it was opened by settings that may be old
	if err := log.BeginLocally(); err != nil {
		return err
	}
	if log.Remote().IsTiered() && p.set.o.Remote == nil {
		p.set.logger.Warn("a tiered partition is neither copied, trimmed nor expired by this broker: set remote.log.storage.system.enable=true", "topic", p.topic, "partition", p.id)
	}
	if log.Config().CleanupCompact && log.Remote().MayHaveCopies() && !log.Remote().IsTiered() {
		p.set.logger.Warn("tombstones stay, since remote storage may still have what they delete: start this broker with its store, "+
			"or, if that is lost permanently, stop it and run `ottla log forget-store` on the partition's directory", "topic", p.topic, "partition", p.id)
	}
	hw := max(p.dir.Load().highWatermark(p.topicPartition()), log.StartOffset())
	log.OnDurable(p.synced)
	log.IntegrityKeeper().OnChange(p.wakeRepair)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.useLocked(log)
	p.mu.state = state.New(p.set.nodeID, hw, log.End().Offset)
	p.watermarks.beginLocked()
	p.opened.Store(true)
	return nil
}

// useLocked makes log the replica's, with the settings of now. They may have changed while it was
// being opened.
func (p *Partition) useLocked(log *storage.Log) {
	p.mu.log = log
	log.WatchHighWatermark(p.HighWatermark)
	log.SetConfig(p.config.Load().Log)
}

// settled steps the state to target and reports whether that is still what the metadata says.
func (p *Partition) settled(target *metadata.Partition) bool {
	var w wakes
	p.mu.Lock()
	if p.mu.target.LeaderEpoch != target.LeaderEpoch {
		p.mu.Unlock()
		return false
	}
	if p.mu.gone != nil {
		p.mu.Unlock()
		return true
	}
	p.stepLocked(p.mu.target, &w)
	p.watermarks.subs.fire(&w, everything)
	close(p.mu.ready)
	p.mu.ready = nil
	log, now := p.mu.log, p.mu.target
	p.unlockAndWake(&w)
	p.notifyRemote()
	if now.Leader == p.set.nodeID && now.LeaderRecoveryState == metadata.Recovering && p.set.o.Recovered != nil {
		p.set.o.Recovered(p.topicID, p.id, now)
	}
	p.progress.recheck() // a new leader may have to release the ELR
	if len(log.Integrity().Ranges) > 0 {
		p.wakeRepair()
	}
	return true
}

// failed takes the replica offline because its log could not be opened or changed.
func (p *Partition) failed(doing string, err error) {
	if errors.Is(err, storage.ErrClosed) {
		p.retire(ErrClosed)
		return
	}
	if failure := p.dir.Load().failure.Load(); failure != nil { // which was told already
		p.retire(&OfflineError{Dir: p.dir.Load().path, Err: *failure})
		return
	}
	p.set.logger.Error(doing, "topic", p.topic, "partition", p.id, "error", err.Error())
	p.retire(&OfflineError{Dir: p.dir.Load().path, Err: err})
}

// OpenFailure returns why the replica cannot be opened, or nil. It is nil in a log directory that
// has failed, which is reported as a whole.
func (p *Partition) OpenFailure() error {
	if p.view.Load().err == nil || p.dir.Load().failure.Load() != nil {
		return nil
	}
	return p.openFailure.Get()
}

// retire ends the replica for good: it serves nothing any more, for err. It returns the log, nil if
// it was never opened.
func (p *Partition) retire(err error) *storage.Log {
	var w wakes
	p.mu.Lock()
	moving := p.mu.move
	p.mu.move = nil
	if p.mu.gone == nil {
		p.mu.gone = err
		last := p.view.Load()
		p.view.Store(&view{err: err, leader: last.leader, leaderEpoch: last.leaderEpoch, partitionEpoch: last.partitionEpoch})
		p.handedOverLocked()
		p.watermarks.failLocked(err, &w)
		if p.mu.ready != nil {
			close(p.mu.ready)
			p.mu.ready = nil
		}
	}
	log := p.mu.log
	p.unlockAndWake(&w)
	if moving != nil {
		moving.void.Store(isRemoved(err)) // else the next start goes on with it
		moving.giveUp()
	}
	return log
}

// configure replaces the settings.
func (p *Partition) configure(c *Config) {
	was := p.config.Swap(c)
	var w wakes
	p.mu.Lock()
	if p.mu.log != nil {
		p.mu.log.SetConfig(c.Log)
	}
	if p.servesLocked() {
		p.showLocked() // min.insync.replicas may be another
		if p.mu.state.Role() == state.Leader && p.set.disks(c) > p.set.disks(was) {
			p.watermarks.wantLocked(p.mu.log.End().Offset, &w) // who waits already waits for the disks from now on
		}
	}
	p.unlockAndWake(&w)
	p.progress.recheck()
	p.notifyRemote()
}

// hosts reports whether a broker has a replica of a partition.
func hosts(p *metadata.Partition, broker int32) bool {
	return p != nil && slices.Contains(p.Replicas, broker)
}
