package tablehost

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/broker/hosting"
	"ottla/internal/errcode"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/replica"
	"ottla/internal/storage"
	"ottla/internal/table"
)

// Replica ids of readers that are not followers.
const (
	consumerID      = -1
	debugConsumerID = -2 // is told the log's compaction marks and corrupt records
)

// tieredWait bounds the wait for records that a replica is loading from tiered storage. Its reads
// are empty meanwhile.
const tieredWait = 5 * time.Second

// topicLog implements [table.Log].
type topicLog struct{ o *Options }

func (l topicLog) topic(t *table.Definition) (*metadata.Topic, error) {
	if topic := l.o.View.Image().TableTopic(t); topic != nil {
		return topic, nil
	}
	return nil, fmt.Errorf("topic %s was deleted", t.Spec.Topic)
}

func (l topicLog) callLeader(ctx context.Context, leader int32, connection string, req kmsg.Request) (kmsg.Response, error) {
	if leader < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	return l.o.CallBroker(ctx, leader, connection, req)
}

func (l topicLog) Fetch(ctx context.Context, t *table.Definition, from table.Position, buf []byte) (table.Fetched, error) {
	r := &reading{topicLog: l, table: t, from: from, buf: buf}
	fetched, err := r.nearest(ctx)
	if isOutOfRange(err) || errcode.Is[*table.DivergedError](err) || errcode.Is[*table.GapError](err) {
		fetched, err = r.confirmed(ctx)
	}
	if err == nil && len(fetched.Batches) == 0 && from.Offset < fetched.End && !r.emptyTail {
		err = fmt.Errorf("no records after %v; tiered storage may be slow", tieredWait)
	}
	if err != nil {
		return table.Fetched{}, fmt.Errorf("read %s-%d at offset %d: %w", t.Spec.Topic, from.Partition, from.Offset, err)
	}
	if t.Spec.Mode == protocol.TableAppend {
		fetched.Purged = 0 // whichever replica was read
	}
	return fetched, nil
}

func isOutOfRange(err error) bool { return errcode.Of(err) == kerr.OffsetOutOfRange.Code }

// A reading is one call of Fetch. With a *table.DivergedError its methods still return Purged.
type reading struct {
	topicLog
	table *table.Definition
	from  table.Position
	buf   []byte
	// These are set by locate.
	topic     *metadata.Topic
	partition *metadata.Partition
	// emptyTail says that the last read was empty because compaction has left no batch to read.
	emptyTail bool
}

func (r *reading) locate() (err error) {
	if r.topic, err = r.topicLog.topic(r.table); err != nil {
		return err
	}
	if r.partition = r.topic.Partition(r.from.Partition); r.partition == nil {
		return kerr.UnknownTopicOrPartition
	}
	return nil
}

// nearest reads this broker's replica if that is in sync and has records, and else the leader's.
func (r *reading) nearest(ctx context.Context) (table.Fetched, error) {
	if err := r.locate(); err != nil {
		return table.Fetched{}, err
	}
	if self := r.o.View.NodeID; r.partition.Leader != self && slices.Contains(r.partition.ISR, self) {
		if fetched, err := r.local(ctx); err == nil && len(fetched.Batches) > 0 {
			return fetched, nil
		}
	}
	return r.leader(ctx)
}

// confirmed reads again after a barrier. A replaced leader lacks records, and must pause no table.
func (r *reading) confirmed(ctx context.Context) (table.Fetched, error) {
	if err := r.o.Barrier(ctx); err != nil {
		return table.Fetched{}, err
	}
	if err := r.locate(); err != nil {
		return table.Fetched{}, err
	}
	bounds := r.boundsAt(ctx, r.partition.Leader, r.topic, []int32{r.from.Partition})[0]
	switch {
	case bounds.Err != nil:
		return table.Fetched{}, bounds.Err
	case r.from.Offset < bounds.Start:
		return table.Fetched{}, &table.GapError{Start: bounds.Start}
	}
	fetched, err := r.leader(ctx)
	// Retention and compaction also remove leader epochs. Then the logs cannot be compared.
	if isOutOfRange(err) && r.from.Offset == bounds.Start || errcode.Is[*table.DivergedError](err) && r.from.Offset <= fetched.Purged {
		r.from.Epoch = -1
		return r.leader(ctx)
	}
	if isOutOfRange(err) && r.from.Offset > bounds.End {
		return table.Fetched{}, &table.DivergedError{End: bounds.End}
	}
	return fetched, err
}

func (r *reading) leader(ctx context.Context) (table.Fetched, error) {
	if r.partition.Leader == r.o.View.NodeID {
		return r.local(ctx)
	}
	return r.remote(ctx)
}

func (r *reading) local(ctx context.Context) (table.Fetched, error) {
	part, err := hosting.Locate(r.o.Replicas, r.topic, r.from.Partition)
	if err != nil {
		return table.Fetched{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, tieredWait)
	defer cancel()
	for {
		news, wake := context.WithCancel(ctx)
		var subscription replica.Subscription
		part.Subscribe(&subscription, replica.Committed, wake)
		fetched, err := r.readReplica(part)
		loading := err == nil && len(fetched.Batches) == 0 && r.from.Offset < fetched.End && !r.emptyTail
		if loading {
			<-news.Done()
		}
		subscription.Close()
		if wake(); !loading || ctx.Err() != nil {
			return fetched, err
		}
	}
}

func (r *reading) readReplica(part *replica.Partition) (table.Fetched, error) {
	options := replica.ReadOptions{
		Offset: r.from.Offset, MaxBytes: max(cap(r.buf), 1), MinOne: true, LeaderEpoch: r.partition.LeaderEpoch, LastFetchedEpoch: r.from.Epoch,
		Isolation: replica.ReadCommitted, AnyReplica: r.partition.Leader != r.o.View.NodeID, WithMarks: true,
	}
	read, err := part.Read(options)
	defer read.Slice.Release()
	if err != nil {
		return table.Fetched{}, err
	}
	fetched := table.Fetched{End: read.LastStableOffset, Purged: read.Compaction.Purged}
	r.emptyTail = read.More && read.Compaction.Compacted > r.from.Offset
	if read.Diverging != nil {
		if log, _, _ := part.Leadership(); log != nil {
			fetched.Purged = log.Compaction().Marks().Purged
		}
		return fetched, &table.DivergedError{End: min(read.Diverging.Offset, r.from.Offset)}
	}
	for _, txn := range read.Aborted {
		fetched.Aborted = append(fetched.Aborted, table.AbortedTxn{ProducerID: txn.ProducerID, FirstOffset: txn.FirstOffset})
	}
	if size := read.Slice.Size(); size > 0 {
		fetched.Batches = slices.Grow(r.buf[:0], size)[:size]
		_, err = read.Slice.ReadInto(fetched.Batches)
	}
	if err != nil {
		return table.Fetched{}, err
	}
	return fetched, r.checkStart(fetched, func() (int64, error) {
		options.MaxBytes, options.ForRepair = 1, true
		verified, err := part.Read(options)
		verified.Slice.Release()
		if corrupt, ok := errors.AsType[*storage.CorruptError](err); ok {
			return corrupt.Next, err
		}
		return 0, err
	})
}

// checkStart calls verify unless a fetch begins with an intact batch at the position. verify reads
// that batch from the same replica as a repair does, and returns the end of any corrupt records.
//
// So the replica learns of a corrupt batch, and repairs it. And the lost records that a consumer's
// read skips are told from the gaps of compaction. A read skips them only at its start.
func (r *reading) checkStart(fetched table.Fetched, verify func() (corruptTo int64, _ error)) error {
	start, intact := fetched.End, true
	if len(fetched.Batches) > 0 {
		h, err := record.ParseHeader(fetched.Batches)
		if start, intact = h.BaseOffset, err == nil && record.CheckCRC(fetched.Batches) == nil; !intact {
			start = r.from.Offset
		}
	}
	if intact && start <= r.from.Offset {
		return nil
	}
	corruptTo, err := verify()
	if r.from.Offset < corruptTo && corruptTo <= start {
		return &table.GapError{Start: corruptTo, Corrupt: true}
	}
	return err
}

func (r *reading) remote(ctx context.Context) (table.Fetched, error) {
	p, err := r.send(ctx, consumerID, r.from, cap(r.buf), 0)
	empty := err == nil && len(p.RecordBatches) == 0 && r.from.Offset < p.LastStableOffset
	if r.emptyTail = empty && r.isCompactedOnDisk(ctx, p); empty && !r.emptyTail {
		p, err = r.send(ctx, consumerID, r.from, cap(r.buf), tieredWait)
	}
	if err != nil {
		return table.Fetched{}, err
	}
	fetched := table.Fetched{Batches: p.RecordBatches, End: p.LastStableOffset}
	for _, txn := range p.AbortedTransactions {
		fetched.Aborted = append(fetched.Aborted, table.AbortedTxn{ProducerID: txn.ProducerID, FirstOffset: txn.FirstOffset})
	}
	diverged := p.DivergingEpoch.EndOffset >= 0
	if diverged || r.table.Spec.Mode != protocol.TableAppend {
		marks, err := r.marks(ctx, p)
		if err != nil {
			return table.Fetched{}, err
		}
		fetched.Purged = marks.Purged
	}
	if diverged {
		return fetched, &table.DivergedError{End: min(p.DivergingEpoch.EndOffset, r.from.Offset)}
	}
	return fetched, r.checkStart(fetched, func() (int64, error) {
		verified, err := r.send(ctx, debugConsumerID, r.from, 1, 0)
		if verified == nil {
			return 0, err
		}
		return protocol.CorruptToOf(verified), err
	})
}

// marks returns the leader's compaction marks after a fetch. This is a request of its own, because
// its replica id would also get hidden records.
func (r *reading) marks(ctx context.Context, after *kmsg.FetchResponseTopicPartition) (protocol.FetchCompaction, error) {
	p, err := r.send(ctx, debugConsumerID, table.Position{Partition: r.from.Partition, Offset: after.HighWatermark, Epoch: -1}, 1, 0)
	if err != nil {
		return protocol.FetchCompaction{}, err
	}
	return protocol.CompactionOf(p), nil
}

// isCompactedOnDisk reports whether the leader is known to have compacted all that an empty fetch
// has asked for, and to need no tiered storage for it.
func (r *reading) isCompactedOnDisk(ctx context.Context, empty *kmsg.FetchResponseTopicPartition) bool {
	if marks, err := r.marks(ctx, empty); err != nil || marks.Compacted < empty.LastStableOffset || empty.DivergingEpoch.EndOffset >= 0 {
		return false
	}
	starts, err := r.listOffsets(ctx, r.partition.Leader, r.topic, []int32{r.from.Partition}, replica.EarliestLocalTimestamp)
	start := starts[r.from.Partition]
	return err == nil && start.ErrorCode == 0 && start.Offset <= r.from.Offset
}

// send fetches from the leader, by the topic's id and without a session.
func (r *reading) send(ctx context.Context, replicaID int32, from table.Position, maxBytes int, wait time.Duration) (*kmsg.FetchResponseTopicPartition, error) {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, req.ReplicaID, req.ReplicaState.ID, req.IsolationLevel = 13, replicaID, replicaID, int8(replica.ReadCommitted)
	req.MaxBytes = int32(min(max(maxBytes, 1), math.MaxInt32))
	p.Partition, p.FetchOffset, p.LastFetchedEpoch = from.Partition, from.Offset, from.Epoch
	p.CurrentLeaderEpoch, p.PartitionMaxBytes = r.partition.LeaderEpoch, req.MaxBytes
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: r.topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	connection := purpose
	if wait > 0 { // it must not hold up the requests of other tables
		req.MinBytes, req.MaxWaitMillis, connection = 1, int32(wait.Milliseconds()), "tiered "+purpose
	}
	answer, err := r.callLeader(ctx, r.partition.Leader, connection, req)
	if err != nil {
		return nil, err
	}
	resp := answer.(*kmsg.FetchResponse)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, errors.Join(errors.New("the leader's response lacks the partition"), kerr.ErrorForCode(resp.ErrorCode))
	}
	result := &resp.Topics[0].Partitions[0]
	return result, kerr.ErrorForCode(result.ErrorCode)
}
