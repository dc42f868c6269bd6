package tiered

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol/records"
	"ottla/internal/tiered/state"
)

// RemoteMetadata reads and writes __remote_log_metadata. In this topic the brokers of a cluster
// tell each other which segments they copy and delete. Apache's brokers write the same records. It
// may be used by many goroutines. Source: Kafka's TopicBasedRemoteLogMetadataManager.
type RemoteMetadata struct {
	*Catalog
	broker  int32
	logger  *slog.Logger
	client  *kgo.Client
	topic   func(context.Context) (partitions int32, err error)
	moved   func(topicpartition.ByID)
	count   atomic.Int32 // partitions of the topic, 0 if not known yet; it can never change, since they are found by it
	stop    context.CancelFunc
	running sync.WaitGroup
	mu      struct {
		sync.Mutex
		cursors map[int32]*cursor // of the partitions that are read
		risen   chan struct{}     // closed when a cursor has moved
	}
}

// RemoteMetadataOptions say how a RemoteMetadata reaches its topic.
type RemoteMetadataOptions struct {
	Broker int32     // id of this one
	Client []kgo.Opt // seeds, and how to dial them
	// Partitions makes sure that the topic is there, and returns how many partitions it has.
	Partitions func(context.Context) (int32, error)
	// Moved is called when a partition's bounds may have changed. It must not block.
	Moved  func(topicpartition.ByID)
	Logger *slog.Logger
}

// A RemoteMetadataError says that __remote_log_metadata is unavailable. Clients see it as
// REQUEST_TIMED_OUT (error code 7), and retry. It does not wrap Err, whose error code is about
// another topic.
type RemoteMetadataError struct {
	Op  string
	Err error
}

func (e *RemoteMetadataError) Error() string { return fmt.Sprintf("%s: %v", e.Op, e.Err) }

// NewRemoteMetadata returns a RemoteMetadata that reads nothing yet. It must be closed.
func NewRemoteMetadata(o RemoteMetadataOptions) (*RemoteMetadata, error) {
	client, err := kgo.NewClient(append(o.Client,
		kgo.MetadataMinAge(100*time.Millisecond), // until then the client asks a former leader again and again
		kgo.DisableIdempotentWrite(),             // a record that comes twice changes nothing
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchMaxWait(500*time.Millisecond), // for as long a partition waits that is to be read as well
	)...)
	if err != nil {
		return nil, err
	}
	m := &RemoteMetadata{Catalog: NewCatalog(), broker: o.Broker, logger: o.Logger, client: client, topic: o.Partitions, moved: o.Moved}
	m.mu.cursors, m.mu.risen = map[int32]*cursor{}, make(chan struct{})
	ctx, stop := context.WithCancel(context.Background())
	m.stop = stop
	m.running.Go(func() { m.read(ctx) })
	return m, nil
}

// Close ends the reading. Whoever waits gets an error.
func (m *RemoteMetadata) Close() {
	m.stop()
	m.client.Close()
	m.running.Wait()
}

// metadataPartition returns the partition of __remote_log_metadata that has the records about p.
// Source: Kafka's RemoteLogMetadataTopicPartitioner.
func metadataPartition(p topicpartition.ByID, count int32) int32 {
	hash := uint32(1)
	for _, half := range []uint64{binary.BigEndian.Uint64(p.TopicID[8:]), binary.BigEndian.Uint64(p.TopicID[:8])} {
		hash = 31*hash + uint32(half^half>>32)
	}
	hash = 31*hash + uint32(p.Partition)
	byKey := kgo.StickyKeyPartitioner(nil).ForTopic(records.RemoteTopic) // as Java's producers do it
	return int32(byKey.Partition(&kgo.Record{Key: binary.BigEndian.AppendUint32(nil, hash)}, int(count)))
}

// partitionFor returns the partition of the topic that has the records about p.
func (m *RemoteMetadata) partitionFor(ctx context.Context, p topicpartition.ByID) (int32, error) {
	if m.count.Load() == 0 {
		count, err := m.topic(ctx)
		if err != nil {
			return 0, &RemoteMetadataError{"find " + records.RemoteTopic, err}
		}
		m.count.Store(count)
	}
	return metadataPartition(p, m.count.Load()), nil
}

// patience bounds how long it is waited for the Catalog. Whoever waits tries again later.
const patience = time.Minute

// Await returns when the Catalog has all that was recorded about a partition before the call. The
// first call for a partition begins to read about it, and about others.
func (m *RemoteMetadata) Await(ctx context.Context, p topicpartition.ByID) error {
	n, err := m.partitionFor(ctx, p)
	if err != nil {
		return err
	}
	return m.awaitAll(ctx, n)
}

// awaitAll is Await for all partitions that a partition of the topic has records about.
func (m *RemoteMetadata) awaitAll(ctx context.Context, n int32) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := m.follow(ctx, n)
	var ends map[int32]int64
	if err == nil {
		ends, err = m.listOffsets(ctx, latestOffset, n)
	}
	if err == nil {
		err = m.await(ctx, n, ends[n])
	}
	if err != nil {
		return &RemoteMetadataError{fmt.Sprintf("read remote log metadata from %s-%d", records.RemoteTopic, n), err}
	}
	return nil
}

// The timestamps by which ListOffsets asks for the ends of a log.
const latestOffset, earliestOffset = -1, -2

// listOffsets returns an end of some partitions of the topic. It asks only their leaders, so that
// no other has to be available. With an error the map has the partitions that did not fail.
func (m *RemoteMetadata) listOffsets(ctx context.Context, timestamp int64, partitions ...int32) (map[int32]int64, error) {
	req, topic := kmsg.NewPtrListOffsetsRequest(), kmsg.ListOffsetsRequestTopic{Topic: records.RemoteTopic}
	for _, n := range partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = n, timestamp
		topic.Partitions = append(topic.Partitions, p)
	}
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, m.client)
	offsets := map[int32]int64{}
	if resp != nil && len(resp.Topics) == 1 {
		for _, p := range resp.Topics[0].Partitions {
			if err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode)); p.ErrorCode == 0 {
				offsets[p.Partition] = p.Offset
			}
		}
	}
	if err == nil && len(offsets) < len(partitions) {
		err = kerr.UnknownTopicOrPartition
	}
	return offsets, err
}

// follow begins to read partitions of the topic, unless they are being read. It also tells the
// cursors that wait for a snapshot where the topic ends.
func (m *RemoteMetadata) follow(ctx context.Context, partitions ...int32) error {
	waiting := map[int32]*load{} // from before the listing; nil for a partition that is not read
	m.mu.Lock()
	for _, n := range partitions {
		if c := m.mu.cursors[n]; c == nil {
			waiting[n] = nil
		} else if c.isWaiting() {
			waiting[n] = c.load
		}
	}
	m.mu.Unlock()
	if partitions = slices.Sorted(maps.Keys(waiting)); len(partitions) == 0 {
		return nil
	}
	starts, startErr := m.listOffsets(ctx, earliestOffset, partitions...)
	ends, endErr := m.listOffsets(ctx, latestOffset, partitions...)
	m.update(func(moved func(topicpartition.ByID)) {
		for n, start := range starts {
			end, found := ends[n]
			switch c := m.mu.cursors[n]; {
			case !found:
			case c == nil:
				m.mu.cursors[n] = newCursor(m.Catalog, n, start, end)
				m.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{records.RemoteTopic: {n: kgo.NewOffset().At(start)}})
			case c.load != nil && c.load == waiting[n]:
				c.limit(end, moved)
			}
		}
	})
	return cmp.Or(startErr, endErr)
}

// update runs change under the lock. Then it wakes the waiters for a cursor, and reports the
// partitions for which change has called moved.
func (m *RemoteMetadata) update(change func(moved func(topicpartition.ByID))) {
	moved := map[topicpartition.ByID]bool{}
	m.mu.Lock()
	change(func(p topicpartition.ByID) { moved[p] = true })
	close(m.mu.risen)
	m.mu.risen = make(chan struct{})
	m.mu.Unlock()
	for p := range moved {
		m.moved(p)
	}
}

// hasReplayed reports whether the Catalog has all that was recorded about a partition before the
// reading began. Until then its state is one of the past.
func (m *RemoteMetadata) hasReplayed(p topicpartition.ByID) bool {
	count := m.count.Load()
	if count == 0 {
		return false
	}
	n := metadataPartition(p, count)
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.mu.cursors[n]
	return c != nil && c.replayed
}

// position returns the offset up to which the Catalog has a partition of the topic, and a channel
// that is closed when that may have changed.
func (m *RemoteMetadata) position(n int32) (next int64, risen <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.mu.cursors[n]; c != nil && !c.isWaiting() {
		next = c.next
	}
	return next, m.mu.risen
}

// await returns when the Catalog has a partition of the topic up to an offset.
func (m *RemoteMetadata) await(ctx context.Context, n int32, offset int64) error {
	for {
		next, risen := m.position(n)
		if next >= offset {
			return nil
		}
		select {
		case <-risen:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (m *RemoteMetadata) read(ctx context.Context) {
	for ctx.Err() == nil {
		fetches := m.client.PollFetches(ctx)
		fetches.EachError(func(_ string, n int32, err error) {
			if ctx.Err() == nil {
				m.logger.Warn("remote log metadata cannot be read, trying again", "topic", records.RemoteTopic, "partition", n, "error", err.Error())
			}
		})
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if len(p.Records) == 0 {
				return
			}
			entries := make([]entry, len(p.Records))
			for i, in := range p.Records {
				var err error
				if entries[i], err = decodeEntry(in); err != nil { // of a newer release
					m.logger.Warn("a record of remote log metadata cannot be decoded", "topic", in.Topic, "partition", in.Partition, "offset", in.Offset, "error", err.Error())
				}
			}
			m.update(func(moved func(topicpartition.ByID)) {
				m.mu.cursors[p.Partition].read(entries, p.LogStartOffset, moved)
			})
		})
	}
}

// write stamps a record with the time, appends it, and returns when the Catalog has applied it. It
// may have had no effect there. After an error it may be written all the same, also later.
func (m *RemoteMetadata) write(ctx context.Context, r state.Record) error {
	n, err := m.partitionFor(ctx, r.Segment.Key())
	if err != nil {
		return err
	}
	r.Time = time.Now().UnixMilli()
	return m.append(ctx, n, encodeRecord(&r, m.broker))
}

// append appends at least one record to a partition of the topic, and returns when it has read them
// back. After an error any of them may be written all the same, also later.
func (m *RemoteMetadata) append(ctx context.Context, n int32, batch ...*kgo.Record) (err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	read, _ := m.position(n)
	produced := make(chan error, len(batch))
	for _, out := range batch {
		out.Topic, out.Partition = records.RemoteTopic, n
		m.client.Produce(ctx, out, func(_ *kgo.Record, err error) { produced <- err })
	}
	for i := 0; i < len(batch) && err == nil; i++ {
		select {
		case err = <-produced:
		case <-ctx.Done(): // the client would wait for the request that is in flight
			err = ctx.Err()
		}
	}
	if err == nil && batch[0].Offset < read { // the wait would end before the record is applied
		err = fmt.Errorf("it has lost its records from offset %d on, and is being read again", batch[0].Offset)
	}
	if err == nil {
		err = m.await(ctx, n, batch[len(batch)-1].Offset+1)
	}
	if err != nil {
		return &RemoteMetadataError{fmt.Sprintf("write to %s-%d", records.RemoteTopic, n), err}
	}
	return nil
}
