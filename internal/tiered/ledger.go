package tiered

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol/records"
)

// A Ledger reads and writes __remote_log_metadata. In this topic the brokers of a cluster tell each
// other which segments they copy and delete. Apache's brokers write the same records. It may be
// used by many goroutines. Source: Kafka's TopicBasedRemoteLogMetadataManager.
type Ledger struct {
	*Catalog
	broker  int32
	logger  *slog.Logger
	client  *kgo.Client
	topic   func(context.Context) (partitions int32, err error)
	count   atomic.Int32 // partitions of the topic, 0 if not known yet; it can never change, since they are found by it
	stop    context.CancelFunc
	running sync.WaitGroup
	mu      struct {
		sync.Mutex
		next  map[int32]int64 // of each partition that is read, the offset up to which the Catalog has it
		moved chan struct{}   // closed when one of them has risen
	}
}

// LedgerOptions say how a Ledger reaches its topic.
type LedgerOptions struct {
	Broker int32     // id of this one
	Client []kgo.Opt // seeds, and how to dial them
	// Partitions makes sure that the topic is there, and returns how many partitions it has.
	Partitions func(context.Context) (int32, error)
	Logger     *slog.Logger
}

// NewLedger returns a Ledger that reads nothing yet. It must be closed.
func NewLedger(o LedgerOptions) (*Ledger, error) {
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
	l := &Ledger{Catalog: NewCatalog(), broker: o.Broker, logger: o.Logger, client: client, topic: o.Partitions}
	l.mu.next, l.mu.moved = map[int32]int64{}, make(chan struct{})
	ctx, stop := context.WithCancel(context.Background())
	l.stop = stop
	l.running.Go(func() { l.read(ctx) })
	return l, nil
}

// Close ends the reading. Whoever waits gets an error.
func (l *Ledger) Close() {
	l.stop()
	l.client.Close()
	l.running.Wait()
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
func (l *Ledger) partitionFor(ctx context.Context, p topicpartition.ByID) (int32, error) {
	if l.count.Load() == 0 {
		count, err := l.topic(ctx)
		if err != nil {
			return 0, fmt.Errorf("find %s: %w", records.RemoteTopic, err)
		}
		l.count.Store(count)
	}
	return metadataPartition(p, l.count.Load()), nil
}

// patience bounds how long it is waited for the Catalog. Whoever waits tries again later.
const patience = time.Minute

// Await returns when the Catalog has all that was recorded about a partition before the call. The
// first call for a partition begins to read about it, and about others.
func (l *Ledger) Await(ctx context.Context, p topicpartition.ByID) error {
	n, err := l.partitionFor(ctx, p)
	if err != nil {
		return err
	}
	return l.awaitAll(ctx, n)
}

// awaitAll is Await for all partitions that a partition of the topic has records about.
func (l *Ledger) awaitAll(ctx context.Context, n int32) error {
	admin := kadm.NewClient(l.client)
	ends, err := admin.ListEndOffsets(ctx, records.RemoteTopic)
	if err == nil {
		err = l.begin(ctx, admin, n)
	}
	end, found := ends.Lookup(records.RemoteTopic, n)
	if err == nil && !found {
		err = errors.New("it has no such partition")
	}
	if err == nil {
		err = end.Err
	}
	if err == nil {
		err = l.await(ctx, n, end.Offset)
	}
	if err != nil {
		return fmt.Errorf("read remote log metadata from %s-%d: %w", records.RemoteTopic, n, err)
	}
	return nil
}

// begin begins to read a partition of the topic, if that was not done before.
func (l *Ledger) begin(ctx context.Context, admin *kadm.Client, n int32) error {
	l.mu.Lock()
	_, reading := l.mu.next[n]
	l.mu.Unlock()
	if reading {
		return nil
	}
	starts, err := admin.ListStartOffsets(ctx, records.RemoteTopic)
	if err != nil {
		return err
	}
	start, found := starts.Lookup(records.RemoteTopic, n)
	if !found || start.Err != nil {
		return errors.Join(start.Err, errors.New("its start is not known"))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, reading := l.mu.next[n]; !reading {
		l.mu.next[n] = start.Offset
		l.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{records.RemoteTopic: {n: kgo.NewOffset().At(start.Offset)}})
	}
	return nil
}

// await returns when the Catalog has a partition of the topic up to an offset.
func (l *Ledger) await(ctx context.Context, n int32, offset int64) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		l.mu.Lock()
		next, moved := l.mu.next[n], l.mu.moved
		l.mu.Unlock()
		if next >= offset {
			return nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (l *Ledger) read(ctx context.Context) {
	for ctx.Err() == nil {
		fetches := l.client.PollFetches(ctx)
		fetches.EachError(func(_ string, n int32, err error) {
			if ctx.Err() == nil {
				l.logger.Warn("remote log metadata cannot be read, trying again", "topic", records.RemoteTopic, "partition", n, "error", err.Error())
			}
		})
		fetches.EachRecord(func(r *kgo.Record) {
			m, _, err := records.DecodeRemote(r.Value)
			if err != nil { // of a newer release
				l.logger.Warn("a record of remote log metadata cannot be decoded", "topic", r.Topic, "partition", r.Partition, "offset", r.Offset, "error", err.Error())
				return
			}
			l.Apply(m)
		})
		l.advance(fetches)
	}
}

func (l *Ledger) advance(fetches kgo.Fetches) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) > 0 {
			l.mu.next[p.Partition] = p.Records[len(p.Records)-1].Offset + 1
		}
	})
	close(l.mu.moved)
	l.mu.moved = make(chan struct{})
}

// Record writes down that a segment has changed its state, and returns when the Catalog knows. A
// segment that begins to be copied must have all fields but Broker and Changed; of others it is
// enough what they are called. After an error it may have been written all the same.
func (l *Ledger) Record(ctx context.Context, s Segment, state State) error {
	s.State, s.Broker, s.Changed = state, l.broker, time.Now()
	m := s.update()
	if state == Copying {
		m = s.announcement()
	}
	n, err := l.partitionFor(ctx, s.partition())
	if err != nil {
		return err
	}
	r, err := l.client.ProduceSync(ctx, &kgo.Record{Topic: records.RemoteTopic, Partition: n, Value: records.AppendMetadata(nil, m, 0)}).First()
	if err == nil {
		err = l.await(ctx, n, r.Offset+1)
	}
	if err != nil {
		return fmt.Errorf("write to %s-%d: %w", records.RemoteTopic, n, err)
	}
	return nil
}
