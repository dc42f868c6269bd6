package replica

import (
	"errors"
	"sync/atomic"

	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/replica/fetcher"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
)

// A follower is the part of a [Partition] that copies the leader's log: it appends, truncates and
// restarts the log as the leader's responses say. A [following] hands it those responses.
//
// A response is old by the time it is handled. So the follower changes the log only while it holds
// the following lock and still follows in the leader epoch of the request, see logIn. It
// truncates only a log that still ends where the leader was told, see editAsTold.
type follower struct {
	*partitionCore
	watermarks *watermarks
	// sink is what its fetcher has of it; nil if it has no fetcher. It changes under fetchers.mu.
	sink atomic.Pointer[following]
	// probing says that the log start offset is yet to be compared with the leader's, see
	// mustProbe.
	probing atomic.Bool

	// The following lock guards what the follower remembers of its leader's responses. A restart
	// forgets it, so a copy that depends on a lease starts over.
	lease uint64 // under which the last records were fetched; 0 for none
	// purged is the offset below which the leader has removed tombstones and markers, as it last
	// said.
	purged int64
}

// next decides what follows from the leader's response to a fetch in the given epoch.
func (f *follower) next(epoch int32, err error, diverging bool) state.Action {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.gone != nil || f.mu.state == nil {
		return state.Stop
	}
	return f.mu.state.Next(epoch, err, diverging)
}

// position returns what a follower's fetch says of its log. ok is false if it does not follow in
// the given leader epoch. verified is that of [following].
func (f *follower) position(epoch int32, verified bool) (at fetcher.Position, ok bool) {
	log, err := f.logIn(epoch)
	if err != nil {
		return at, false
	}
	if f.probing.Load() {
		return fetcher.Position{LeaderEpoch: epoch, LastEpoch: storage.UnknownEpoch}, true
	}
	// The durable offset is read before the log end. Both may rise meanwhile, and in the other
	// order the fetch could claim more as synced than it claims to have.
	at.LeaderEpoch, at.Synced = epoch, log.DurableOffset()
	if !verified {
		at.Synced = min(at.Synced, keptUnverified(log))
	}
	at.Offset, at.LogStart, at.LastEpoch = log.End().Offset, log.ReadableStart(), log.Epochs().Latest()
	if log.Remote().IsTiered() && at.LogStart > f.watermarks.high() {
		// Tiered storage gives all replicas their readable start, whatever their logs have. This
		// log may diverge below that offset. If it reported the leader's own start, the leader
		// would no longer suspect that, and could add it to the ISR.
		at.LogStart = log.StartOffset()
	}
	return at, true
}

// logIn returns the log if the replica follows in the given leader epoch. That stays so only while
// the caller holds the following lock.
func (f *follower) logIn(epoch int32) (*storage.Log, error) {
	v := f.view.Load()
	switch {
	case v.err != nil:
		return nil, v.err
	case v.role != state.Follower || v.leaderEpoch != epoch:
		return nil, &LeaderEpochError{Requested: epoch, Known: v.leaderEpoch, Leader: v.leader}
	}
	return v.log, nil
}

// stillEnds reports whether a log ends where it did when its leader was told. Only then does the
// leader's response say where to truncate it. The leader epoch alone does not show that: after a
// move to another log directory, another fetcher follows in the same epoch. It may have truncated
// the log already, and fetched records that the leader has since committed.
func stillEnds(log *storage.Log, told fetcher.Position) bool {
	return told.Offset == log.End().Offset && told.LastEpoch == log.Epochs().Latest()
}

// editAsTold calls edit with the following lock held, if the replica follows in the given leader
// epoch and its log ends where the leader was told. A log that ends elsewhere is not an error: the
// next fetch reports the new end, and the leader decides again.
func (f *follower) editAsTold(epoch int32, told fetcher.Position, edit func(*storage.Log) error) error {
	f.following <- struct{}{}
	defer func() { <-f.following }()
	log, err := f.logIn(epoch)
	if err != nil || !stillEnds(log, told) {
		return err
	}
	return edit(log)
}

// appendAsFollower appends what the leader of the given epoch sent, and takes over its high
// watermark and log start offset. group may be nil. Errors are those of
// [storage.Log.AppendAsFollower], *LeaderEpochError if the leadership is another by now, ErrOpening
// and *OfflineError.
func (f *follower) appendAsFollower(group *storage.CommitGroup, epoch int32, batches []byte, leaderHW, leaderLogStart int64) error {
	f.following <- struct{}{}
	defer func() { <-f.following }()
	log, err := f.logIn(epoch)
	if err != nil {
		return err
	}
	// A leader that is replaced while it sends may continue the response with its successor's
	// records. Those are dropped, or this log would end like the successor's and differ before.
	if batches = record.SentBy(epoch, batches); len(batches) > 0 {
		_, err := log.AppendAsFollowerIn(group, batches)
		within, ok := errors.AsType[*storage.UnexpectedOffsetError](err)
		if beginsEarlier := ok && within.Got < within.Want; beginsEarlier && log.StartOffset() == log.End().Offset {
			// After DeleteRecords the leader's log start may lie within a batch, which the leader
			// can only send whole. This log starts at that offset, and would refuse the batch for
			// ever. It is empty, so it loses nothing by starting again at the batch's base offset.
			if err = f.watermarks.truncateLog(log, truncation{reason: startMoved, offset: within.Got, restart: true}); err == nil {
				_, err = log.AppendAsFollowerIn(group, batches)
			}
		}
		if _, full := errors.AsType[*storage.ExhaustedError](err); full {
			// The log start is taken over although the append has failed. DeleteRecords may be what
			// frees the disk, and it reaches a follower only through these responses.
			return errors.Join(err, f.followStart(log, leaderLogStart, leaderHW))
		}
		if err != nil {
			return err
		}
	}
	if err := f.followStart(log, leaderLogStart, leaderHW); err != nil {
		return err
	}
	var w wakes
	f.mu.Lock()
	end := log.End()
	f.watermarks.rememberLocked(end)
	if now := group.Now().Sub(f.set.started); end.Offset >= leaderHW {
		f.watermarks.ages.Append(end.Offset, now) // as the leader has just done
	} else {
		f.watermarks.ages.Begin(end.Offset, now) // the leader did so at an unknown time
	}
	if f.mu.state.Followed(end.Offset, leaderHW) {
		f.watermarks.publishBoundsLocked(&w)
	}
	f.unlockAndWake(&w)
	return nil
}

// want has the fetcher told of each sync of a follower's log, until that is durable up to offset.
// See synced.
func (f *follower) want(offset int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	// The replica may have become the leader since the response. The offset is its predecessor's,
	// and may lie beyond this log, so as a leader it would wait for records that it lacks.
	if f.mu.state.Role() == state.Follower {
		f.mu.state.Want(offset)
	}
}

// notifyLeader has the fetcher report the log's durable offset and start offset without delay.
func (f *follower) notifyLeader() {
	if sink := f.sink.Load(); sink != nil {
		sink.source.fetcher.Touch(f.key(), sink)
	}
}

// flush waits until all of a follower's log is on the disk.
func (f *follower) flush(epoch int32) error {
	log, err := f.logIn(epoch)
	if err != nil {
		return err
	}
	return log.Flush(log.End().Offset)
}

// realign truncates or restarts a follower's log, so that its end lies within the leader's, which
// holds the offsets from start up to end. told is what the leader was told of the log. If the end
// was within that range, the error is errFetchAgain: the next fetch may fail as the last one did.
func (f *follower) realign(epoch int32, told fetcher.Position, start, end int64) error {
	return f.editAsTold(epoch, told, func(log *storage.Log) error {
		if told.LastEpoch > epoch && !f.electable(f.set.nodeID) {
			// No leader has had that epoch yet, so the field is corrupt. The leader would refuse
			// each fetch, although the log end may be within its range. An electable replica keeps
			// its log all the same, since an election relies on its records.
			return f.rebuild(log, start, state.CorruptEpoch)
		}
		was := log.End().Offset
		to, restart := state.Realigned(was, start, end)
		f.set.logger.Warn("the follower's log end offset is out of the leader's range", "topic", f.topic, "partition", f.id,
			"logEndOffset", was, "leaderLogStartOffset", start, "leaderLogEndOffset", end, "newLogEndOffset", to)
		if err := f.watermarks.truncateLog(log, truncation{reason: leaderDiffers, offset: to, restart: restart}); err != nil {
			return err
		}
		if to == was {
			return errFetchAgain
		}
		return nil
	})
}

// truncate shortens a follower's log that diverges from its leader's, as the leader's EpochEnd
// says. told is what the leader was told of the log, and leaderStart is the leader's log start
// offset. The log is emptied if what would be left of it cannot be continued.
func (f *follower) truncate(epoch int32, told fetcher.Position, leader EpochEnd, leaderStart int64) error {
	return f.editAsTold(epoch, told, func(log *storage.Log) error {
		end := log.End().Offset
		ownEpoch, ownEnd := log.Epochs().End(leader.Epoch, end)
		to := state.TruncateTo(leader, state.EpochEnd{Epoch: ownEpoch, Offset: ownEnd}, end)
		c := f.continuation(log, to, leaderStart)
		if cause := c.Rebuild(); cause != "" {
			return f.rebuild(log, leaderStart, cause)
		}
		return f.watermarks.truncateLog(log, truncation{reason: leaderDiffers, offset: to})
	})
}

// inheritArrival takes over the arrival time in a response of the leader of an epoch, after its
// batches are appended. Errors are those of appendAsFollower.
func (f *follower) inheritArrival(epoch int32, leader protocol.FetchArrival) error {
	if leader.End <= 0 {
		return nil
	}
	f.following <- struct{}{}
	defer func() { <-f.following }()
	log, err := f.logIn(epoch)
	if err != nil {
		return err
	}
	return log.InheritArrival(storage.Arrival(leader))
}

// inheritTxns takes over the transactions in a response of the leader of an epoch, before its
// batches are appended. told is what the leader was told of the log. Errors are those of
// AppendAsFollower.
func (f *follower) inheritTxns(epoch int32, told fetcher.Position, txns []protocol.OpenTxn) error {
	if len(txns) == 0 {
		return nil
	}
	return f.editAsTold(epoch, told, func(log *storage.Log) error {
		open := make([]storage.ProducerState, len(txns))
		for i, t := range txns {
			open[i] = storage.ProducerState{ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch, CurrentTxnStartOffset: t.FirstOffset}
		}
		return log.InheritTxns(open)
	})
}

// restart empties the log, unless that has changed since the leader was told of it.
func (f *follower) restart(epoch int32, told fetcher.Position, t truncation) error {
	return f.editAsTold(epoch, told, func(log *storage.Log) error { return f.watermarks.truncateLog(log, t) })
}
