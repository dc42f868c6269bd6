//go:build slow

// Package acceptance tests what a client sees of a whole broker: its answers on the wire, its
// groups, its starts and stops, and how it takes bad input. It is made of tests only.
//
// Most tests speak over a bare TCP connection, a [wire], because client libraries refuse to send
// bad requests. Others use franz-go. The tests with other libraries are in test/e2e.
//
// The tests that call underTest can also run against Apache Kafka 4.4. That shows that the tests
// themselves are right. Start one fresh node that is broker and controller, with node.id 1,
// replication factors of 1 and these settings, then set OTTLA_TEST_AGAINST to its host:port:
//
//	log.segment.delete.delay.ms=1000
//	group.initial.rebalance.delay.ms=0
//
// Where ottla differs from Apache Kafka on purpose, the table row has an apache column.
package acceptance

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
	"ottla/test/testenv"
)

// againstVariable names a broker, as host:port, that is tested instead of one started here.
const againstVariable = "OTTLA_TEST_AGAINST"

// A target is the broker under test.
type target struct {
	addr   string
	apache bool
	broker *ottla.Broker // nil if it is Apache Kafka
}

// underTest returns the broker that OTTLA_TEST_AGAINST names, or starts one.
func underTest(t *testing.T, c ottla.Config) target {
	t.Helper()
	if addr := os.Getenv(againstVariable); addr != "" {
		return target{addr: addr, apache: true}
	}
	b := start(t, c)
	return target{addr: b.Addr(), broker: b}
}

// want returns the outcome that the target should show. An empty apache means the same as ottla.
func (g target) want(ottla, apache string) string {
	if g.apache && apache != "" {
		return apache
	}
	return ottla
}

// answerWithin is how long a test waits for an answer, or for the broker to close the connection.
const answerWithin = 30 * time.Second

// start starts a broker and closes it when the test ends.
func start(t *testing.T, c ottla.Config) *ottla.Broker {
	t.Helper()
	b, err := ottla.Start(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	return b
}

// clientOf returns a client that is closed when the test ends.
func clientOf(t *testing.T, address string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(address)}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

func createTopic(t *testing.T, b *ottla.Broker, topic string, partitions int32) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if r, err := kadm.NewClient(cl).CreateTopic(t.Context(), partitions, 1, nil, topic); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
}

// await calls ask until it returns want, and fails after answerWithin. Tests need it because a
// broker applies a change a moment after the controller has acknowledged it.
func await(t *testing.T, want string, ask func() string) {
	t.Helper()
	for deadline := time.Now().Add(answerWithin); ; {
		got := ask()
		if got == want {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}

func equal(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s:\n got %s\nwant %s", what, got, want)
	}
}

// words prints values, separated by spaces.
func words(values ...any) string { return strings.TrimSuffix(fmt.Sprintln(values...), "\n") }

// each runs the subtests in parallel. Every subtest gets a connection and a topic of its own.
func each(t *testing.T, g target, tests map[string]func(t *testing.T, w *wire, topic string)) {
	var topics []kmsg.CreateTopicsRequestTopic
	for range tests {
		topics = append(topics, newTopic(topicName(strings.ToLower(t.Name()), len(topics))))
	}
	dial(t, g.addr).createTopics(topics...)
	i := 0
	for name, test := range tests {
		topic := topics[i].Topic
		i++
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, dial(t, g.addr), topic)
		})
	}
}

// freePorts returns ports of the loopback address on which nothing listens.
func freePorts(t *testing.T, n int) []int {
	t.Helper()
	ports, err := testenv.FreePorts(n)
	if err != nil {
		t.Fatal(err)
	}
	return ports
}

func freeAddress(t *testing.T) string {
	t.Helper()
	return fmt.Sprint("127.0.0.1:", freePorts(t, 1)[0])
}

// metrics returns the text of the broker's /metrics page.
func metrics(t *testing.T, b *ottla.Broker) string {
	t.Helper()
	return page(t, b, "/metrics")
}

// page returns what the broker's console answers at a path.
func page(t *testing.T, b *ottla.Broker, path string) string {
	t.Helper()
	resp, err := http.Get(b.ConsoleURL() + path)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// assertServes checks that the broker still takes and returns records, and that topic held exactly
// stored records before.
func assertServes(t *testing.T, g target, topic string, stored int64) {
	t.Helper()
	w := dial(t, g.addr)
	good := newBatch("good").bytes()
	if offset := w.produce(topic, good); offset != stored {
		t.Errorf("a good record behind it has offset %d, want %d", offset, stored)
	}
	p := call[*kmsg.FetchResponse](w, fetchOf(topic, stored)).Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		t.Fatalf("Fetch of the good record: %s", errorName(p.ErrorCode))
	}
	if want := storedBatch(good, stored, 0); !bytes.Equal(p.RecordBatches, want) {
		t.Errorf("the good record was read as\n%x, want\n%x", p.RecordBatches, want)
	}
}
