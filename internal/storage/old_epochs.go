package storage

import "math"

// A compacted log keeps its log start offset, so no retention removes its leader epochs. Each would
// cost an entry of the checkpoint and the header of its first batch for ever. So compaction removes
// an old epoch with its last record, as it removes a tombstone: the mark Purged passes the epoch,
// and a follower that ends before that mark copies the log again. A tiered log forgets those before
// its first local segment, where a follower continues behind remote storage in any case.

// recentEpochs is how many of a log's last leader epochs compaction leaves alone. A rolling restart
// begins two or three, so only a replica that has missed several of those is copied again.
const recentEpochs = 16

// oldEpochsEnd returns the offset below which a round may remove leader epochs: the start of an
// epoch, which is below limit. It is 0 if there are no old epochs.
func (c *EpochCache) oldEpochsEnd(limit int64) int64 {
	list := c.list()
	for i := len(list) - recentEpochs; i > 0; i-- {
		if list[i].Offset < limit {
			return list[i].Offset
		}
	}
	return 0
}

// HasOldEpochs reports whether the log has more leader epochs than it always keeps.
func (l *Log) HasOldEpochs() bool { return len(l.epochs.list()) > recentEpochs+1 }

// HasForgotten reports whether a leader epoch is old, and the log does not have it.
func (l *Log) HasForgotten(epoch int32) bool {
	return l.Skips(epoch) && l.FirstAbove(epoch) <= l.epochs.oldEpochsEnd(math.MaxInt64)
}

// ForgetRemoteEpochs removes the old leader epochs that end before an offset, and before the first
// local segment. Errors are ErrClosed and *DirFailedError.
func (l *Log) ForgetRemoteEpochs(before int64) error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	l.forgetEpochs(l.epochs.oldEpochsEnd(min(before, l.LocalStart())), nil)
	return nil
}

// forgetEpochs removes the leader epochs that end at or before offset end, except the first and
// those in keep. Their offsets then count among those of the epoch before, as on a replica that has
// copied a compacted log. The next flush saves that. The append slot is held.
func (l *Log) forgetEpochs(end int64, keep map[int32]bool) {
	old := l.epochs.list()
	var kept []EpochStart
	for i, e := range old {
		if i == 0 || i == len(old)-1 || old[i+1].Offset > end || keep[e.Epoch] {
			kept = append(kept, e)
		}
	}
	if len(kept) < len(old) {
		l.epochs.entries.Store(&kept)
		l.unsynced.Or(unsyncedEpochs)
	}
}
