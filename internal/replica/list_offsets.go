package replica

import (
	"context"

	"ottla/internal/replica/state"
)

// Special timestamps of ListOffsets. Source: Kafka's ListOffsetsRequest.
const (
	LatestTimestamp          int64 = -1
	EarliestTimestamp        int64 = -2
	MaxTimestamp             int64 = -3 // the record with the largest timestamp (KIP-734)
	EarliestLocalTimestamp   int64 = -4 // the first offset on this disk (KIP-405)
	LatestTieredTimestamp    int64 = -5 // the last offset in remote storage (KIP-1005)
	EarliestPendingTimestamp int64 = -6 // the first offset that was not uploaded yet (KIP-1023)
)

// A FoundOffset is an answer of ListOffsets. Unknown fields are -1, and all fields are
// if nothing was found.
type FoundOffset struct {
	Offset, Timestamp int64
	LeaderEpoch       int32
}

var nothingFound = FoundOffset{-1, -1, -1}

// ListOffsetsOptions are the parameters of ListOffsets.
type ListOffsetsOptions struct {
	Timestamp   int64 // ms since 1970, or one of the constants
	LeaderEpoch int32 // the leader epoch that the client knows; -1 for none
	Isolation   Isolation
	AnyReplica  bool // a follower may answer, for debugging
}

// ListOffsets returns the offset of the first record that is not older than a timestamp. It finds
// only records that Read would return at the same isolation level. Errors are those of Read, and
// ErrUnsupportedTimestamp. Source: Kafka's Partition.fetchOffsetForTimestamp and
// UnifiedLog.fetchOffsetByTimestamp.
func (p *Partition) ListOffsets(ctx context.Context, o ListOffsetsOptions) (FoundOffset, error) {
	v, err := p.serve(o.LeaderEpoch, !o.AnyReplica)
	if err == nil {
		err = p.checkStartCommitted(v, o.Isolation)
	}
	if err != nil {
		return nothingFound, err
	}
	switch o.Timestamp {
	case LatestTimestamp:
		if v.lags(p, o.Isolation) {
			return nothingFound, ErrOffsetNotAvailable
		}
		if v.mirrored.Follows() { // a consumer would ask where an epoch ends that the log never had
			return FoundOffset{p.end(v, o.Isolation), -1, v.log.Epochs().Latest()}, nil
		}
		return FoundOffset{p.end(v, o.Isolation), -1, v.leaderEpoch}, nil
	case EarliestTimestamp:
		return v.offset(v.startFor(o.Isolation == ReadReplica)), nil
	case EarliestLocalTimestamp:
		return v.offset(max(v.startFor(o.Isolation == ReadReplica), v.log.LocalStart())), nil
	case LatestTieredTimestamp, EarliestPendingTimestamp:
		return p.tieredOffset(v, o.Timestamp)
	case MaxTimestamp:
		return p.maxTimestamp(ctx, v, o.Isolation)
	}
	if o.Timestamp < 0 {
		return nothingFound, ErrUnsupportedTimestamp
	}
	return p.searchTimestamp(ctx, v, o)
}

// offset returns an offset of the log with its leader epoch; nothingFound for -1.
func (v *view) offset(at int64) FoundOffset {
	if at < 0 {
		return nothingFound
	}
	return FoundOffset{at, -1, v.log.Epochs().At(at)}
}

// end returns the end of what a reader may see at the isolation level.
func (p *Partition) end(v *view, i Isolation) int64 {
	switch i {
	case ReadUncommitted:
		return p.HighWatermark()
	case ReadCommitted:
		return p.LastStableOffset()
	}
	return v.log.End().Offset
}

// lags reports whether the high watermark is still below the start of this leadership. An earlier
// leader may then have shown records that are not known to be committed here (KIP-207).
func (v *view) lags(p *Partition, i Isolation) bool {
	return i != ReadReplica && v.role == state.Leader && v.epochStart > p.HighWatermark()
}

// tieredOffset responds to LatestTieredTimestamp and EarliestPendingTimestamp.
func (p *Partition) tieredOffset(v *view, timestamp int64) (FoundOffset, error) {
	remote := p.set.o.Remote
	if remote == nil || !v.log.Remote().IsTiered() {
		return nothingFound, nil
	}
	copied, loaded := remote.CopiedTo(v.log, v.leaderEpoch)
	switch {
	case !loaded:
		return nothingFound, ErrOffsetNotAvailable
	case timestamp == LatestTieredTimestamp && copied > v.log.ReadableStart():
		return v.offset(copied - 1), nil
	case timestamp == EarliestPendingTimestamp && copied > 0 && copied < v.log.End().Offset:
		return v.offset(copied), nil
	}
	return nothingFound, nil
}

// remoteToSearch returns the remote storage that has the records below the local log start, nil if
// there are none. It is ErrOffsetNotAvailable until their segments are known.
//
// Call it after the search of the local log. Retention may delete a local segment at any time, and
// in the other order neither search would cover that segment.
func (p *Partition) remoteToSearch(v *view) (Remote, error) {
	if v.log.LocalStart() <= v.log.ReadableStart() {
		return nil, nil
	}
	remote := p.set.o.Remote
	if remote == nil {
		return nil, errNoRemote
	}
	if _, loaded := remote.CopiedTo(v.log, v.leaderEpoch); !loaded {
		return nil, ErrOffsetNotAvailable
	}
	return remote, nil
}

// maxTimestamp finds the first record with the highest timestamp among those that a reader sees.
func (p *Partition) maxTimestamp(ctx context.Context, v *view, i Isolation) (FoundOffset, error) {
	if v.lags(p, i) {
		return nothingFound, ErrOffsetNotAvailable
	}
	end := p.end(v, i)
	found, err := v.log.MaxTimestamp(end)
	if err != nil {
		return nothingFound, err
	}
	remote, err := p.remoteToSearch(v)
	if remote != nil {
		found, err = remote.MaxTimestamp(ctx, v.log, found, end)
	}
	if err != nil {
		return nothingFound, err
	}
	return FoundOffset(found), nil
}

// searchTimestamp finds the first record whose timestamp is at least o.Timestamp.
func (p *Partition) searchTimestamp(ctx context.Context, v *view, o ListOffsetsOptions) (FoundOffset, error) {
	lags := v.lags(p, o.Isolation) // before the end is read, which rises when the lag is over
	offset, timestamp, epoch, found, localErr := v.log.OffsetForTimestamp(o.Timestamp)
	remote, err := p.remoteToSearch(v)
	if err != nil {
		return nothingFound, err
	}
	if remote != nil {
		r, remoteEpoch, ok, err := remote.FindTimestamp(ctx, v.log, o.Timestamp)
		if err != nil {
			return nothingFound, err
		}
		if ok {
			offset, timestamp, epoch, found, localErr = r.Offset, r.Timestamp, remoteEpoch, true, nil
		}
	}
	switch {
	case localErr != nil:
		return nothingFound, localErr
	case found && offset < p.end(v, o.Isolation):
		return FoundOffset{offset, timestamp, epoch}, nil
	case lags:
		return nothingFound, ErrOffsetNotAvailable
	}
	return nothingFound, nil
}
