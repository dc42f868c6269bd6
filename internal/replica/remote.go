package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/record"
	"ottla/internal/storage"
)

// A Remote reads what logs have given up here and have in remote storage only (KIP-405). Package
// tiered has one. The error storage.ErrRemote means that the answer is being fetched, and that
// [Set.RemoteArrived] will be called.
type Remote interface {
	// Read is [storage.Log.Read]. What it returns lies before offset next.
	Read(log *storage.Log, from int64, maxBytes int, upTo storage.Position, minOne bool) (s storage.Slice, next int64, err error)
	// Aborted is [storage.Slice.Aborted] for what Read returned.
	Aborted(log *storage.Log, from, upTo int64) ([]storage.AbortedTxn, error)
	// CopiedTo returns the first offset that remote storage does not have. loaded is false while
	// the list of copied segments is not known to be complete in that leader epoch.
	CopiedTo(log *storage.Log, epoch int32) (offset int64, loaded bool)
	// Has reports whether remote storage has all records in the offsets [from, to). loaded is as
	// for CopiedTo.
	Has(log *storage.Log, epoch int32, from, to int64) (has, loaded bool)
	// MaxTimestamp returns the first record with the highest timestamp among best and the records
	// below offset to. It waits for what it fetches.
	MaxTimestamp(ctx context.Context, log *storage.Log, best storage.TimedOffset, to int64) (storage.TimedOffset, error)
	// FindTimestamp finds the first record whose timestamp is at least ts, ms, and its leader
	// epoch. It waits for what it fetches.
	FindTimestamp(ctx context.Context, log *storage.Log, ts int64) (r record.Summary, epoch int32, found bool, err error)
	// Past returns what a replica needs that is to go on behind offset last, which was written in a
	// leader epoch, and at which offset it goes on. Its Start is for the caller to set. It has no
	// Epochs if that offset is lost and trimmed: then the log starts behind it.
	Past(ctx context.Context, log *storage.Log, last int64, epoch int32) (past storage.Past, next int64, err error)
	// Recover is called before a log that may lack committed records leads in an epoch. If remote
	// storage has some of them, it returns what the log needs to continue after those, and at which
	// offset; else 0. mirrored says that a mirror copies the partition, or has copied it.
	Recover(log *storage.Log, epoch int32, mirrored bool) (past storage.Past, next int64, err error)
	// Fence is called before a log that is to lead in an epoch truncates committed records. It
	// returns the offset after the last one in remote storage, where earlier leaders add no more.
	Fence(log *storage.Log, epoch int32) (storedTo int64, err error)
	// Trim raises the log start offset that clients see, on all replicas. The log leads in epoch.
	Trim(ctx context.Context, log *storage.Log, epoch int32, offset int64) error
	// Changed says that a log has a new role or new settings. It does not block.
	Changed(log *storage.Log)
}

// notifyRemote calls [Remote.Changed] if the replica serves.
func (p *Partition) notifyRemote() {
	if log, _, _ := p.Leadership(); log != nil && p.set.o.Remote != nil {
		p.set.o.Remote.Changed(log)
	}
}

// recover has the log of a leader that was elected uncleanly continue after the end of remote
// storage, if it lacks records that are there. While that is looked up, or cannot be, the error is
// storage.ErrRemote. The caller holds the following lock.
func (p *preparer) recover(log *storage.Log, target *metadata.Partition) error {
	start, begun := log.StartOffset(), log.Epochs().Latest() >= target.LeaderEpoch
	if target.LeaderRecoveryState != metadata.Recovering || begun || !log.Remote().IsTiered() {
		return nil
	}
	var past storage.Past
	var next int64
	err := errNoRemote
	if remote := p.set.o.Remote; remote != nil {
		past, next, err = remote.Recover(log, target.LeaderEpoch, target.Mirrored != nil)
	}
	// A leader that cannot tell what the store has must wait, or it could write other records at
	// the offsets that are stored. If the store is lost permanently, that wait would never end. So
	// an operator can end it by disabling tiered storage for the topic.
	if failed := err != nil && !errors.Is(err, storage.ErrRemote); failed && !log.Config().Remote {
		p.set.logger.Warn("a partition with tiered storage disabled continues without the records in remote storage", "topic", p.topic, "partition", p.id, "error", err.Error())
		return nil
	}
	if err != nil && err != storage.ErrRemote {
		p.set.logger.Warn("a partition waits for the list of its segments in remote storage: the store must be readable, and __remote_log_metadata writable", "topic", p.topic, "partition", p.id, "error", err.Error())
		return storage.ErrRemote
	}
	if err != nil || next <= start {
		return err
	}
	t := truncation{reason: storeDiffers, offset: next, restart: true, target: target}
	past.Start = max(past.Start, start)
	if past.Start < next {
		t.past = &past
	}
	if err := p.watermarks.truncateLog(log, t); err != nil {
		return err
	}
	p.set.logger.Info("restored a partition from remote storage", "topic", p.topic, "partition", p.id, "logStartOffset", past.Start, "logEndOffset", next)
	return nil
}

// storedTo returns the offset below which remote storage has records of a log. A follower only
// knows a lower bound. A leader fences the copies that are under way first, and until then the
// error is storage.ErrRemote.
func (p *preparer) storedTo(log *storage.Log, target *metadata.Partition) (int64, error) {
	known := min(log.End().Offset, max(log.Remote().CopiedTo(), log.LocalStart()))
	if target.Leader != p.set.nodeID || p.set.o.Remote == nil {
		return known, nil
	}
	to, err := p.set.o.Remote.Fence(log, target.LeaderEpoch)
	if err != nil && !errors.Is(err, storage.ErrRemote) {
		p.set.logger.Warn("a partition waits for the list of its segments in remote storage: __remote_log_metadata must be writable",
			"topic", p.topic, "partition", p.id, "error", err.Error())
		err = storage.ErrRemote
	}
	return max(known, to), err
}

// abortOrphans aborts the open transactions that began in remote storage, if the log of a new
// leader may have lost its tail. Only what is stable is copied there. So they have ended, their
// markers are lost, and no coordinator sends others. Nobody knows whether they were committed.
func (p *preparer) abortOrphans(log *storage.Log, target *metadata.Partition) error {
	here := log.LocalStart()
	if target.LeaderRecoveryState != metadata.Recovering || here == log.StartOffset() {
		return nil
	}
	for _, s := range log.Producers().List() {
		if s.CurrentTxnStartOffset < 0 || s.CurrentTxnStartOffset >= here {
			continue
		}
		batch, h := abortMarker(s)
		a, err := log.AppendAsLeader(batch, h, storage.LeaderAppend{LeaderEpoch: target.LeaderEpoch})
		if err == nil {
			err = log.Flush(a.End.Offset) // after a crash the partition no longer counts as recovering
		}
		if err != nil {
			return err
		}
		p.set.logger.Warn("a transaction is aborted, since its end is lost", "topic", p.topic, "partition", p.id,
			"producerId", s.ProducerID, "firstOffset", s.CurrentTxnStartOffset)
	}
	return nil
}

// readRemote reads for a consumer what the log has in remote storage only. The result is empty
// while that is being fetched.
func (p *Partition) readRemote(log *storage.Log, o *ReadOptions, upTo storage.Position) (storage.Slice, []storage.AbortedTxn, error) {
	remote := p.set.o.Remote
	if remote == nil {
		return storage.Slice{}, nil, errNoRemote
	}
	slice, next, err := remote.Read(log, o.Offset, o.MaxBytes, upTo, o.MinOne)
	var aborted []storage.AbortedTxn
	if err == nil && o.Isolation == ReadCommitted && slice.Size() > 0 {
		aborted, err = remote.Aborted(log, o.Offset, next)
	}
	if err == nil { // a segment may have been copied with a gap; see [ReadResult.addAborted]
		aborted = slices.DeleteFunc(aborted, func(a storage.AbortedTxn) bool { return a.LastOffset < slice.FirstOffset })
		_, err = slice.EndAtLostMarker(aborted)
	}
	if err != nil {
		slice.Release()
		slice = storage.Slice{}
	}
	if errors.Is(err, storage.ErrRemote) {
		err = nil
	}
	return slice, aborted, err
}

// errNoRemote says that a log has records in a remote storage that this broker is not to use.
var errNoRemote = fmt.Errorf("%w, which this broker does not use (set remote.log.storage.system.enable=true)", storage.ErrRemote)

// RemoteArrived wakes those who wait for records of a partition from remote storage.
func (s *Set) RemoteArrived(topicID uuid.UUID, partition int32) {
	if p, err := s.Get(topicID, partition); err == nil {
		p.watermarks.logStartMoved()
	}
}

// RemoteStartMoved tells the readers of a partition, and a follower's leader, that tiered storage
// has changed the log start offset.
func (s *Set) RemoteStartMoved(topicID uuid.UUID, partition int32) {
	if p, err := s.Get(topicID, partition); err == nil {
		p.watermarks.publishStable()
		p.watermarks.logStartMoved()
		p.follower.notifyLeader()
	}
}

// Leadership returns the replica's log and the leader epoch, and whether it leads. The log is nil
// while the replica does not serve.
func (p *Partition) Leadership() (log *storage.Log, epoch int32, leads bool) {
	if v := p.view.Load(); v.err == nil {
		return v.log, v.leaderEpoch, p.IsLeader()
	}
	return nil, -1, false
}

// CopyLimit returns the offset below which the records are committed, and all their transactions
// have committed markers. Unlike the last stable offset it may lie among condemned records.
func (p *Partition) CopyLimit(log *storage.Log) int64 {
	b := p.watermarks.bounds.Load()
	// After a start, the last stable offset may pass a transaction whose marker only this log has.
	// If its records were copied, the next leader would abort it, see [preparer.abortOrphans].
	if log.Producers().MayLackUnreplicatedTxns(b.hw.Offset) {
		return log.StartOffset()
	}
	return b.lastStable(log.StartOffset())
}
