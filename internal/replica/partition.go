package replica

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"

	"ottla/internal/base/duty"
	"ottla/internal/base/uuid"
	"ottla/internal/record"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
	"ottla/internal/storage/integrity"
)

// A Partition is this broker's replica of one partition. Many goroutines may use it. The package's
// comment lists its parts.
type Partition struct {
	partitionCore
	watermarks watermarks
	readers    readers
	progress   progress
	follower   follower
	preparer   preparer

	// beganTracking says that trackNewProducers has had an effect since the replica last joined the
	// ISR. Only the goroutine that applies the metadata uses it.
	beganTracking bool
	// openFailure is why the last attempt to open the log, or to prepare it for its role, has
	// failed.
	openFailure duty.LastError

	metrics *topicMetrics
	// received and sent count bytes of batches that clients wrote and read here.
	received, sent atomic.Int64

	awaited awaitedRepairs
	opened  atomic.Bool // the watermarks have valid offsets
	// placed is the integrity of the replica until its log is open. It does not change.
	placed *integrity.State
}

// Topic returns the topic's name.
func (p *Partition) Topic() string { return p.topic }

// TopicID returns the topic's id.
func (p *Partition) TopicID() uuid.UUID { return p.topicID }

// ID returns the partition's number.
func (p *Partition) ID() int32 { return p.id }

// Config returns the topic's settings. The caller must not change them.
func (p *Partition) Config() *Config { return p.config.Load() }

// WasMirrored reports whether the partition is or was copied by a mirror.
func (p *Partition) WasMirrored() bool { return p.view.Load().mirrored != nil }

// UnderMinISR reports whether fewer replicas than min.insync.replicas are in sync. Then the leader
// refuses records with acks=all.
func (p *Partition) UnderMinISR() bool { return p.view.Load().underMinISR }

// HighWatermark returns the offset below which all records are committed. By default they are
// durable too, see [state.DiskWait].
func (p *Partition) HighWatermark() int64 { return p.watermarks.bounds.Load().hw.Offset }

// DurableOffset returns the offset below which a leader's records have what acks=all promises: they
// are committed and, unless ottla.acks.durable is off, on the disk of each in-sync replica.
func (p *Partition) DurableOffset() int64 { return p.watermarks.bounds.Load().durable }

// LastStableOffset returns the offset below which no transaction is open. It is at
// most the high watermark.
func (p *Partition) LastStableOffset() int64 {
	start := int64(0)
	if log := p.view.Load().log; log != nil {
		start = log.ReadableStart()
	}
	return p.watermarks.bounds.Load().lastStable(start)
}

// Traffic returns how many bytes of batches clients have written and read here since the replica
// was opened.
func (p *Partition) Traffic() (received, sent int64) { return p.received.Load(), p.sent.Load() }

// LogStartOffset returns the first offset that can be read; 0 before the log is open.
func (p *Partition) LogStartOffset() int64 {
	if log := p.view.Load().log; log != nil {
		return log.ReadableStart()
	}
	return 0
}

// serve returns the view if the replica may answer a request. epoch is the leader epoch in the
// request, or -1. With leaderOnly set a follower refuses. Source: Kafka's
// Partition.checkCurrentLeaderEpoch.
func (p *Partition) serve(epoch int32, leaderOnly bool) (*view, error) {
	v := p.view.Load()
	switch {
	case v.err != nil:
		return nil, v.err
	case epoch >= 0 && epoch != v.leaderEpoch:
		return nil, &LeaderEpochError{Requested: epoch, Known: v.leaderEpoch, Leader: v.leader}
	case v.role == state.Leader || v.role == state.Follower && !leaderOnly:
		p.preempt()
		return v, nil
	}
	return nil, v.notLeader()
}

// preempt calls [Options.Preempt], if it is set.
func (p *Partition) preempt() {
	if preempt := p.set.o.Preempt; preempt != nil {
		preempt()
	}
}

// AppendOptions are the parameters of an append.
type AppendOptions struct {
	// LeaderEpoch is an epoch of the leadership in which the caller appends; -1 for any. There may
	// have been further ones, as long as no other broker led.
	LeaderEpoch int32
	Acks        int16 // -1: fail if fewer than min.insync.replicas are in sync, and have the disks hurry
	Now         int64 // ms since 1970; 0 for the present time
	// Coordinator marks a batch of the coordinator that leads this partition. Nothing of its
	// producer is checked.
	Coordinator bool
	// Group, if set, holds back the sync and the wakes of followers until its Release.
	Group *AppendGroup
	// The rest is about transactions, see [storage.LeaderAppend].
	Joined     *storage.Joining
	Unverified bool
	TxnVersion int8
}

// Appended says where a batch was appended, see [storage.Appended].
type Appended struct {
	storage.Appended
	LeaderEpoch int32 // of the append; [Partition.Await] needs it
}

// Append appends one validated batch as the leader. h is its header. Append stamps the base offset
// and the leader epoch into batch, which the caller may reuse afterwards. If only one replica is in
// sync and consumers wait for no disk, the high watermark has moved when Append returns.
//
// Errors are ErrOpening, ErrHandingOver, ErrUnknownPartition, *NotLeaderError, *LeaderEpochError,
// *NotEnoughReplicasError, *OfflineError, *ReadOnlyError, and those of
// [storage.Log.AppendAsLeader]. After a *NotLeaderError the log may have the records all the same,
// because the leadership can end during the write.
func (p *Partition) Append(batch []byte, h record.Header, o AppendOptions) (Appended, error) {
	v, err := p.serve(-1, true)
	if err != nil {
		return Appended{}, err
	}
	switch {
	case v.mirrored.IsClaim(): // the topic may be released, so a marker must not be dropped either
	case !v.mirrored.IsReadOnly():
		return p.append(v, batch, h, o)
	case h.Attributes.Control(): // it ends nothing here, and its coordinator would retry for ever
		return Appended{storage.Appended{FirstOffset: -1, LastOffset: -1, Duplicate: true}, v.leaderEpoch}, nil
	}
	return Appended{}, v.readOnly()
}

// append is Append for a replica that leads.
func (p *Partition) append(v *view, batch []byte, h record.Header, o AppendOptions) (Appended, error) {
	if o.LeaderEpoch >= 0 && (o.LeaderEpoch < v.since || o.LeaderEpoch > v.leaderEpoch) {
		return Appended{}, &LeaderEpochError{Requested: o.LeaderEpoch, Known: v.leaderEpoch, Leader: v.leader}
	}
	if o.Acks == -1 && v.underMinISR {
		return Appended{}, &NotEnoughReplicasError{ISR: v.isr, MinISR: v.minISR}
	}
	awaited := o.Acks == -1 && p.config.Load().isDurable()
	check := v.checkClient
	if o.Coordinator {
		check = v.check
	}
	syncs := o.Group.enter(p.dir.Load())
	a, err := v.log.AppendAsLeader(batch, h, storage.LeaderAppend{
		LeaderEpoch: v.leaderEpoch, Check: check, Now: o.Now, Coordinator: o.Coordinator, Awaited: awaited, Group: syncs,
		Joined: o.Joined, Unverified: o.Unverified, TxnVersion: o.TxnVersion, HasRepairSource: v.isr > 1,
		OwnProducer: isOwnProducer(p.set.Image(), v.mirrored != nil, h.ProducerID),
	})
	if errors.Is(err, storage.ErrClosed) && p.view.Load() != v {
		// The log is moving to another directory. The batch waits, as the next one of its producer
		// does, or they would come out of order.
		err = cmp.Or(p.view.Load().err, ErrOpening)
	}
	if lost, ok := errors.AsType[*storage.LostMarkerError](err); ok {
		if err = p.abortForLostMarker(lost, o); err == nil {
			return p.Append(batch, h, o)
		}
	}
	if err != nil {
		return Appended{}, err
	}
	if !a.Duplicate {
		p.metrics.received(len(batch), int(h.Count))
		p.received.Add(int64(len(batch)))
	}
	if h.Attributes.Control() && v.isr == 1 {
		p.readers.expectMarker(v.leaderEpoch, a.End.Offset)
	}
	if err := p.appended(v.leaderEpoch, a.End, awaited, o.Group); err != nil {
		return Appended{}, err
	}
	return Appended{a, v.leaderEpoch}, nil
}

// appended moves the high watermark after an append. epoch is its leader epoch, and end the end
// of the log after it. If awaited is set, the writer waits until all in-sync replicas have synced
// it. If there is a group, that starts the sync and wakes the followers.
func (p *Partition) appended(epoch int32, end storage.Position, awaited bool, group *AppendGroup) error {
	var w wakes
	p.mu.Lock()
	// The write has run without this lock. If the leadership has ended meanwhile, the records may
	// be truncated by now, even if this broker leads again. Their end must then not count.
	if p.mu.state == nil || p.mu.state.Role() != state.Leader || epoch < p.mu.since || p.mu.gone != nil {
		p.mu.Unlock()
		return p.view.Load().notLeader()
	}
	at := group.now()
	env := p.progress.envAt(at)
	if len(p.mu.state.Registration().Replicas) > 1 {
		p.watermarks.rememberLocked(end)
	}
	if awaited || env.Disks == state.EveryoneWaits && p.readers.appendedUnawaitedLocked(end.Offset) {
		// The wish is noted before the followers are woken. The response that brings them the
		// records then also asks for their sync, which would otherwise take a second round.
		p.mu.state.Want(end.Offset)
		switch log := p.mu.log; {
		case group != nil:
			group.syncs.SyncTo(log, end.Offset)
		case !awaited: // else the append has started the sync
			w.add(func() { log.SyncTo(end.Offset) })
		}
	}
	p.watermarks.ages.Append(end.Offset, at.Sub(p.set.started))
	if p.mu.state.Appended(p.mu.log.End().Offset, &env) {
		p.watermarks.movedLocked(&w)
	}
	p.progress.observeSoonLocked(&w)
	if group == nil {
		p.watermarks.subs.fire(&w, LogEnd)
	} else {
		group.appended = append(group.appended, p)
	}
	release := p.mu.state.Release(&env)
	p.unlockAndWake(&w)
	p.progress.propose(release)
	return nil
}

// synced takes in that more of the log is on the disk. A leader's durable offset may move. A
// follower tells its leader, if somebody waits there.
func (p *Partition) synced() {
	var w wakes
	tell := false
	p.mu.Lock()
	switch {
	case !p.servesLocked():
	case p.mu.state.Role() != state.Leader:
		tell = p.mu.state.Synced(p.mu.log.DurableOffset(), nil)
	default:
		env := p.progress.env()
		synced := p.mu.log.DurableOffset()
		// Followers report their disks only on request. Without one after a background sync, the
		// high watermark of a partition without readers would stand still, and so would retention.
		if env.Disks == state.EveryoneWaits && p.mu.state.Want(synced) {
			p.watermarks.subs.fire(&w, LogEnd)
		}
		if p.mu.state.Synced(synced, &env) {
			p.watermarks.movedLocked(&w)
		}
	}
	p.unlockAndWake(&w)
	if tell {
		p.follower.notifyLeader()
	}
}

// Ready waits until the replica has caught up with the metadata, ctx ends, or the replica is gone.
// A handler calls it after ErrOpening, so that the client need not look for a leader that is here,
// and after ErrHandingOver, to tell the client who leads now. On a stalled disk it returns
// ErrOpening at once.
func (p *Partition) Ready(ctx context.Context) error {
	for {
		p.mu.Lock()
		ready, gone := p.mu.ready, p.mu.gone
		if ready == nil {
			ready = p.mu.leaving
		}
		p.mu.Unlock()
		if gone != nil || ready == nil {
			return gone
		}
		if p.dir.Load().stalled.Load() {
			return ErrOpening
		}
		select {
		case <-ready:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// JoinTxn says whether the coordinator of a transaction has to be asked before a batch of it is
// appended, see [storage.Producers.BeginVerification]. Errors are those of [Partition.Append].
func (p *Partition) JoinTxn(h *record.Header, fromZero bool, now int64) (*storage.Joining, error) {
	v, err := p.serve(-1, true)
	if err != nil {
		return nil, err
	}
	return v.log.Producers().BeginVerification(h, fromZero, now), nil
}

// LeaveTxn takes back what JoinTxn returned.
func (p *Partition) LeaveTxn(producerID int64, j *storage.Joining) {
	if log := p.view.Load().log; log != nil {
		log.Producers().EndVerification(producerID, j)
	}
}

// Producers returns the idempotent producers that the replica knows, ordered by id.
func (p *Partition) Producers() ([]storage.ProducerState, error) {
	v, err := p.serve(-1, false)
	if err != nil {
		return nil, err
	}
	return v.log.Producers().List(), nil
}
