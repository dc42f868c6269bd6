package storage

import (
	"fmt"
	"math"
	"time"

	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// A LeaderAppend says how a leader appends.
type LeaderAppend struct {
	LeaderEpoch int32 // stamped into the batch
	// Check, if set, is called under the append slot before anything is looked at; its error is
	// returned as it is. It must not call into the log.
	Check func() error
	Now   int64 // ms; 0 is the present
	// Coordinator says that the batch comes from a coordinator that leads this partition, or from
	// the quorum. It knows its producers, so nothing of them is checked.
	Coordinator bool
	// OwnProducer says that this cluster has handed out the batch's producer id. Only then must a
	// new producer begin with sequence 0.
	OwnProducer bool
	// HasRepairSource says that another replica is in sync, so a repair is worth waiting for.
	HasRepairSource bool
	// Joined is what [Producers.BeginVerification] returned before the coordinator of the batch's
	// transaction was asked. It may be nil if the transaction is open.
	Joined *Joining
	// Unverified lets a batch open a transaction without a Joining.
	Unverified bool
	// TxnVersion is the version of the producer's protocol, for a transaction marker: 2 if the
	// marker's epoch is higher than that of the transaction's records.
	TxnVersion int8
	// Awaited says that somebody waits until the batch is on the disk: it is synced at once.
	Awaited bool
	// Group, if set, holds back the sync.
	Group *CommitGroup
}

// Appended tells where a batch went.
type Appended struct {
	FirstOffset, LastOffset int64
	End                     Position // of the log, after it
	StartOffset             int64    // log start offset
	// Duplicate says that nothing was written: the batch is a retry, and the offsets are those it
	// got the first time.
	Duplicate bool
}

// AppendAsLeader appends b, one batch that was validated and whose header is h, with the next
// offsets, which it stamps into b in place together with the leader epoch. One write, no fsync: see
// [Log.DurableOffset]. b may be used again afterwards.
//
// Errors of the batch are *OutOfOrderSequenceError, *InvalidProducerEpochError,
// *InvalidTxnStateError, *CoordinatorFencedError, *LostMarkerError and *TooLargeError; nothing was
// written then, nor after an *ExhaustedError or ErrProducersLoading.
// After a *DirFailedError part of the batch may be in the file, but no reader sees it.
func (l *Log) AppendAsLeader(b []byte, h record.Header, a LeaderAppend) (Appended, error) {
	if err := l.lock(); err != nil {
		return Appended{}, err
	}
	defer l.endAppend(a.Awaited, a.Group)
	if a.Check != nil {
		if err := a.Check(); err != nil {
			return Appended{}, err
		}
	}
	if len(b) != h.Size() {
		return Appended{}, fmt.Errorf("append to %s: header says %d bytes, %d were given", l.tp, h.Size(), len(b))
	}
	marker, err := readMarker(b, &h)
	if err != nil {
		return Appended{}, err
	}
	now := a.Group.Now()
	if a.Now == 0 {
		a.Now = now.UnixMilli()
	}
	if l.producers.crossesReset(a.LeaderEpoch) {
		if err := l.crossReset(a.Now); err != nil {
			return Appended{}, err
		}
	}
	end := l.End()
	earlier, duplicate, err := l.producers.admit(&h, marker, &a)
	if err != nil {
		return Appended{}, err
	}
	if duplicate {
		return Appended{FirstOffset: earlier.First, LastOffset: earlier.Last, End: end, StartOffset: l.start.Load(), Duplicate: true}, nil
	}
	if marker == nil {
		if err := l.claim(int64(len(b))); err != nil {
			return Appended{}, err
		}
	}
	h.BaseOffset, h.LeaderEpoch = end.Offset, a.LeaderEpoch
	record.SetBaseOffset(b, h.BaseOffset)
	record.SetLeaderEpoch(b, h.LeaderEpoch)
	s, err := l.room(int64(len(b)), &h, a.Now)
	if err != nil {
		return Appended{}, err
	}
	if end, err = l.write(s, b, []record.Header{h}, []*record.EndTxnMarker{marker}, now); err != nil {
		return Appended{}, err
	}
	return Appended{FirstOffset: h.BaseOffset, LastOffset: h.LastOffset(), End: end, StartOffset: l.start.Load()}, nil
}

// endAppend gives the append slot back, and has the flusher look at what was appended. With awaited
// set somebody waits until that is on the disk. group may be nil.
func (l *Log) endAppend(awaited bool, group *CommitGroup) {
	syncTo := int64(0)
	if awaited {
		syncTo = l.End().Offset
	}
	// With few descriptors left, the group's next append may have to wait until this segment is
	// synced and can be closed.
	if group != nil && l.cache.Load() <= crowded {
		group.SyncTo(l, syncTo)
	} else {
		l.await(syncTo)
		l.appended()
	}
	l.unlock()
}

// readMarker returns the transaction marker that a batch consists of, nil if it is another batch.
func readMarker(b []byte, h *record.Header) (*record.EndTxnMarker, error) {
	if !h.Attributes.Control() || !h.HasProducer() {
		return nil, nil
	}
	marker, ok, err := record.ParseEndTxnMarker(b)
	if !ok {
		return nil, err
	}
	return &marker, err
}

// room returns the segment that takes a batch of size bytes, rolled if need be. Source: Kafka's
// LogSegment.shouldRoll.
func (l *Log) room(size int64, h *record.Header, now int64) (*segment.Active, error) {
	if size > math.MaxInt32 {
		return nil, &TooLargeError{Size: size, Max: math.MaxInt32}
	}
	s := l.segments.active()
	if !l.segments.shouldRoll(s, s.Size(), size, h, now) {
		return s, nil
	}
	// The new segment begins at the log's end, also if h lies behind a gap. So no records are
	// missing between two segments, unless a crash took them.
	base := l.End().Offset
	if h.LastOffset()-base > math.MaxInt32 {
		base = h.BaseOffset
	}
	return l.roll(base, now)
}

// roll begins a new segment. The flusher seals the old one.
func (l *Log) roll(base, now int64) (*segment.Active, error) {
	if old := l.segments.active(); old.Base == base {
		if old.Size() > 0 {
			return nil, fmt.Errorf("segment %d of %s cannot be rolled at its own base offset", base, l.tp)
		}
		return old, nil
	}
	s, err := l.segments.create(base, now)
	if err != nil {
		return nil, l.health.judge(err)
	}
	l.segments.noteArrivals()
	l.producers.queueSnapshot(base)
	l.segments.replace(func(segments []*segment.Segment) []*segment.Segment { return append(segments, s.Segment) })
	l.scheduleSync()
	return s, nil
}

// write appends batches with the given headers to the active segment, at once, and makes them
// visible to readers. markers says which of them are transaction markers. It returns the log's end.
func (l *Log) write(s *segment.Active, b []byte, headers []record.Header, markers []*record.EndTxnMarker, now time.Time) (Position, error) {
	if err := l.syncIdentity(); err != nil {
		return Position{}, err
	}
	if l.epochs.contradictsSaved(&headers[0]) {
		if err := l.saveEpochs(); err != nil {
			return Position{}, err
		}
	}
	pos, err := s.AppendAt(now, b, headers...)
	if err != nil {
		return Position{}, l.health.judge(fmt.Errorf("append to %s: %w", l.tp, err))
	}
	var last lastBatch
	next := l.End().Offset
	for i := range headers {
		h := &headers[i]
		if h.BaseOffset > next {
			l.producers.untrackAll()
		}
		next = h.NextOffset()
		l.epochs.assign(h.LeaderEpoch, h.BaseOffset)
		l.producers.note(s, h, markers[i], pos, now.UnixMilli())
		last = lastBatch{h.BaseOffset, int32(pos)}
		pos += int64(h.Size())
	}
	return l.segments.publish(s, headers[len(headers)-1].NextOffset(), last), nil
}

// AppendAsFollower appends what a leader sent: whole batches, their offsets and leader epochs kept,
// that continue the log (gaps are allowed, they come from compaction). A batch cut off at the end,
// as a fetch may bring it, is left out. Every batch is checked against its CRC before anything is
// written. Errors are *record.CorruptError, *UnexpectedOffsetError and *DirFailedError; only after
// the last may part of the batches have been written. b is not changed.
func (l *Log) AppendAsFollower(b []byte) (Appended, error) { return l.AppendAsFollowerIn(nil, b) }

// AppendAsFollowerIn is AppendAsFollower as part of a group, which may be nil.
func (l *Log) AppendAsFollowerIn(group *CommitGroup, b []byte) (Appended, error) {
	if err := l.lock(); err != nil {
		return Appended{}, err
	}
	defer l.endAppend(false, group)
	l.producers.voidVerifications()
	end := l.End().Offset
	headers, markers, err := checkBatches(b, end, make([]record.Header, 0, fewBatches), make([]*record.EndTxnMarker, 0, fewBatches))
	if err != nil {
		return Appended{}, err
	}
	if err := l.claim(int64(len(b))); err != nil {
		return Appended{}, err
	}
	l.noteGaps(end, headers)
	result := Appended{FirstOffset: end, LastOffset: end - 1, End: l.End()}
	if len(headers) > 0 {
		result.FirstOffset = headers[0].BaseOffset
	}
	at := group.Now()
	now := at.UnixMilli()
	for len(headers) > 0 {
		if l.producers.crossesReset(headers[0].LeaderEpoch) {
			if err := l.crossReset(now); err != nil {
				return Appended{}, err
			}
		}
		s, err := l.room(int64(headers[0].Size()), &headers[0], now)
		if err != nil {
			return Appended{}, err
		}
		// The first, and what else fits into this segment, goes in one write.
		n, size := 1, int64(headers[0].Size())
		for n < len(headers) && !l.producers.resetsBetween(&headers[n-1], &headers[n]) && !l.segments.shouldRoll(s, s.Size()+size, int64(headers[n].Size()), &headers[n], now) {
			size += int64(headers[n].Size())
			n++
		}
		if result.End, err = l.write(s, b[:size], headers[:n], markers[:n], at); err != nil {
			return Appended{}, err
		}
		result.LastOffset = headers[n-1].LastOffset()
		b, headers, markers = b[size:], headers[n:], markers[n:]
	}
	result.StartOffset = l.start.Load()
	return result, nil
}

// fewBatches is how many batches a follower appends at once without allocating.
const fewBatches = 8

// checkBatches checks the whole batches at the front of b, which must continue a log that ends at
// end. It appends their headers to headers, and for each its transaction marker or nil to markers.
func checkBatches(b []byte, end int64, headers []record.Header, markers []*record.EndTxnMarker) ([]record.Header, []*record.EndTxnMarker, error) {
	for len(b) >= record.HeaderSize {
		h, err := record.ParseHeader(b)
		if err != nil {
			return nil, nil, err
		}
		if h.Size() > len(b) {
			break
		}
		if err := record.CheckCRC(b); err != nil {
			return nil, nil, err
		}
		if h.BaseOffset < end || h.LastOffsetDelta < 0 {
			return nil, nil, &UnexpectedOffsetError{Got: h.BaseOffset, Want: end}
		}
		marker, err := readMarker(b, &h)
		if err != nil {
			return nil, nil, err
		}
		headers, markers = append(headers, h), append(markers, marker)
		end, b = h.NextOffset(), b[h.Size():]
	}
	return headers, markers, nil
}
