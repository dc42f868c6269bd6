package replica

import (
	"cmp"
	"errors"
	"time"

	"ottla/internal/protocol"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
	"ottla/internal/storage/iosched"
)

// EpochEnd and FollowerFetch are what the signatures here need of package state, for those who
// import only this one.
type (
	EpochEnd      = state.EpochEnd
	FollowerFetch = state.Fetch
)

// Isolation bounds what a read may see.
type Isolation uint8

// The isolation levels; the first two have Kafka's codes.
const (
	ReadUncommitted Isolation = 0 // up to the high watermark
	ReadCommitted   Isolation = 1 // up to the last stable offset
	ReadReplica     Isolation = 2 // up to the log end: a follower's fetch
)

// ReadOptions say what is read.
type ReadOptions struct {
	Offset           int64
	MaxBytes         int
	MinOne           bool  // the first batch is returned whole, even if it is larger than MaxBytes
	LeaderEpoch      int32 // the reader's current leader epoch; -1 it named none
	LastFetchedEpoch int32 // leader epoch of the reader's last record; -1 do not compare logs
	Isolation        Isolation
	// AnyReplica allows a follower to answer (KIP-392).
	AnyReplica bool
	// Near reports whether a broker is closer to the reader than this one. The leader then names a
	// follower to read from, if a good one is near. nil: the reader is to read here.
	Near func(broker int32) bool
	// WithMarks asks for the log's compaction marks, which a replica that repairs its log needs.
	WithMarks bool
	// ForRepair has the batches verified first, also uncommitted ones, and skips no range. It is
	// only for another broker, since it also gets the hidden records that a follower would copy.
	ForRepair bool
	// AwaitsRepair asks for no error at corrupt records while their repair may be expected, see
	// [ReadResult.Repairing].
	AwaitsRepair bool
	// Plans leaves large ranges on the disk until they are sent, see [storage.Log.Plan].
	Plans bool
}

func (o *ReadOptions) readLog(log *storage.Log, offset int64, upTo storage.Position) (storage.Slice, error) {
	switch {
	case !o.Plans:
		return log.Read(offset, o.MaxBytes, upTo, o.MinOne)
	case o.Isolation == ReadReplica:
		return log.Plan(iosched.Replication, offset, o.MaxBytes, upTo, o.MinOne)
	}
	return log.Plan(iosched.Read, offset, o.MaxBytes, upTo, o.MinOne)
}

// keepsCopy reports whether the reader is a replica, which has to have what clients may not read.
func (o *ReadOptions) keepsCopy() bool { return o.Isolation == ReadReplica || o.ForRepair }

// A ReadResult is what there is. Slice must be released.
type ReadResult struct {
	Slice            storage.Slice
	HighWatermark    int64
	LastStableOffset int64
	LogStartOffset   int64
	// More: there are records for the reader, but MaxBytes left no room for the first batch, or
	// Repairing is set.
	More bool
	// Older: Slice is of a segment that has another behind it, and grows no more.
	Older bool
	// Repairing: the next records are being repaired, and nothing was read. A subscription to
	// [Committed] fires when that may have changed.
	Repairing bool
	// SyncTo is up to where a follower is to sync its log at once, since somebody waits for that; 0
	// if nobody does.
	SyncTo int64
	// Compaction is what a follower has to know about the compaction of the log.
	Compaction protocol.FetchCompaction
	// OpenTxns are the transactions that the follower of a mirrored partition has to take over.
	OpenTxns []protocol.OpenTxn
	// Arrival tells a follower that catches up from when retention counts for the records.
	Arrival protocol.FetchArrival
	// Diverging is set if the reader's log is not a prefix of this one and must be cut first;
	// nothing was read then.
	Diverging *EpochEnd
	// Aborted are the aborted transactions in the range, for ReadCommitted.
	Aborted []storage.AbortedTxn
	// Held is for how long a throttle holds a follower up; nothing was read then.
	Held time.Duration
	// ReadFrom is the broker to read from instead; nothing was read then. nil: this one.
	ReadFrom *int32
	// Feed, if set, serves a follower's next fetches. End is then the log end, which Slice reaches.
	Feed *Feed
	End  storage.Position
}

// Read pins the batches from an offset on, up to what the isolation level lets the reader see; an
// empty Slice says that there is nothing yet.
//
// Errors: ErrOpening, ErrUnknownPartition, ErrOffsetNotAvailable, *NotLeaderError,
// *LeaderEpochError, *OfflineError, and those of [storage.Log.Read], of which
// *storage.OffsetOutOfRangeError also stands for a LastFetchedEpoch that is not known here.
func (p *Partition) Read(o ReadOptions) (ReadResult, error) {
	v, err := p.serve(o.LeaderEpoch, !o.AnyReplica)
	if err == nil {
		err = cmp.Or(p.checkStartCommitted(v, o.Isolation), p.checkMarkersCommitted(v, o.Isolation))
	}
	if err != nil {
		return ReadResult{}, err
	}
	r, err := p.compare(v, &o)
	if err != nil || r.Diverging != nil {
		return r, err
	}
	if err := v.hidden(&o); err != nil {
		return ReadResult{}, err
	}
	if o.ForRepair {
		v.log.Verify(o.Offset, o.MaxBytes)
	}
	if o.Near != nil && v.role == state.Leader {
		if id := p.progress.preferredReadReplica(&o); id >= 0 {
			b, start := p.watermarks.bounds.Load(), v.log.ReadableStart()
			return ReadResult{HighWatermark: b.hw.Offset, LastStableOffset: b.lastStable(start), LogStartOffset: start, ReadFrom: &id}, nil
		}
	}
	known := v.log.Integrity()
	r, err = p.read(v, &o)
	if err != nil && o.AwaitsRepair && p.expectsRepair(v, known, err) {
		r.Slice.Release()
		b := p.watermarks.bounds.Load()
		r, err = ReadResult{HighWatermark: b.hw.Offset, LastStableOffset: b.lastStable(v.startFor(false)), More: true, Repairing: true}, nil
	}
	r.LogStartOffset = v.startFor(o.keepsCopy())
	if o.Isolation != ReadReplica && !r.Older {
		p.NoteReader()
	}
	if o.WithMarks {
		marks := v.log.Compaction().Marks() // after the read, so that they cover what was read
		r.Compaction = protocol.FetchCompaction{Present: true, Compacted: marks.Compacted, Purged: marks.Purged}
	}
	return r, err
}

// compare tells whether the reader's log is a prefix of this one.
func (p *Partition) compare(v *view, o *ReadOptions) (ReadResult, error) {
	if o.LastFetchedEpoch < 0 {
		return ReadResult{}, nil
	}
	end, start := v.log.End().Offset, v.log.StartOffset()
	epoch, offset := v.log.Epochs().End(o.LastFetchedEpoch, end)
	e := state.EpochEnd{Epoch: epoch, Offset: offset}
	if epoch < 0 && v.mirrored.Follows() {
		// A mirrored log has no epoch of its leader's. So a follower's may be later than all, and a
		// log that is empty, or is being emptied, has none to compare.
		switch latest := v.log.Epochs().Latest(); {
		case o.Isolation != ReadReplica && latest < 0:
			return ReadResult{}, nil
		case o.Isolation != ReadReplica:
		case latest < 0:
			e = state.EpochEnd{Epoch: o.LastFetchedEpoch, Offset: end}
		default:
			e = state.EpochEnd{Epoch: latest, Offset: end}
		}
	}
	switch state.Diverge(o.LastFetchedEpoch, o.Offset, start, e) {
	case state.Diverged:
		b := p.watermarks.bounds.Load()
		return ReadResult{HighWatermark: b.hw.Offset, LastStableOffset: b.lastStable(start), LogStartOffset: start, Diverging: new(e)}, nil
	case state.EpochNewer, state.BeforeStart:
		return ReadResult{}, &storage.OffsetOutOfRangeError{Offset: o.Offset, Start: start, End: end}
	}
	return ReadResult{}, nil
}

func (p *Partition) read(v *view, o *ReadOptions) (ReadResult, error) {
	b := p.watermarks.bounds.Load()
	upTo := b.hw
	switch o.Isolation {
	case ReadCommitted:
		upTo = b.lso
	case ReadReplica:
		upTo = v.log.End()
	}
	offset, visible := o.Offset, upTo.Offset
	upTo, err := limitAtUnresolved(v.log, o.Isolation, offset, upTo)
	if err == nil {
		upTo, err = p.limitAtMissing(v, o, upTo)
	}
	if err != nil {
		return ReadResult{}, err
	}
	slice, err := o.readLog(v.log, offset, upTo)
	if err == nil && slice.Size() == 0 && o.MinOne && offset < upTo.Offset && upTo.Offset < visible {
		// Compaction has left no batch before the missing records, so the reader has reached them.
		slice.Release()
		atGap := *o
		atGap.Offset = upTo.Offset
		return p.read(v, &atGap)
	}
	if err == storage.ErrRemote {
		slice, aborted, err := p.readRemote(v.log, o, upTo)
		start := v.startFor(o.keepsCopy())
		return ReadResult{
			Slice: slice, HighWatermark: b.hw.Offset, LastStableOffset: b.lastStable(start), LogStartOffset: start, Older: slice.Size() > 0, Aborted: aborted,
			More: slice.Size() == 0 && !o.MinOne && offset < upTo.Offset, // the first batch may not have fitted
		}, err
	}
	// Another replica may have an intact copy of a corrupt batch. If none has, the reader goes on
	// behind it.
	for err != nil {
		damaged := new(storage.CorruptError)
		if !errors.As(err, &damaged) || damaged.Next <= offset || !p.skipsCorrupt(v, o, damaged.Next) {
			break
		}
		offset = damaged.Next
		slice, err = o.readLog(v.log, offset, upTo)
	}
	if err != nil {
		return ReadResult{}, err
	}
	start := v.startFor(o.keepsCopy())
	r := ReadResult{
		Slice: slice, HighWatermark: b.hw.Offset, LastStableOffset: b.lastStable(start), LogStartOffset: start,
		More: slice.Size() == 0 && offset < upTo.Offset, Older: slice.Size() > 0 && slice.EndsBefore(upTo),
	}
	if o.Isolation == ReadCommitted && slice.Size() > 0 {
		err = r.addAborted(v.log, offset, upTo)
	}
	return r, err
}

// CountSent counts bytes that were read and are now being sent to a follower, or to a consumer,
// which has the id -1. A read whose Slice is let go again because the fetch goes on waiting does
// not count.
func (p *Partition) CountSent(bytes int, follower int32) {
	p.metrics.sent(bytes, follower >= 0)
	if follower < 0 {
		p.sent.Add(int64(bytes))
	}
	if follower >= 0 && p.throttledTo(follower) {
		p.set.sending.Add(bytes, time.Now())
	}
}

// ReadAsReplica is Read for a follower's fetch, which also tells the leader how far the follower
// is: the high watermark may move, and the follower may be proposed for the ISR. Errors are those
// of Read, *NotReplicaError and *StaleBrokerError. o.Isolation is taken as ReadReplica.
func (p *Partition) ReadAsReplica(o ReadOptions, f FollowerFetch) (ReadResult, error) {
	o.Isolation, o.AnyReplica = ReadReplica, false
	v, err := p.serve(o.LeaderEpoch, true)
	if err != nil {
		return ReadResult{}, err
	}
	basis := p.feedBasis(v)
	r, err := p.compare(v, &o)
	if err != nil || r.Diverging != nil {
		return r, err
	}
	if start, end := v.log.StartOffset(), v.log.End().Offset; o.Offset < start || o.Offset > end {
		return ReadResult{}, &storage.OffsetOutOfRangeError{Offset: o.Offset, Start: start, End: end}
	}
	if o.Offset < v.log.LocalStart() {
		return ReadResult{}, storage.ErrRemote
	}
	f.Offset, f.LeaderStart = o.Offset, v.log.VerifiedStart()
	syncTo, err := p.progress.fetched(v.leaderEpoch, f, o.LeaderEpoch >= 0)
	if err != nil {
		return ReadResult{}, err
	}
	if err := p.confirmStart(v.log, f.LogStartOffset); err != nil {
		return ReadResult{}, err
	}
	p.preempt()
	var held time.Duration
	if p.throttledTo(f.Replica) {
		if held = holdFor(p.set.sending, time.Now()); held > 0 {
			o.MaxBytes, o.MinOne = 0, false
		}
	}
	end := v.log.End()
	if r, err = p.readLeased(v, &o, f.Replica); err != nil && len(v.log.Integrity().Ranges) > 0 {
		p.wakeRepair() // it is evidence that the follower lacks these records
	}
	r.SyncTo, r.Held, r.LogStartOffset = syncTo, held, v.log.VerifiedStart()
	r.OpenTxns = v.txnsBefore(f.LogStartOffset, o.Offset)
	r.Arrival = v.arrivalOf(&r.Slice, o.Offset)
	if err == nil && (o.Offset == end.Offset && r.Slice.Size() == 0 || r.Slice.EndsAt(end)) {
		r.Feed, r.End = p.newFeed(basis, &f, end.Offset), end
	}
	// The logs were compared in v's leadership. After it, this replica may have truncated, and have
	// another leader's records and high watermark, which do not continue the follower's log.
	if ended := v.check(); ended != nil {
		r.Slice.Release()
		return ReadResult{}, ended
	}
	return r, err
}

// checkBrokerEpoch returns a *StaleBrokerError if a follower has registered with another epoch than
// that of its fetch.
func (s *Set) checkBrokerEpoch(follower int32, epoch int64) error {
	img := s.Image()
	mayBeUnnamed := epoch < 0 && img.MetadataVersion() < protocol.FollowerEpochSince
	if b := img.Broker(follower); b != nil && epoch != b.Epoch && !mayBeUnnamed {
		return &StaleBrokerError{Broker: follower, Epoch: epoch, Registers: b.Epoch}
	}
	return nil
}

func isAnyBroker(int32) bool { return true }

// EpochEnd answers OffsetForLeaderEpoch: the largest leader epoch up to requested and where it
// ends, -1 and -1 if that is not known. current is the client's current leader epoch, -1 none.
// Errors are those of Read.
func (p *Partition) EpochEnd(current, requested int32, anyReplica bool) (EpochEnd, error) {
	v, err := p.serve(current, !anyReplica)
	if err != nil {
		return state.EpochEnd{}, err
	}
	epoch, offset := v.log.Epochs().End(requested, v.log.End().Offset)
	return state.EpochEnd{Epoch: epoch, Offset: offset}, nil
}

// arrivalOf returns when the records that were read for a follower from an offset on had arrived.
func (v *view) arrivalOf(read *storage.Slice, offset int64) protocol.FetchArrival {
	if read.Size() == 0 {
		return protocol.FetchArrival{}
	}
	return protocol.FetchArrival(v.log.ArrivalOfSegment(max(offset, read.FirstOffset)))
}

// txnsBefore returns what the follower of a mirrored partition has to take over, if its log has the
// offsets from start up to end. See [storage.Producers.TxnsBefore].
func (v *view) txnsBefore(start, end int64) (txns []protocol.OpenTxn) {
	if !v.mirrored.IsReadOnly() {
		return nil
	}
	for _, s := range v.log.Producers().TxnsBefore(start, end) {
		txns = append(txns, protocol.OpenTxn{ProducerID: s.ProducerID, ProducerEpoch: s.ProducerEpoch, FirstOffset: s.CurrentTxnStartOffset})
	}
	return txns
}
