package broker_test

import (
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/node"
	"ottla/internal/record"
	"ottla/internal/transport"
	"ottla/internal/transport/memnet"
	"ottla/test/testnode"
)

// A nodeLog has the lines that a node has logged.
type nodeLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *nodeLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// has reports whether a notice was logged with the client and a remedy.
func (l *nodeLog) has(n transport.Notice) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return regexp.MustCompile(string(n) + `.* host=client clientId=.* remedy="\w`).MatchString(l.text.String())
}

// startLogged is testnode.StartInBubble for a node whose log is kept.
func startLogged(t *testing.T, maxProducers string) (*node.Node, func() *testnode.Client, *nodeLog) {
	log := new(nodeLog)
	o := testnode.Options(t, testnode.NewDisk(t), map[string]string{
		"listeners": "PLAINTEXT://node:9092,CONTROLLER://node:9093", "ottla.max.producer.ids": maxProducers,
	})
	o.Logger = slog.New(slog.NewTextHandler(log, nil))
	b, connect, err := testnode.StartIn(t, memnet.New(), o)
	if err != nil {
		t.Fatal(err)
	}
	return b, connect, log
}

func TestShortenedFetchIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect, log := startLogged(t, "0")
		defer b.Close()
		b.Broker().SetMaxRanges(2)
		c := connect()
		topic := c.CreateTopic("t", 2)
		c.Produce(topic, 0, testnode.Batch(100_000))
		c.Produce(topic, 1, testnode.Batch(100_000))
		req := testnode.FetchRequest(0, testnode.FinalEpoch, testnode.From(topic, 0, 0), testnode.From(topic, 1, 0))
		if testnode.Ask[*kmsg.FetchResponse](c, req); log.has(transport.ShortenedFetch) {
			t.Error("a whole response is logged")
		}
		for range 10 {
			connect().Send(req)
		}
		if synctest.Wait(); !log.has(transport.ShortenedFetch) {
			t.Error("no shortened response is logged")
		}
	})
}

// TestTooManyProducersAreLogged: the line names a client that adds producers, not one that only
// begins a new epoch.
func TestTooManyProducersAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect, log := startLogged(t, "10")
		defer b.Close()
		c := connect()
		topic := c.CreateTopic("t", 1)
		begin := func(id int64, epoch int16) {
			batch := record.NewBuilder(nil, record.BatchOptions{Producer: &record.ProducerState{ID: id, Epoch: epoch}})
			batch.Append(record.Record{Timestamp: time.Now().UnixMilli()})
			c.Produce(topic, 0, batch.Bytes())
		}
		for id := range int64(9) {
			begin(id, 0)
		}
		if begin(0, 1); log.has(transport.TooManyProducers) {
			t.Error("a producer is logged that makes no other expire")
		}
		if begin(9, 0); !log.has(transport.TooManyProducers) {
			t.Error("the tenth producer is not logged")
		}
	})
}
