// Package clients tests an embedded broker with the Go client libraries franz-go, sarama and
// kafka-go. It needs only Go, and `make test` runs it. The package is made of tests only.
package clients

import (
	"context"
	"testing"
	"time"

	"github.com/IBM/sarama"
	kafka "github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/compress"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/ottlatest"
	"ottla/test/sample"
)

// A client is a client library under test.
type client struct {
	name    string
	produce func(t *testing.T, addr, topic, codec string)
	consume func(t *testing.T, addr, topic string, partition int32) []string
}

var clients = []client{
	{"franz-go", sample.Produce, sample.Consume},
	{"sarama", saramaProduce, saramaConsume},
	{"kafka-go", kafkaGoProduce, kafkaGoConsume},
}

// TestClients writes the same records with each library and each codec. Each library then reads
// what the others wrote.
func TestClients(t *testing.T) {
	addr := ottlatest.New(t, ottlatest.Config{}).Addrs()[0]
	for _, writer := range clients {
		for _, codec := range sample.Codecs {
			t.Run(writer.name+"/"+codec, func(t *testing.T) {
				t.Parallel() // they mostly wait
				topic := writer.name + "-" + codec
				createTopic(t, addr, topic)
				writer.produce(t, addr, topic, codec)
				for _, reader := range clients {
					for p := range int32(sample.Partitions) {
						if diff := sample.Diff(p, reader.consume(t, addr, topic, p)); diff != "" {
							t.Errorf("%s, partition %d: %s", reader.name, p, diff)
						}
					}
				}
			})
		}
	}
}

func createTopic(t *testing.T, addr, topic string) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if r, err := kadm.NewClient(cl).CreateTopic(t.Context(), sample.Partitions, 1, nil, topic); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
}

func saramaProduce(t *testing.T, addr, topic, codec string) {
	codecs := map[string]sarama.CompressionCodec{"none": sarama.CompressionNone, "gzip": sarama.CompressionGZIP, "snappy": sarama.CompressionSnappy,
		"lz4": sarama.CompressionLZ4, "zstd": sarama.CompressionZSTD}
	config := sarama.NewConfig()
	config.Version = sarama.MaxVersion
	config.Producer.Compression = codecs[codec]
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Partitioner = sarama.NewManualPartitioner
	producer, err := sarama.NewSyncProducer([]string{addr}, config)
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	var messages []*sarama.ProducerMessage
	for i := range sample.Records {
		messages = append(messages, &sarama.ProducerMessage{Topic: topic, Partition: int32(i % sample.Partitions), Timestamp: sample.Time(i),
			Key: sarama.ByteEncoder(sample.Key(i)), Value: sarama.ByteEncoder(sample.Value(i)),
			Headers: []sarama.RecordHeader{{Key: []byte("h"), Value: sample.Key(i)}}})
	}
	if err := producer.SendMessages(messages); err != nil {
		t.Fatal(err)
	}
}

func saramaConsume(t *testing.T, addr, topic string, partition int32) []string {
	config := sarama.NewConfig()
	config.Version = sarama.MaxVersion
	config.Consumer.MaxWaitTime = 50 * time.Millisecond // Close waits for the current fetch
	consumer, err := sarama.NewConsumer([]string{addr}, config)
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	part, err := consumer.ConsumePartition(topic, partition, sarama.OffsetOldest)
	if err != nil {
		t.Fatal(err)
	}
	defer part.Close()
	var lines []string
	for len(lines) < sample.Records/sample.Partitions {
		select {
		case m := <-part.Messages():
			lines = append(lines, sample.Line(m.Offset, m.Timestamp, m.Key, m.Value, string(m.Headers[0].Key), m.Headers[0].Value))
		case <-time.After(20 * time.Second):
			t.Fatalf("waited 20 s after %d records", len(lines))
		}
	}
	return lines
}

func kafkaGoProduce(t *testing.T, addr, topic, codec string) {
	codecs := map[string]kafka.Compression{"none": compress.None, "gzip": kafka.Gzip, "snappy": kafka.Snappy, "lz4": kafka.Lz4, "zstd": kafka.Zstd}
	// The default transport remembers the list of topics for seconds.
	transport := &kafka.Transport{}
	defer transport.CloseIdleConnections()
	w := &kafka.Writer{Addr: kafka.TCP(addr), Transport: transport, Topic: topic, RequiredAcks: kafka.RequireAll, Compression: codecs[codec], BatchTimeout: time.Millisecond,
		Balancer: kafka.BalancerFunc(func(m kafka.Message, partitions ...int) int { return m.WriterData.(int) })}
	defer w.Close()
	var messages []kafka.Message
	for i := range sample.Records {
		messages = append(messages, kafka.Message{Time: sample.Time(i), Key: sample.Key(i), Value: sample.Value(i), WriterData: i % sample.Partitions,
			Headers: []kafka.Header{{Key: "h", Value: sample.Key(i)}}})
	}
	if err := w.WriteMessages(t.Context(), messages...); err != nil {
		t.Fatal(err)
	}
}

func kafkaGoConsume(t *testing.T, addr, topic string, partition int32) []string {
	r := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{addr}, Topic: topic, Partition: int(partition), MaxWait: 100 * time.Millisecond})
	defer r.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var lines []string
	for len(lines) < sample.Records/sample.Partitions {
		m, err := r.ReadMessage(ctx)
		if err != nil {
			t.Fatalf("after %d records: %v", len(lines), err)
		}
		lines = append(lines, sample.Line(m.Offset, m.Time, m.Key, m.Value, m.Headers[0].Key, m.Headers[0].Value))
	}
	return lines
}
