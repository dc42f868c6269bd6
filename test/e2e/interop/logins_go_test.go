//go:build interop

package interop

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	kafkago "github.com/segmentio/kafka-go"
	kafkasasl "github.com/segmentio/kafka-go/sasl"
	kafkaplain "github.com/segmentio/kafka-go/sasl/plain"
	kafkascram "github.com/segmentio/kafka-go/sasl/scram"
	"github.com/twmb/franz-go/pkg/kgo"
	franzsasl "github.com/twmb/franz-go/pkg/sasl"
	franzoauth "github.com/twmb/franz-go/pkg/sasl/oauth"
	franzplain "github.com/twmb/franz-go/pkg/sasl/plain"
	franzscram "github.com/twmb/franz-go/pkg/sasl/scram"
	"github.com/xdg-go/scram"
	"golang.org/x/oauth2/clientcredentials"
)

// A goLogin is what a client in Go needs to log in over TLS.
type goLogin struct {
	address, mechanism string
	token              string // for OAUTHBEARER
	tls                *tls.Config
}

// newGoLogin gets a token from the issuer at tokens. authority is the certificate to trust, as PEM.
func newGoLogin(t *testing.T, address, mechanism, authority, tokens string) goLogin {
	t.Helper()
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM([]byte(authority))
	token, err := (&clientcredentials.Config{ClientID: user, ClientSecret: password, TokenURL: tokens}).Token(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return goLogin{address, mechanism, token.AccessToken, &tls.Config{RootCAs: trusted}}
}

// goClients log in, write records to a topic, and return as many as they have read back.
var goClients = map[string]func(ctx context.Context, l goLogin, topic string, records []*kgo.Record) ([]*kgo.Record, error){
	"franz": franzLogsIn, "sarama": saramaLogsIn, "kafka-go": kafkaGoLogsIn,
}

// roundTrip has one of goClients write the records that all producers write. It returns the lines
// of those that the client reads.
func (l goLogin) roundTrip(t *testing.T, client, topic string) string {
	t.Helper()
	var records []*kgo.Record
	for i := range count {
		records = append(records, &kgo.Record{
			Topic: topic, Partition: int32(i % partitions), Timestamp: time.UnixMilli(1700000000000 + int64(i)),
			Key: fmt.Append(nil, "k", i), Value: fmt.Append(nil, client, "-", i), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte(client)}},
		})
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	read, err := goClients[client](ctx, l, topic, records)
	if err != nil {
		t.Fatal(err)
	}
	var lines strings.Builder
	for _, r := range read {
		lines.WriteString(line(r) + "\n")
	}
	return sortedLines(lines.String())
}

func franzLogsIn(ctx context.Context, l goLogin, topic string, records []*kgo.Record) (read []*kgo.Record, err error) {
	mechanism := map[string]franzsasl.Mechanism{
		"PLAIN":         franzplain.Auth{User: user, Pass: password}.AsMechanism(),
		"SCRAM-SHA-256": franzscram.Auth{User: user, Pass: password}.AsSha256Mechanism(),
		"SCRAM-SHA-512": franzscram.Auth{User: user, Pass: password}.AsSha512Mechanism(),
		"OAUTHBEARER":   franzoauth.Auth{Token: l.token}.AsMechanism(),
	}[l.mechanism]
	cl, err := kgo.NewClient(kgo.SeedBrokers(l.address), kgo.DialTLSConfig(l.tls), kgo.SASL(mechanism),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ConsumeTopics(topic))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	err = cl.ProduceSync(ctx, records...).FirstErr()
	for err == nil && len(read) < len(records) {
		fetches := cl.PollFetches(ctx)
		read, err = append(read, fetches.Records()...), fetches.Err()
	}
	return read, err
}

func saramaLogsIn(ctx context.Context, l goLogin, topic string, records []*kgo.Record) (read []*kgo.Record, err error) {
	c := sarama.NewConfig()
	c.Producer.Return.Successes, c.Producer.Partitioner = true, sarama.NewManualPartitioner
	c.Producer.RequiredAcks, c.Consumer.MaxWaitTime = sarama.WaitForAll, 100*time.Millisecond
	c.Net.TLS.Enable, c.Net.TLS.Config = true, l.tls
	login := &c.Net.SASL
	login.Enable, login.Mechanism, login.User, login.Password = true, sarama.SASLMechanism(l.mechanism), user, password
	login.TokenProvider = saramaToken(l.token)
	login.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
		return &saramaScram{hash: map[string]scram.HashGeneratorFcn{"SCRAM-SHA-256": scram.SHA256, "SCRAM-SHA-512": scram.SHA512}[l.mechanism]}
	}
	producer, err := sarama.NewSyncProducer([]string{l.address}, c)
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	var messages []*sarama.ProducerMessage
	for _, r := range records {
		messages = append(messages, &sarama.ProducerMessage{
			Topic: topic, Partition: r.Partition, Timestamp: r.Timestamp, Key: sarama.ByteEncoder(r.Key), Value: sarama.ByteEncoder(r.Value),
			Headers: []sarama.RecordHeader{{Key: []byte(r.Headers[0].Key), Value: r.Headers[0].Value}},
		})
	}
	if err := producer.SendMessages(messages); err != nil {
		return nil, err
	}
	consumer, err := sarama.NewConsumer([]string{l.address}, c)
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	for p := range int32(partitions) {
		partition, err := consumer.ConsumePartition(topic, p, sarama.OffsetOldest)
		if err != nil {
			return nil, err
		}
		defer partition.Close()
		for range len(records) / partitions {
			select {
			case m := <-partition.Messages():
				r := &kgo.Record{Partition: m.Partition, Offset: m.Offset, Timestamp: m.Timestamp, Key: m.Key, Value: m.Value}
				for _, h := range m.Headers {
					r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
				}
				read = append(read, r)
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
	}
	return read, nil
}

type saramaToken string

func (t saramaToken) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(t)}, nil
}

// A saramaScram is the part of SCRAM that sarama leaves to its users.
type saramaScram struct {
	*scram.ClientConversation
	hash scram.HashGeneratorFcn
}

func (s *saramaScram) Begin(user, password, actAs string) error {
	client, err := s.hash.NewClient(user, password, actAs)
	if err == nil {
		s.ClientConversation = client.NewConversation()
	}
	return err
}

func kafkaGoLogsIn(ctx context.Context, l goLogin, topic string, records []*kgo.Record) (read []*kgo.Record, err error) {
	var mechanism kafkasasl.Mechanism = kafkaplain.Mechanism{Username: user, Password: password}
	if hash, ok := map[string]kafkascram.Algorithm{"SCRAM-SHA-256": kafkascram.SHA256, "SCRAM-SHA-512": kafkascram.SHA512}[l.mechanism]; ok {
		if mechanism, err = kafkascram.Mechanism(hash, user, password); err != nil {
			return nil, err
		}
	}
	// A Writer and a Reader log in by different code.
	transport := &kafkago.Transport{TLS: l.tls, SASL: mechanism}
	defer transport.CloseIdleConnections()
	w := &kafkago.Writer{
		Addr: kafkago.TCP(l.address), Topic: topic, Transport: transport, RequiredAcks: kafkago.RequireAll,
		Balancer: kafkago.BalancerFunc(func(m kafkago.Message, _ ...int) int { return m.Partition }),
	}
	defer w.Close()
	var messages []kafkago.Message
	for _, r := range records {
		messages = append(messages, kafkago.Message{
			Partition: int(r.Partition), Time: r.Timestamp, Key: r.Key, Value: r.Value, Headers: []kafkago.Header{kafkago.Header(r.Headers[0])},
		})
	}
	if err := w.WriteMessages(ctx, messages...); err != nil {
		return nil, err
	}
	for p := range partitions {
		reader := kafkago.NewReader(kafkago.ReaderConfig{
			Brokers: []string{l.address}, Topic: topic, Partition: p, MaxWait: 100 * time.Millisecond,
			Dialer: &kafkago.Dialer{TLS: l.tls, SASLMechanism: mechanism},
		})
		defer reader.Close()
		for range len(records) / partitions {
			m, err := reader.ReadMessage(ctx)
			if err != nil {
				return nil, err
			}
			r := &kgo.Record{Partition: int32(m.Partition), Offset: m.Offset, Timestamp: m.Time, Key: m.Key, Value: m.Value}
			for _, h := range m.Headers {
				r.Headers = append(r.Headers, kgo.RecordHeader(h))
			}
			read = append(read, r)
		}
	}
	return read, nil
}
