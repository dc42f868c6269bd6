package clients

import (
	"context"
	"encoding/base64"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"ottla"
)

// shortTokens gives out unsigned tokens that last for two to three seconds. Like the cache of an
// OAuth library, it repeats a token until that has nearly expired.
type shortTokens struct {
	mu     sync.Mutex
	expiry time.Time
	issued int
}

// Token implements sarama.AccessTokenProvider.
func (s *shortTokens) Token() (*sarama.AccessToken, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Until(s.expiry) < 500*time.Millisecond {
		s.expiry = time.Now().Add(3 * time.Second).Truncate(time.Second)
		s.issued++
	}
	encode := base64.RawURLEncoding.EncodeToString
	return &sarama.AccessToken{Token: encode([]byte(`{"alg":"none"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":"app","exp":%d}`, s.expiry.Unix())) + "."}, nil
}

// outlasted reports whether three tokens have been used up.
func (s *shortTokens) outlasted() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.issued > 3
}

// An echo writes a record, and returns the value that it reads next.
type echo func(value string) (string, error)

// TestTokensExpireUnderClients: an application writes and reads across the expiry of its tokens,
// and sees no error.
func TestTokensExpireUnderClients(t *testing.T) {
	b, err := ottla.Start(t.Context(), ottla.Config{Properties: map[string]string{
		"listeners": "PLAINTEXT://127.0.0.1:0,APPS://127.0.0.1:0", "sasl.enabled.mechanisms": "OAUTHBEARER",
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,APPS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"ottla.security.accepted.risks":  "unsigned-tokens",
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	for name, connect := range map[string]func(*testing.T, string, string, *shortTokens) echo{"franz-go": franzEcho, "sarama": saramaEcho} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			createTopic(t, b.Addr(), name)
			tokens := new(shortTokens)
			roundTrip := connect(t, b.ListenerAddr("APPS"), name, tokens)
			pace := time.NewTicker(20 * time.Millisecond)
			defer pace.Stop()
			for i := 0; !tokens.outlasted(); i++ {
				if got, err := roundTrip(fmt.Sprint(i)); err != nil || got != fmt.Sprint(i) {
					t.Fatalf("record %d: read %q, %v", i, got, err)
				}
				<-pace.C
			}
		})
	}
}

func franzEcho(t *testing.T, addr, topic string, tokens *shortTokens) echo {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.SASL(oauth.Oauth(func(context.Context) (oauth.Auth, error) {
			token, err := tokens.Token()
			return oauth.Auth{Token: token.Token}, err
		})))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return func(value string) (string, error) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr(); err != nil {
			return "", err
		}
		for {
			fetches := cl.PollRecords(ctx, 1)
			if err := fetches.Err(); err != nil {
				return "", err
			}
			if records := fetches.Records(); len(records) > 0 {
				return string(records[0].Value), nil
			}
		}
	}
}

func saramaEcho(t *testing.T, addr, topic string, tokens *shortTokens) echo {
	config := sarama.NewConfig()
	config.Version = sarama.MaxVersion
	config.Producer.Return.Successes, config.Producer.Partitioner = true, sarama.NewManualPartitioner
	config.Consumer.Return.Errors = true
	config.Net.SASL.Enable, config.Net.SASL.Mechanism, config.Net.SASL.TokenProvider = true, sarama.SASLTypeOAuth, tokens
	producer, err := sarama.NewSyncProducer([]string{addr}, config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { producer.Close() })
	consumer, err := sarama.NewConsumer([]string{addr}, config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { consumer.Close() })
	partition, err := consumer.ConsumePartition(topic, 0, sarama.OffsetOldest)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { partition.Close() })
	return func(value string) (string, error) {
		if _, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(value)}); err != nil {
			return "", err
		}
		select {
		case m := <-partition.Messages():
			return string(m.Value), nil
		case err := <-partition.Errors():
			return "", err
		case <-time.After(time.Minute):
			return "", context.DeadlineExceeded
		}
	}
}
