//go:build interop

package interop

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/record"
)

// write writes to every topic. Each call of produce writes one batch.
func (x *exchange) write(t *testing.T, b *broker, kind string, round int) {
	t.Helper()
	now := time.Now().UnixMilli()
	for codec, compression := range x.codecs {
		p := b.newProducer(t, compression)
		for batch := range 4 {
			x.produce(t, p, "codec-"+codec, 0, 50, now+int64(batch), strings.Repeat(codec, 20))
		}
	}
	p := b.newProducer(t, kgo.NoCompression())
	for range 12 {
		value := make([]byte, 100_000)
		for i := range value {
			value[i] = byte(x.rng.Uint32())
		}
		x.produce(t, p, "by-size", 0, 1, now, string(value))
	}
	for i := range int64(20) {
		ts := now + int64(round)*1000 + i*40
		x.produce(t, p, "by-time", 0, 2, ts, "v")
		x.produce(t, p, "by-index", 0, 3, ts, "v")
		x.produce(t, p, "deleted-records", 0, 2, ts, "v")
	}
	x.produce(t, p, "append-time", 0, 7, 1, "v")
	x.written["append-time"] = appendTimes(t, b, now, 7*(round+1))
	x.produce(t, p, "again", 0, 3, now, "v")
	for partition := range round + 2 {
		x.produce(t, p, "growing", int32(partition), 5, now, "v")
	}
	x.sequence(t, b, round, now)
	if kind == "apache" {
		b.transact(t, round)
	}
	if err := p.ProduceSync(t.Context(), &kgo.Record{Topic: "transactions", Value: fmt.Append(nil, "end ", round)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	x.committed = b.readCommitted(t, round)
}

// tableKeys is how many keys topic "compacted" has.
const tableKeys = 30

// writeTable changes and deletes some keys of topic "compacted". It returns once the broker has
// compacted what all of them wrote.
func (x *exchange) writeTable(t *testing.T, b *broker, round int) {
	t.Helper()
	const topic = "compacted"
	p := b.newProducer(t, kgo.Lz4Compression())
	at := time.Now().Add(time.Duration(round) * time.Second)
	for range 10 {
		at = at.Add(200 * time.Millisecond) // the next segment
		var batch []*kgo.Record
		for i := range 20 {
			r := &kgo.Record{Topic: topic, Timestamp: at, Key: fmt.Append(nil, "key ", x.rng.IntN(tableKeys))}
			delete(x.table, string(r.Key))
			if x.rng.IntN(5) > 0 {
				r.Value = fmt.Appendf(nil, "round %d value %d", round, i)
				x.table[string(r.Key)] = string(r.Value)
			}
			batch = append(batch, r)
		}
		if err := p.ProduceSync(t.Context(), batch...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	waitForCompaction(t, x.dir, topic)
}

// readTable checks the last values in topic "compacted", and that older ones are gone.
func (x *exchange) readTable(t *testing.T, b *broker, kind string, round int) {
	t.Helper()
	got, records := map[string]string{}, b.records(t, "compacted")
	for _, r := range records {
		delete(got, string(r.Key))
		if r.Value != nil {
			got[string(r.Key)] = string(r.Value)
		}
	}
	if !maps.Equal(got, x.table) {
		t.Errorf("%s in round %d: the last values are\n%v, want\n%v", kind, round, got, x.table)
	}
	if most := tableKeys + 20; len(records) > most { // the last segment is not compacted
		t.Errorf("%s in round %d: compaction left %d records, want at most %d", kind, round, len(records), most)
	}
}

// transact commits one transaction and aborts another. Both write to topic "transactions" and
// commit an offset of txnGroup.
func (b *broker) transact(t *testing.T, round int) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.TransactionalID("exchange"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		for i := range 5 {
			r := &kgo.Record{Topic: "transactions", Value: fmt.Appendf(nil, "round %d record %d commit %v", round, i, end)}
			if err := cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		offset := int64(2 * round)
		if end == kgo.TryAbort {
			offset++
		}
		b.commitInTransaction(t, cl, offset)
		if err := cl.EndTransaction(t.Context(), end); err != nil {
			t.Fatal(err)
		}
	}
}

// commitInTransaction adds an offset of txnGroup to the client's transaction.
func (b *broker) commitInTransaction(t *testing.T, cl *kgo.Client, offset int64) {
	t.Helper()
	id, epoch, err := cl.ProducerID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	partition := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	partition.Offset = offset
	topic := kmsg.NewTxnOffsetCommitRequestTopic()
	topic.Topic, topic.Partitions = "transactions", append(topic.Partitions, partition)
	for id, name := range b.topicNames(t) {
		if name == topic.Topic {
			topic.TopicID = id
		}
	}
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.TransactionalID, r.Group, r.ProducerID, r.ProducerEpoch = "exchange", txnGroup, id, epoch
	r.Topics = append(r.Topics, topic)
	answer, err := r.RequestWith(t.Context(), cl)
	if err != nil {
		t.Fatal(err)
	}
	if err := kerr.ErrorForCode(answer.Topics[0].Partitions[0].ErrorCode); err != nil {
		t.Fatalf("TxnOffsetCommit: %v", err)
	}
}

// readCommitted reads the committed records of topic "transactions", up to the
// last one of the round.
func (b *broker) readCommitted(t *testing.T, round int) string {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"transactions": {0: kgo.NewOffset().AtStart()}}))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var out strings.Builder
	for ended := false; !ended; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("read committed: %v, behind:\n%s", err, &out)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			fmt.Fprintf(&out, "%d %s\n", r.Offset, r.Value)
			ended = ended || string(r.Value) == fmt.Sprint("end ", round)
		})
	}
	return out.String()
}

// produce writes one batch and adds its records to what the topic must contain.
func (x *exchange) produce(t *testing.T, p *kgo.Client, topic string, partition int32, count int, timestamp int64, value string) {
	t.Helper()
	var batch []*kgo.Record
	for i := range count {
		batch = append(batch, &kgo.Record{
			Topic: topic, Partition: partition, Key: fmt.Appendf(nil, "k%d", i), Value: []byte(value),
			Timestamp: time.UnixMilli(timestamp + int64(i)), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte(topic)}},
		})
	}
	if err := p.ProduceSync(t.Context(), batch...).FirstErr(); err != nil {
		t.Fatalf("produce to %s: %v", topic, err)
	}
	for _, r := range batch {
		x.written[topic] = append(x.written[topic], line(r))
	}
}

// sequence continues one producer over all brokers. Its last batch must be recognised when it is
// sent again, and a gap must be refused.
func (x *exchange) sequence(t *testing.T, b *broker, round int, now int64) {
	t.Helper()
	if x.resend != nil {
		if offset, err := b.produceBatch(t, "sequences", x.resend); err != nil || offset != x.resentAt {
			t.Errorf("round %d: batch sent again: offset %d (%v), want %d", round, offset, err, x.resentAt)
		}
	}
	x.resend = sequenced(x.producer, now)
	offset, err := b.produceBatch(t, "sequences", x.resend)
	if err != nil {
		t.Fatalf("round %d: %v", round, err)
	}
	x.resentAt = offset
	for i := range int64(sequencedCount) {
		x.written["sequences"] = append(x.written["sequences"], fmt.Sprintf("0 %d %d s v", offset+i, now))
	}
	x.producer.BaseSequence += sequencedCount
	gap := x.producer
	gap.BaseSequence++
	if _, err := b.produceBatch(t, "sequences", sequenced(gap, now)); err != kerr.OutOfOrderSequenceNumber {
		t.Errorf("round %d: batch behind a gap: %v", round, err)
	}
}

// appendTimes reads the topic whose timestamps come from the broker. It must have count records,
// and the last ones must not be older than now.
func appendTimes(t *testing.T, b *broker, now int64, count int) []string {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(b.read(t, "append-time")), "\n")
	latest := int64(0)
	for _, line := range lines {
		var partition, offset, timestamp int64
		if _, err := fmt.Sscan(line, &partition, &offset, &timestamp); err != nil {
			t.Fatal(err)
		}
		latest = max(latest, timestamp)
	}
	if len(lines) != count || latest < now {
		t.Fatalf("%d records, the latest of %d; want %d, the latest not before %d", len(lines), latest, count, now)
	}
	return lines
}

const sequencedCount = 10

func sequenced(p record.ProducerState, now int64) []byte {
	batch := record.NewBuilder(nil, record.BatchOptions{Producer: &p, LeaderEpoch: -1})
	for range sequencedCount {
		batch.Append(record.Record{Timestamp: now, Key: []byte("s"), Value: []byte("v")})
	}
	return batch.Bytes()
}

// produceBatch sends one encoded batch to partition 0 of a topic.
func (b *broker) produceBatch(t *testing.T, topic string, batch []byte) (offset int64, err error) {
	t.Helper()
	details, err := b.admin.ListTopics(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	partition := kmsg.NewProduceRequestTopicPartition()
	partition.Records = slices.Clone(batch)
	topicData := kmsg.NewProduceRequestTopic()
	topicData.Topic, topicData.TopicID = topic, details[topic].ID
	topicData.Partitions = append(topicData.Partitions, partition)
	r := kmsg.NewPtrProduceRequest()
	r.Acks, r.TimeoutMillis = -1, 10_000
	r.Topics = append(r.Topics, topicData)
	answer, err := r.RequestWith(t.Context(), b.client)
	if err != nil {
		t.Fatal(err)
	}
	p := answer.Topics[0].Partitions[0]
	return p.BaseOffset, kerr.ErrorForCode(p.ErrorCode)
}

// newProducer returns a client that writes each ProduceSync as one batch.
func (b *broker) newProducer(t *testing.T, codec kgo.CompressionCodec) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.ProducerBatchCompression(codec), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(5*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}
