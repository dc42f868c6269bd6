// Command clients uses old releases of sarama and kafka-go. Its arguments are a task, a broker's
// address and a topic. See ../../clients_test.go.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/Shopify/sarama"
	"github.com/segmentio/kafka-go"
)

const count = 100

func main() {
	brokers, topic := os.Args[2:3], os.Args[3]
	switch os.Args[1] {
	case "sarama-produce":
		produce(brokers, topic, os.Args[4], os.Args[5])
	case "sarama-consume":
		consume(brokers, topic)
	case "kafka-go":
		roundTrip(brokers[0], topic)
	}
}

func produce(brokers []string, topic, release, codec string) {
	c := sarama.NewConfig()
	c.Version, c.Producer.Return.Successes = must(sarama.ParseKafkaVersion(release)), true
	c.Producer.Flush.Messages, c.Producer.Flush.Frequency, c.Net.MaxOpenRequests = count, time.Second, 1
	check(c.Producer.Compression.UnmarshalText([]byte(codec)))
	var messages []*sarama.ProducerMessage
	for i := range count {
		messages = append(messages, &sarama.ProducerMessage{Topic: topic, Key: sarama.StringEncoder(fmt.Sprint("k", i)), Value: sarama.StringEncoder(fmt.Sprint("v", i))})
	}
	producer := must(sarama.NewSyncProducer(brokers, c))
	check(producer.SendMessages(messages))
	check(producer.Close())
}

// consume prints the records as a member of the group that is named after the topic, and commits.
func consume(brokers []string, topic string) {
	c := sarama.NewConfig()
	c.Version, c.Consumer.Offsets.Initial = sarama.V2_8_0_0, sarama.OffsetOldest
	group := must(sarama.NewConsumerGroup(brokers, topic, c))
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	check(group.Consume(ctx, []string{topic}, printer{stop}))
	check(group.Close())
}

type printer struct{ stop func() }

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (p printer) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		fmt.Printf("%s %s\n", m.Key, m.Value)
		if s.MarkMessage(m, ""); m.Offset == count-1 {
			p.stop()
		}
	}
	return nil
}

// roundTrip creates a topic, writes records, prints them as it reads them, and deletes the topic.
func roundTrip(address, topic string) {
	admin := must(kafka.Dial("tcp", address))
	check(admin.CreateTopics(kafka.TopicConfig{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}))
	var messages []kafka.Message
	for i := range count {
		messages = append(messages, kafka.Message{Key: fmt.Append(nil, "k", i), Value: fmt.Append(nil, "v", i)})
	}
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	defer stop()
	conn := must(kafka.DialLeader(ctx, "tcp", address, topic, 0))
	for _, err := conn.ReadLastOffset(); err != nil; _, err = conn.ReadLastOffset() { // until it leads
		check(ctx.Err())
	}
	must(conn.WriteMessages(messages...))
	for range count {
		m := must(conn.ReadMessage(1 << 20))
		fmt.Printf("%s %s\n", m.Key, m.Value)
	}
	check(admin.DeleteTopics(topic))
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
