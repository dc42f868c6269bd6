package clients

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/IBM/sarama"
	kafka "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/test/e2e/padding"
	"ottla/test/sample"
)

// consumed are the [sample.Line]s of each partition, in the order of their arrival.
type consumed [sample.Partitions][]string

// TestPadding checks that each library gets every record once, in order and without an error, from
// fetch responses that end in a padding.
func TestPadding(t *testing.T) {
	b, err := ottla.Start(t.Context(), ottla.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	readers := []struct {
		name     string
		together bool // see padding.Start
		consume  func(ctx context.Context, t *testing.T, addr, topic string) consumed
	}{
		{"franz-go", true, franzGoConsumeAll},
		{"sarama", true, saramaConsumeAll},
		{"kafka-go", false, kafkaGoConsumeAll},
	}
	for topic, codec := range padding.Codecs {
		createTopic(t, b.Addr(), topic)
		var records []*kgo.Record
		for i := range sample.Records {
			records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % sample.Partitions), Timestamp: sample.Time(i),
				Key: sample.Key(i), Value: sample.Value(i), Headers: []kgo.RecordHeader{{Key: "h", Value: sample.Key(i)}}})
		}
		padding.Produce(t, b.Addr(), codec, records)
		for _, reader := range readers {
			t.Run(reader.name+"/"+topic, func(t *testing.T) {
				t.Parallel()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				proxy := padding.Start(t, b.Addr(), reader.together)
				for p, lines := range reader.consume(ctx, t, proxy.Addr(), topic) {
					if diff := sample.Diff(int32(p), lines); diff != "" {
						t.Errorf("partition %d: %s", p, diff)
					}
				}
				proxy.CheckSent(sample.Partitions)
			})
		}
	}
}

func franzGoConsumeAll(ctx context.Context, t *testing.T, addr, topic string) (got consumed) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(50*time.Millisecond),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for n := 0; n < sample.Records; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %d records: %v", n, err)
		}
		for _, r := range fetches.Records() {
			got[r.Partition] = append(got[r.Partition], sample.Line(r.Offset, r.Timestamp, r.Key, r.Value, r.Headers[0].Key, r.Headers[0].Value))
			n++
		}
	}
	return got
}

func saramaConsumeAll(ctx context.Context, t *testing.T, addr, topic string) (got consumed) {
	config := sarama.NewConfig()
	config.Version = sarama.MaxVersion
	config.Consumer.MaxWaitTime = 50 * time.Millisecond // Close waits for the current fetch
	config.Consumer.Return.Errors = true
	consumer, err := sarama.NewConsumer([]string{addr}, config)
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	var parts [sample.Partitions]sarama.PartitionConsumer
	for p := range parts {
		if parts[p], err = consumer.ConsumePartition(topic, int32(p), sarama.OffsetOldest); err != nil {
			t.Fatal(err)
		}
		defer parts[p].Close()
	}
	for i := range sample.Records {
		p := i % sample.Partitions
		select {
		case m := <-parts[p].Messages():
			got[p] = append(got[p], sample.Line(m.Offset, m.Timestamp, m.Key, m.Value, string(m.Headers[0].Key), m.Headers[0].Value))
		case err := <-parts[p].Errors():
			t.Fatalf("after %d records: %v", i, err)
		case <-ctx.Done():
			t.Fatalf("after %d records: %v", i, ctx.Err())
		}
	}
	for p, part := range parts {
		if len(part.Errors()) > 0 {
			t.Errorf("partition %d: %v", p, <-part.Errors())
		}
	}
	return got
}

// kafkaGoConsumeAll uses the connection that a kafka.Reader is built on. A Reader would hide an
// error by connecting again.
func kafkaGoConsumeAll(ctx context.Context, t *testing.T, addr, topic string) (got consumed) {
	for p := range got {
		for offset := int64(0); len(got[p]) < sample.Records/sample.Partitions; {
			var lines []string
			lines, offset = kafkaGoFetch(ctx, t, addr, topic, p, offset)
			got[p] = append(got[p], lines...)
		}
	}
	return got
}

// kafkaGoFetch fetches once, and returns the records and kafka-go's position after them. It makes a
// new connection, since kafka-go closes one at an empty response that comes before the fetch's wait
// is over. The proxy's do, unlike a broker's.
func kafkaGoFetch(ctx context.Context, t *testing.T, addr, topic string, partition int, offset int64) (lines []string, next int64) {
	conn, err := kafka.DialLeader(ctx, "tcp", addr, topic, partition)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err := conn.Seek(offset, kafka.SeekAbsolute); err != nil {
		t.Fatalf("partition %d, offset %d: %v", partition, offset, err)
	}
	batch := conn.ReadBatch(1, 1<<20)
	m, err := batch.ReadMessage()
	for ; err == nil; m, err = batch.ReadMessage() {
		lines = append(lines, sample.Line(m.Offset, m.Time, m.Key, m.Value, m.Headers[0].Key, m.Headers[0].Value))
	}
	repairing := len(lines) == 0 && batch.Throttle() > 0
	if closeErr := batch.Close(); !repairing && (closeErr != nil || !errors.Is(err, io.EOF)) {
		t.Fatalf("partition %d, after %d records from offset %d: %v, %v", partition, len(lines), offset, err, closeErr)
	}
	return lines, batch.Offset()
}
