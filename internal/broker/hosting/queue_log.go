package hosting

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/errcode"
	"ottla/internal/metadata"
	"ottla/internal/queue"
	"ottla/internal/queue/state"
	"ottla/internal/replica"
	"ottla/internal/storage"
)

// QueueLog returns a partition that this broker leads, for queue.Options.Log.
func QueueLog(img *metadata.Image, replicas *replica.Set, tp topicpartition.ByID) (queue.Log, error) {
	topic := img.Topic(tp.TopicID)
	if topic == nil {
		return nil, kerr.UnknownTopicID
	}
	part, err := Locate(replicas, topic, tp.Partition)
	if err != nil {
		return nil, err
	}
	_, epoch, _ := part.Leadership()
	if err := part.LedSince(epoch); err != nil {
		return nil, err
	}
	return queueLog{part, epoch}, nil
}

// A queueLog is a partition that this broker leads, as a share-partition uses it.
type queueLog struct {
	*replica.Partition
	epoch int32
}

// LeaderEpoch implements queue.Log.
func (l queueLog) LeaderEpoch() int32 { return l.epoch }

// Leads implements queue.Log.
func (l queueLog) Leads() error { return l.LedSince(l.epoch) }

// Bounds implements queue.Log.
func (l queueLog) Bounds(committed bool) (start, end int64) {
	l.NoteReader() // a share-partition does not read while it sees no new records
	if committed {
		return l.LogStartOffset(), l.LastStableOffset()
	}
	return l.LogStartOffset(), l.HighWatermark()
}

func (l queueLog) pin(offset int64, maxBytes int, committed, plans bool) (replica.ReadResult, error) {
	o := replica.ReadOptions{Offset: offset, MaxBytes: maxBytes, MinOne: true, LeaderEpoch: -1, LastFetchedEpoch: -1, AwaitsRepair: true, Plans: plans}
	if committed {
		o.Isolation = replica.ReadCommitted
	}
	return l.Partition.Read(o)
}

// Read implements queue.Log. Corruption that only the copy shows is known to the second read, which
// stops before it or waits for its repair.
func (l queueLog) Read(offset int64, maxBytes int, committed bool) ([]byte, []storage.AbortedTxn, error) {
	data, aborted, err := l.read(offset, maxBytes, committed)
	if errcode.Is[*storage.CorruptError](err) {
		return l.read(offset, maxBytes, committed)
	}
	return data, aborted, err
}

func (l queueLog) read(offset int64, maxBytes int, committed bool) ([]byte, []storage.AbortedTxn, error) {
	r, err := l.pin(offset, maxBytes, committed, false)
	if errors.Is(err, replica.ErrOpening) || errcode.Is[*storage.OffsetOutOfRangeError](err) { // it moves, or its start has moved
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	defer r.Slice.Release()
	data := make([]byte, r.Slice.Size())
	n, err := l.ReadIntact(&r.Slice, data)
	if err != nil {
		return nil, nil, cmp.Or(l.Leads(), err)
	}
	return data[:n], r.Aborted, l.Leads() // else the bytes may be those of the next leader
}

// Size implements queue.Log. A fetch is not to wait at an error, or at the end of an old segment.
func (l queueLog) Size(offset int64, maxBytes int, committed bool) int {
	r, err := l.pin(offset, maxBytes, committed, true)
	defer r.Slice.Release()
	if err != nil || r.Older {
		return maxBytes
	}
	return min(r.Slice.Size()+r.Slice.Spared, maxBytes)
}

// OffsetAt implements queue.Log. A new leader first waits until it knows the high watermark.
func (l queueLog) OffsetAt(ctx context.Context, timestamp int64) (int64, error) {
	if timestamp == state.Never {
		timestamp = replica.LatestTimestamp
	}
	l.PendingSync().Await(ctx)
	for {
		hw := l.HighWatermark() // before the search, so that no record comes between them
		found, err := l.ListOffsets(ctx, replica.ListOffsetsOptions{Timestamp: timestamp, LeaderEpoch: -1})
		if err == nil && found.Offset < 0 {
			return hw, nil
		}
		if !errors.Is(err, replica.ErrOffsetNotAvailable) {
			return found.Offset, err
		}
		if sleep.For(ctx, 20*time.Millisecond) != nil {
			return 0, kerr.NotLeaderForPartition
		}
	}
}

// Subscribe implements queue.Log.
func (l queueLog) Subscribe(news func()) (stop func()) {
	s := new(replica.Subscription)
	l.Partition.Subscribe(s, replica.Committed, func() {
		s.Arm()
		news()
	})
	return s.Close
}
