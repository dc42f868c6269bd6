package storage

import "context"

// A Confirmer shows that the settings and the role by which a deletion was chosen were current. A
// broker that was paused or partitioned may hold old ones for any length of time, so every deletion
// that rests on them takes three steps:
//
//  1. Take a [Basis] of each log, then choose what to delete.
//  2. Call Barrier, once for all logs. A pass that has chosen nothing makes no call.
//  3. Delete what was chosen, and no more, in the logs whose Basis still holds.
//
// A pause before or in step 2 ends with the newer metadata applied, and the Basis no longer holds.
// After step 2 the choice is known to have been due under the cluster's settings, so it may be
// carried out at any later time.
type Confirmer struct {
	// Barrier returns nil once this broker has applied all metadata that the controllers had
	// committed when the call began. It returns an error if it cannot show that in bounded time.
	Barrier func(ctx context.Context) error
	// LeaderEpoch returns the leader epoch in which a log serves as leader or follower. It returns
	// false if the log does not follow the metadata: then its settings may be of any age. It must
	// not block.
	LeaderEpoch func(*Log) (epoch int32, serves bool)
	// Needed returns the first offset of a log that a table or a share group still needs, by the
	// metadata; false if nothing waits for one. It must not block, and may be nil.
	Needed func(*Log) (from int64, ok bool)
}

// standalone is the Confirmer of logs that belong to no cluster, whose settings are always current.
var standalone = &Confirmer{
	Barrier:     func(context.Context) error { return nil },
	LeaderEpoch: func(*Log) (int32, bool) { return 0, true },
}

// A Basis is the settings, the leader epoch and the hold that a log had when deletions were chosen.
type Basis struct {
	confirmer *Confirmer
	log       *Log
	config    *LogConfig // compared by identity, so that a change that was taken back counts
	epoch     int32
	hold      Hold
}

// Hold returns the hold by which deletions are to be chosen.
func (b Basis) Hold() Hold { return b.hold }

// Basis returns the present basis of a log. The caller reads the settings and the role that it
// chooses by after this call. If ok is false, nothing may be chosen.
func (c *Confirmer) Basis(l *Log) (b Basis, ok bool) {
	epoch, ok := c.LeaderEpoch(l)
	return Basis{confirmer: c, log: l, config: l.Config(), epoch: epoch, hold: c.holdOf(l)}, ok
}

// Holds reports whether the log's settings and leader epoch have not changed since b was taken,
// and its hold keeps no more than it did. That confirms a choice only if a Barrier began and ended
// after the choice.
func (b Basis) Holds() bool {
	now, ok := b.confirmer.Basis(b.log)
	return ok && now.config == b.config && now.epoch == b.epoch && now.hold.Limit() >= b.hold.Limit()
}
