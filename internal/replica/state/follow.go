package state

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
)

// An Action is what a follower does after an answer.
type Action uint8

// The actions.
const (
	Append      Action = iota // append the records, if there are any, and fetch on
	Truncate                  // cut the log to where it parts from the leader's, and fetch on
	Realign                   // ask for the bounds of the leader's log: see Realigned
	StartBehind               // begin the log anew, behind what the leader has in remote storage only
	Rest                      // fetch on after a pause
	Stop                      // fetch no more in this leader epoch
)

// Next decides what a follower does after its leader's answer to a fetch in the given epoch. err is
// the answer's error, of package kerr, or nil. If diverging is set the follower's log is not a
// prefix of the leader's.
func (p *Partition) Next(epoch int32, err error, diverging bool) Action {
	switch {
	case p.role != Follower || p.reg.LeaderEpoch != epoch || errors.Is(err, kerr.FencedLeaderEpoch):
		return Stop
	case errors.Is(err, kerr.OffsetOutOfRange):
		return Realign
	case errors.Is(err, kerr.OffsetMovedToTieredStorage):
		return StartBehind
	case err != nil: // the leader cannot answer now, or does not know yet that it leads
		return Rest
	case diverging:
		return Truncate
	}
	return Append
}

// Realigned returns what becomes of a follower's log that ends at leo, if the leader's log holds
// the offsets from start up to end. The log is cut to end at offset to. If anew is set it is
// emptied and begins there.
//
// A leader that ends first was elected uncleanly. One that begins later has deleted what the
// follower lacks. Source: Kafka's AbstractFetcherThread.fetchOffsetAndTruncate.
func Realigned(leo, start, end int64) (to int64, anew bool) {
	if end < leo {
		leo = end
	}
	if start > leo {
		return start, true
	}
	return leo, false
}

// StartedAt reports that a follower's log was emptied and now begins at offset.
func (p *Partition) StartedAt(offset int64) {
	p.leo, p.hw, p.durable, p.synced = offset, offset, min(p.durable, offset), offset
}
