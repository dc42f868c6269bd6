package replica

import (
	"errors"
	"maps"
	"slices"

	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
)

// Some corruption cannot be repaired in place: no other replica has the records, or none has them
// as this log was compacted. A replica that may be elected never truncates on its own evidence. So
// it withdraws: it asks the controller to take it out of the ISR. The controller begins a new
// leader epoch under another leader, and the replica truncates at the corruption and fetches the
// rest.

// mayWithdraw reports whether the controller knows of withdrawals.
func (p *Partition) mayWithdraw() bool { return p.set.Image().Supports(protocol.OttlaVersion1) }

// withdraw asks to leave the ISR, for as long as leader epoch epoch lasts and the log is corrupt.
func (p *Partition) withdraw(epoch int32, cause string) {
	r := p.set.recoveries
	r.mu.Lock()
	was, asked := r.mu.withdrawing[p]
	r.mu.withdrawing[p] = epoch
	r.mu.Unlock()
	if asked && was == epoch {
		return
	}
	p.set.logger.Warn("a corrupt replica asks to leave the ISR, to fetch its log again from the corruption on",
		"topic", p.topic, "partition", p.id, "leaderEpoch", epoch, "cause", cause)
	p.withdrawn.Store(true)
	r.wake()
}

// withdrawals returns the requests of the replicas that withdraw, and forgets those that are over.
func (r *recoveries) withdrawals() (requests []protocol.LogEnd) {
	r.mu.Lock()
	asking := maps.Clone(r.mu.withdrawing)
	r.mu.Unlock()
	for p, epoch := range asking {
		p.mu.Lock()
		target, log, gone := p.mu.target, p.mu.log, p.mu.gone != nil
		p.mu.Unlock()
		if !gone && target.LeaderEpoch == epoch && target.Leader >= 0 && len(log.Damage()) > 0 {
			request := p.logEnd(log, target)
			request.Withdraws = true
			requests = append(requests, request)
			continue
		}
		r.mu.Lock()
		if r.mu.withdrawing[p] == epoch {
			delete(r.mu.withdrawing, p)
		}
		r.mu.Unlock()
	}
	return requests
}

// followerBlocked takes in that a follower cannot fetch from offset on, if err says that the
// leader's log is corrupt there.
//
// The leader's high watermark may lag what an earlier leader acknowledged. But a member of the ISR
// or of an ELR has all acknowledged records. If it lacks these too, they were never acknowledged,
// and the leader withdraws. Without such a rival, the records are given up once no replica has
// them.
func (p *Partition) followerBlocked(v *view, follower int32, offset int64, err error) {
	corrupt := new(storage.CorruptError)
	if !errors.As(err, &corrupt) || len(v.log.Damage()) == 0 {
		return
	}
	p.mu.Lock()
	target := p.mu.target
	nobodyHas := !slices.ContainsFunc(p.mu.state.Followers(), func(f state.Replica) bool {
		// A follower's retention may have passed the records while this replica was away.
		return f.LogEndOffset == state.Unknown || f.LogEndOffset > offset && f.LogStartOffset < corrupt.Next
	})
	p.mu.Unlock()
	members := slices.Concat(target.ISR, target.ELR, target.LastKnownELR)
	switch {
	case offset >= p.HighWatermark() && len(members) > 1 && p.mayWithdraw() && !p.wasElectedIncomplete(v.leaderEpoch):
		if slices.Contains(members, follower) {
			p.withdraw(v.leaderEpoch, "followers cannot fetch past uncommitted records that are corrupt")
		}
	case nobodyHas:
		p.giveUp(v, corrupt.Next)
	}
}

// wasElectedIncomplete reports whether a recovery has found no better log for a leader epoch than
// this one, although it knew of the corruption.
func (p *Partition) wasElectedIncomplete(epoch int32) bool {
	return p.lastResort.Load() == int64(epoch)+1
}

// A givenUp names the corrupt stretches of a log that no replica has, by the offsets after them. It
// holds for one leader epoch, and is immutable.
type givenUp struct {
	epoch int32
	ends  []int64
}

// giveUp has readers pass over the corrupt records before offset next, as those of a lone replica
// do. Records that remote storage has are not given up: local retention removes the corrupt copy.
func (p *Partition) giveUp(v *view, next int64) {
	if next <= v.log.CopiedTo() || p.hasGivenUp(v, next) {
		return
	}
	now := &givenUp{epoch: v.leaderEpoch, ends: []int64{next}}
	if was := p.givenUp.Load(); was != nil && was.epoch == now.epoch {
		now.ends = append(now.ends, was.ends...)
	}
	p.givenUp.Store(now) // an update that is lost to another is made again
	p.set.logger.Error("no replica has an intact copy of corrupt records; readers skip them", "topic", p.topic, "partition", p.id, "to", next)
	if v.role == state.Leader && next >= v.log.End().Offset {
		p.appendEmptyBatch(v.leaderEpoch)
	}
}

// appendEmptyBatch gives followers a batch behind records that are given up. Without one they
// cannot reach the log's end and join the ISR, and without them no producer may append one.
func (p *Partition) appendEmptyBatch(epoch int32) {
	batch := record.NewBuilder(nil, record.BatchOptions{}).Bytes()
	h, err := record.ParseHeader(batch)
	if err == nil {
		_, err = p.Append(batch, h, AppendOptions{LeaderEpoch: epoch, Acks: 1, Coordinator: true})
	}
	if err != nil {
		p.givenUp.Store(nil) // the next fetch of a follower tries again
	}
}

func (p *Partition) hasGivenUp(v *view, next int64) bool {
	g := p.givenUp.Load()
	return g != nil && g.epoch == v.leaderEpoch && slices.Contains(g.ends, next)
}
