package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
	"ottla/internal/storage/leaderepoch"
	"ottla/internal/storage/producerstate"
)

// The log of a mirrored partition is a prefix of the source's, on every replica. Its leader appends
// as a follower does, and its followers copy as usual. The log has the source's leader epochs, and
// none of this cluster's elections. They still show where two replicas diverge, because the source
// has given them out. The partition's own leader epoch is never below theirs.

// A ReadOnlyError says that a mirror copies the partition. Clients see POLICY_VIOLATION (44).
type ReadOnlyError struct{ Mirror string }

func (e *ReadOnlyError) Error() string {
	return fmt.Sprintf("the topic is a read-only copy by mirror %s: write to the source, or run `ottla mirror promote %[1]s`", e.Mirror)
}

// readOnly returns why a partition that is mirrored takes no write. One that stops will soon, and
// one that is claimed may.
func (v *view) readOnly() error {
	if v.mirrored.In(protocol.PhaseStopping) || v.mirrored.IsClaim() {
		return ErrOpening
	}
	return &ReadOnlyError{v.mirrored.Mirror}
}

// prepareMirrored does what the phase of a mirrored partition asks of every replica, before it
// leads or follows. The following lock is held.
func (p *preparer) prepareMirrored(log *storage.Log, target *metadata.Partition) error {
	m := target.Mirrored
	if m.In(protocol.PhaseStopped) {
		err := log.SetProducerReset(storage.ProducerReset{Epoch: m.Epoch, Offset: m.Reset})
		if err != nil || log.Epochs().Latest() >= m.Epoch {
			return err
		}
		if err := p.truncateAfterStop(log, target); err != nil {
			return err
		}
		// The source's compaction may have raised the marks to offsets that were never copied.
		return log.Compaction().LimitMarksTo(m.Reset)
	}
	if !m.In(protocol.PhaseTruncating) {
		return nil
	}
	// Nothing is appended in this phase, so the truncation can be repeated.
	end := log.End().Offset
	// The records that are truncated may have replaced earlier ones by compaction. The rest of the
	// log then lacks values that count again, so the whole log has to be copied again.
	compacted := m.Cut < end && m.Cut < log.Compaction().Marks().Compacted
	tiered := false
	if log.Remote().IsTiered() {
		storedTo, err := p.storedTo(log, target)
		if err != nil {
			return err
		}
		tiered = compacted || m.Cut < storedTo
	}
	p.cutIsTiered.Store(tiered)
	switch {
	case tiered:
		return nil // MirrorLeader.Truncated reports it
	case compacted && m.Cut > 0:
		return p.watermarks.truncateLog(log, truncation{reason: compactedBeyondCut, offset: 0, restart: true, target: target})
	}
	return p.watermarks.truncateLog(log, truncation{reason: mirrorEnds, offset: m.Cut, restart: compacted, target: target})
}

// truncateAfterStop removes what a replaced leader has copied beyond the offset at which the mirror
// has stopped: it can be elected before it has followed. The log has no later leader epoch. If
// tiered storage has that offset, the records were committed, and stay.
func (p *preparer) truncateAfterStop(log *storage.Log, target *metadata.Partition) error {
	stop := target.Mirrored.Reset
	if log.End().Offset <= max(stop, log.LocalStart()) || log.StartOffset() < stop && stop < log.LocalStart() {
		return nil
	}
	return p.watermarks.truncateLog(log, truncation{reason: mirrorEnds, offset: stop, target: target})
}

// checkStartCommitted returns ErrOffsetNotAvailable for a consumer of a mirrored log whose start an
// electable replica may not have reached. [MirrorLeader.BeginAt] raises the high watermark without
// the followers. After a failover to one of them, new records would get offsets that the consumer
// has passed. Such a log has no committed record, so none is withheld.
func (p *Partition) checkStartCommitted(v *view, i Isolation) error {
	if !v.mirrored.IsReadOnly() || v.role != state.Leader || i == ReadReplica {
		return nil
	}
	start := v.log.StartOffset()
	if start == 0 || p.HighWatermark() > start {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.mu.state.IsReplicatedTo(start, v.minISR) {
		return ErrOffsetNotAvailable
	}
	return nil
}

// CommittedRange returns the log start offset and the high watermark, as a consumer gets them from
// the leader. Both are -1 while a consumer would get an error.
func (p *Partition) CommittedRange() (start, end int64) {
	v := p.view.Load()
	if v.err != nil || v.role != state.Leader {
		return -1, -1
	}
	start, end = v.log.ReadableStart(), p.HighWatermark() // before the check, which then covers them
	if start > end || p.checkStartCommitted(v, ReadUncommitted) != nil {
		return -1, -1
	}
	return start, end
}

// checkMarkersCommitted returns ErrOffsetNotAvailable for a read_committed consumer of a mirrored
// log whose last stable offset may be too high, as after a restart. A commit marker above the high
// watermark may be truncated, and a failover would then abort records that the consumer has read.
func (p *Partition) checkMarkersCommitted(v *view, i Isolation) error {
	if i == ReadCommitted && v.mirrored.IsReadOnly() && v.log.Producers().MayLackUnreplicatedTxns(p.HighWatermark()) {
		return ErrOffsetNotAvailable
	}
	return nil
}

// abortForeign aborts the source's open transactions in a log that has begun a leader epoch after
// its mirror has stopped. See [producerstate.ForeignCoordinatorEpoch].
func abortForeign(log *storage.Log, target *metadata.Partition) error {
	if !target.Mirrored.In(protocol.PhaseStopped) {
		return nil
	}
	for _, s := range log.Producers().List() {
		if s.CurrentTxnStartOffset < 0 || s.CoordinatorEpoch != producerstate.ForeignCoordinatorEpoch {
			continue
		}
		batch, h := abortMarker(s)
		if _, err := log.AppendAsLeader(batch, h, storage.LeaderAppend{LeaderEpoch: target.LeaderEpoch, Coordinator: true, Awaited: true}); err != nil {
			return err
		}
	}
	return nil
}

// A MirrorLeader is the leader of a mirrored partition in one leader epoch, as its mirror uses it.
// Its methods return ErrOpening until the replica leads in that epoch, and a *LeaderEpochError
// afterwards. Other errors are those of [Partition.Append]. It is safe for concurrent use.
type MirrorLeader struct {
	*Partition
	Epoch int32
}

func (l MirrorLeader) serve(phase protocol.MirrorPhase) (*view, error) {
	v, err := l.Partition.serve(l.Epoch, true)
	if e, ok := errors.AsType[*LeaderEpochError](err); ok && !e.Fenced() {
		return nil, ErrOpening
	}
	if err == nil && !v.mirrored.In(phase) {
		return nil, fmt.Errorf("the partition is not %s in leader epoch %d", phase, l.Epoch)
	}
	return v, err
}

// ClaimedEnd returns the end of a log that the mirror is claiming. No write can follow.
func (l MirrorLeader) ClaimedEnd() (int64, error) {
	v, err := l.serve(protocol.PhaseClaiming)
	if err != nil {
		return 0, err
	}
	return v.log.End().Offset, nil
}

// A MirrorTail is the end of a mirrored log.
type MirrorTail struct {
	Start, End int64
	Epoch      int32 // of the last batch; -1 if it is not known
}

// Tail returns the end of the log.
func (l MirrorLeader) Tail() (MirrorTail, error) {
	v, err := l.serve(protocol.PhaseMirroring)
	if err != nil {
		return MirrorTail{}, err
	}
	return MirrorTail{v.log.StartOffset(), v.log.End().Offset, v.log.Epochs().Latest()}, nil
}

// Epochs returns the log's leader epochs, and its end offset.
func (l MirrorLeader) Epochs() (epochs leaderepoch.Cache, end int64, err error) {
	v, err := l.serve(protocol.PhaseMirroring)
	if err != nil {
		return nil, 0, err
	}
	end = v.log.End().Offset
	return v.log.Epochs().Between(0, end), end, nil
}

// LastBatch returns the header of the log's last batch. ok is false if the disk does not have that,
// or cannot read it.
func (l MirrorLeader) LastBatch() (h record.Header, ok bool) {
	v, err := l.serve(protocol.PhaseMirroring)
	if err != nil {
		return h, false
	}
	end := v.log.End()
	slice, err := v.log.Read(end.Offset-1, record.HeaderSize, end, true)
	defer slice.Release()
	b := make([]byte, record.HeaderSize)
	if err == nil {
		_, err = slice.ReadInto(b)
	}
	if err == nil {
		h, err = record.ParseHeader(b)
	}
	return h, err == nil && h.NextOffset() == end.Offset
}

// BeginAt has the log begin at an offset. It must have no records, unless an administrator has
// allowed to skip; they are quarantined then.
func (l MirrorLeader) BeginAt(offset int64) error {
	l.following <- struct{}{}
	defer func() { <-l.following }()
	v, err := l.serve(protocol.PhaseMirroring)
	switch {
	case err != nil || v.log.End().Offset == offset:
		return err
	case v.log.StartOffset() != v.log.End().Offset && (!v.mirrored.Skip || offset < v.log.End().Offset):
		return &storage.UnexpectedOffsetError{Got: offset, Want: v.log.End().Offset}
	}
	if err := l.watermarks.truncateLog(v.log, truncation{reason: startMoved, offset: offset, restart: true}); err != nil {
		return err
	}
	l.watermarks.logStartMoved() // the followers begin there too
	l.progress.recheck()
	return nil
}

// SourceBatches are whole batches that a mirror has fetched.
type SourceBatches struct {
	Bytes     []byte
	Records   int
	End       int64 // the offset after them
	SourceEnd int64 // the source's high watermark
	// Confirmed says that the broker has passed a metadata barrier since they have arrived.
	Confirmed bool
}

// ErrUnconfirmed refuses batches with gaps from a leader that may have been replaced. A successor
// may have fetched the same offsets before, with tombstones and markers that are missing now.
// Leader epochs would not show that.
var ErrUnconfirmed = errors.New("records that the source has compacted wait until the controllers confirm this leader")

// Append appends the source's batches as they are, and has all replicas sync them as for acks=all.
// None may have a later leader epoch than l. Errors are also those of
// [storage.Log.AppendAsFollower].
func (l MirrorLeader) Append(b SourceBatches, group *AppendGroup) error {
	l.following <- struct{}{}
	defer func() { <-l.following }()
	v, err := l.serve(protocol.PhaseMirroring)
	switch {
	case err != nil:
		return err
	case v.leaving:
		return ErrHandingOver
	case v.underMinISR:
		return &NotEnoughReplicasError{ISR: v.isr, MinISR: v.minISR}
	}
	if _, found := record.FindGap(b.Bytes, v.log.End().Offset); found {
		if !b.Confirmed {
			return ErrUnconfirmed
		}
		if err := v.log.Compaction().NoteSource(b.SourceEnd, b.End); err != nil {
			return err
		}
	}
	group.enter(l.dir.Load())
	a, err := v.log.AppendAsFollower(b.Bytes)
	if err != nil {
		return err
	}
	l.metrics.received(len(b.Bytes), b.Records)
	l.received.Add(int64(len(b.Bytes)))
	awaited := l.config.Load().isDurable()
	return l.appended(l.Epoch, a.End, awaited, group)
}

// FollowStart raises the log start offset to the source's, as far as the records are committed. It
// does nothing if the topic's cleanup.policy forbids that. Errors are those of
// [Partition.DeleteRecords].
func (l MirrorLeader) FollowStart(ctx context.Context, sourceStart int64) error {
	v, err := l.serve(protocol.PhaseMirroring)
	offset := min(sourceStart, l.HighWatermark())
	if err != nil || offset <= v.log.ReadableStart() || !l.config.Load().Log.CleanupDelete {
		return err
	}
	return l.raiseStart(ctx, v, offset)
}

// ErrCutIsTiered says that a partition cannot be truncated for its mirror.
var ErrCutIsTiered = errors.New("tiered storage has records that would be truncated")

// Truncated returns the followers that have not yet confirmed their truncation. One that is offline
// has to: its records could have the same leader epochs as those that come next.
func (l MirrorLeader) Truncated() (waiting []int32, err error) {
	v, err := l.serve(protocol.PhaseTruncating)
	if err != nil {
		return nil, err
	}
	if l.preparer.cutIsTiered.Load() || v.log.End().Offset > v.mirrored.Cut {
		return nil, ErrCutIsTiered
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.mu.state.Followers() {
		if f.LogEndOffset == state.Unknown {
			waiting = append(waiting, f.ID)
		}
	}
	return waiting, nil
}

// A MirrorStop says where a mirrored log ends. The fields are those of [metadata.Mirrored].
type MirrorStop struct {
	End, Reset int64
	LastEpoch  int32
}

// Stop aborts the open transactions. done reports whether all in-sync replicas have the whole log
// then. Until they do, the caller repeats it. Only one goroutine may call it at a time.
func (l MirrorLeader) Stop() (stop MirrorStop, done bool, err error) {
	v, err := l.serve(protocol.PhaseStopping)
	if err != nil {
		return stop, false, err
	}
	for _, s := range v.log.Producers().List() {
		if s.CurrentTxnStartOffset < 0 {
			continue
		}
		batch, h := abortMarker(s)
		if _, err := l.append(v, batch, h, AppendOptions{LeaderEpoch: l.Epoch, Acks: -1, Now: time.Now().UnixMilli(), Coordinator: true}); err != nil {
			return stop, false, err
		}
	}
	stop.Reset = v.log.End().Offset
	stop.End = min(v.log.Epochs().FirstAbove(v.mirrored.Epoch-1), stop.Reset)
	stop.LastEpoch = v.log.Epochs().At(stop.End - 1)
	if done = l.DurableOffset() >= stop.Reset; !done && v.underMinISR {
		err = &NotEnoughReplicasError{ISR: v.isr, MinISR: v.minISR}
	}
	return stop, done, err
}
