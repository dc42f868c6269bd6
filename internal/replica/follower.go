package replica

import (
	"errors"

	"ottla/internal/record"
	"ottla/internal/replica/fetcher"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
)

// next decides what follows from the leader's answer to a fetch in the given epoch.
func (p *Partition) next(epoch int32, err error, diverging bool) state.Action {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.gone != nil || p.mu.state == nil {
		return state.Stop
	}
	return p.mu.state.Next(epoch, err, diverging)
}

// position returns what a follower's fetch says of its log. ok is false if it does not follow in
// the given leader epoch. verified is that of [following].
func (p *Partition) position(epoch int32, verified bool) (at fetcher.Position, ok bool) {
	log, err := p.follower(epoch)
	if err != nil {
		return at, false
	}
	if p.probing.Load() {
		return fetcher.Position{LeaderEpoch: epoch, LastEpoch: storage.UnknownEpoch}, true
	}
	at.LeaderEpoch, at.Synced = epoch, log.DurableOffset() // before the end, as it may move meanwhile
	if !verified {
		at.Synced = min(at.Synced, keptUnverified(log))
	}
	at.Offset, at.LogStart, at.LastEpoch = log.End().Offset, log.ReadableStart(), log.Epochs().Latest()
	if log.Remote().IsTiered() && at.LogStart > p.HighWatermark() {
		// The log may diverge below that offset, which the leader would no longer suspect.
		at.LogStart = log.StartOffset()
	}
	return at, true
}

// follower returns the log if the replica follows in the given leader epoch. The following slot is
// held.
func (p *Partition) follower(epoch int32) (*storage.Log, error) {
	v := p.view.Load()
	switch {
	case v.err != nil:
		return nil, v.err
	case v.role != state.Follower || v.leaderEpoch != epoch:
		return nil, &LeaderEpochError{Requested: epoch, Known: v.leaderEpoch, Leader: v.leader}
	}
	return v.log, nil
}

// stillEnds reports whether a log ends where it did when its leader was told. Only then the
// leader's answer says where to cut it. After a move to another log directory, another fetcher
// follows in the same leader epoch. By then it may have cut the log, and fetched what comes next.
func stillEnds(log *storage.Log, told fetcher.Position) bool {
	return told.Offset == log.End().Offset && told.LastEpoch == log.Epochs().Latest()
}

// appendAsFollower appends what the leader of the given epoch sent, and takes over its high
// watermark and log start offset. group may be nil. Errors are those of
// [storage.Log.AppendAsFollower], *LeaderEpochError if the leadership is another by now, ErrOpening
// and *OfflineError.
func (p *Partition) appendAsFollower(group *storage.CommitGroup, epoch int32, batches []byte, leaderHW, leaderLogStart int64) error {
	p.following <- struct{}{}
	defer func() { <-p.following }()
	log, err := p.follower(epoch)
	if err != nil {
		return err
	}
	if batches = record.SentBy(epoch, batches); len(batches) > 0 {
		_, err := log.AppendAsFollowerIn(group, batches)
		if within, ok := errors.AsType[*storage.UnexpectedOffsetError](err); ok && within.Got < within.Want && log.StartOffset() == log.End().Offset {
			// The leader's log begins within a batch, after DeleteRecords, and this one is empty.
			if err = p.watermarks.truncateLog(log, truncation{reason: startMoved, offset: within.Got, restart: true}); err == nil {
				_, err = log.AppendAsFollowerIn(group, batches)
			}
		}
		if _, full := errors.AsType[*storage.ExhaustedError](err); full { // DeleteRecords may be what frees the disk
			return errors.Join(err, p.followStart(log, leaderLogStart, leaderHW))
		}
		if err != nil {
			return err
		}
	}
	if err := p.followStart(log, leaderLogStart, leaderHW); err != nil {
		return err
	}
	var w wakes
	p.mu.Lock()
	end := log.End()
	p.watermarks.rememberLocked(end)
	if now := group.Now().Sub(p.set.started); end.Offset >= leaderHW {
		p.watermarks.ages.Append(end.Offset, now) // as the leader has just done
	} else {
		p.watermarks.ages.Begin(end.Offset, now) // who catches up does not know when the leader did
	}
	if p.mu.state.Followed(end.Offset, leaderHW) {
		p.watermarks.publishBoundsLocked(&w)
	}
	p.mu.Unlock()
	w.run()
	return nil
}

// want has the fetcher told of each sync of a follower's log, until that is durable up to offset.
// See synced.
func (p *Partition) want(offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.state.Role() == state.Follower { // as a leader it would wait for records that it lacks
		p.mu.state.Want(offset)
	}
}

// flush waits until all of a follower's log is on the disk.
func (p *Partition) flush(epoch int32) error {
	log, err := p.follower(epoch)
	if err != nil {
		return err
	}
	return log.Flush(log.End().Offset)
}

// realign cuts a follower's log, or begins it anew, so that its end lies within the leader's, which
// holds the offsets from start up to end. told is what the leader was told of the log. If the end
// was within that range, the error is errFetchAgain: the next fetch may fail as the last one did.
func (p *Partition) realign(epoch int32, told fetcher.Position, start, end int64) error {
	p.following <- struct{}{}
	defer func() { <-p.following }()
	log, err := p.follower(epoch)
	if err != nil || !stillEnds(log, told) {
		return err
	}
	if told.LastEpoch > epoch && !p.electable(p.set.nodeID) {
		// No leader has had that epoch yet, and this one would refuse each fetch.
		return p.rebuild(log, start, state.CorruptEpoch)
	}
	was := log.End().Offset
	to, restart := state.Realigned(was, start, end)
	p.set.logger.Warn("the follower's log end offset is out of the leader's range", "topic", p.topic, "partition", p.id,
		"logEndOffset", was, "leaderLogStartOffset", start, "leaderLogEndOffset", end, "newLogEndOffset", to)
	if err := p.watermarks.truncateLog(log, truncation{reason: leaderDiffers, offset: to, restart: restart}); err != nil {
		return err
	}
	if to == was {
		return errFetchAgain
	}
	return nil
}

// truncate cuts a follower's log that parted from its leader's, as the leader's EpochEnd says. told
// is what the leader was told of the log, and leaderStart is the leader's log start offset. The log
// is emptied if what would be left of it cannot be continued.
func (p *Partition) truncate(epoch int32, told fetcher.Position, leader EpochEnd, leaderStart int64) error {
	p.following <- struct{}{}
	defer func() { <-p.following }()
	log, err := p.follower(epoch)
	if err != nil || !stillEnds(log, told) {
		return err
	}
	end := log.End().Offset
	ownEpoch, ownEnd := log.Epochs().End(leader.Epoch, end)
	to := state.TruncateTo(leader, state.EpochEnd{Epoch: ownEpoch, Offset: ownEnd}, end)
	c := p.continuation(log, to, leaderStart)
	if cause := c.Rebuild(); cause != "" {
		return p.rebuild(log, leaderStart, cause)
	}
	return p.watermarks.truncateLog(log, truncation{reason: leaderDiffers, offset: to})
}
