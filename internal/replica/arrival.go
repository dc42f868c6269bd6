package replica

import (
	"ottla/internal/protocol"
	"ottla/internal/storage"
)

// arrivalOf returns when the records that were read for a follower from an offset on had arrived.
func (v *view) arrivalOf(read *storage.Slice, offset int64) protocol.FetchArrival {
	if read.Size() == 0 {
		return protocol.FetchArrival{}
	}
	return protocol.FetchArrival(v.log.ArrivalOfSegment(max(offset, read.FirstOffset)))
}

// inheritArrival takes over the arrival time in a response of the leader of an epoch, after its
// batches are appended. Errors are those of appendAsFollower.
func (p *Partition) inheritArrival(epoch int32, leader protocol.FetchArrival) error {
	if leader.End <= 0 {
		return nil
	}
	p.following <- struct{}{}
	defer func() { <-p.following }()
	log, err := p.follower(epoch)
	if err != nil {
		return err
	}
	return log.InheritArrival(storage.Arrival(leader))
}
