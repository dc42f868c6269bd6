//go:build interop

package interop

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestExchangeTransactions hands a directory from one broker to the other and back. Each has
// transactions that are committed, aborted and open. The open one goes on at the next broker, and
// ends there.
func TestExchangeTransactions(t *testing.T) {
	kinds := map[string]func(*testing.T, int, string, ...string) *broker{"ottla": startBrokerAt, "apache": startApacheProcess}
	for name, order := range map[string][]string{"ottla first": {"ottla", "apache", "ottla"}, "apache first": {"apache", "ottla", "apache"}} {
		t.Run(name, func(t *testing.T) {
			const topic = "in-transactions"
			dir, port := t.TempDir(), freePort(t)
			w := &txnWriter{t: t, topic: topic}
			for round, kind := range order {
				b := kinds[kind](t, port, dir, "transaction.state.log.num.partitions=2")
				if round == 0 {
					b.create(t, topic, 2)
					w.open = w.begin(b, "open")
				}
				b.lead(t, topic, 2)
				w.write(w.open, kind+" goes on")
				w.end(w.open, round > 0)
				for _, id := range []string{"committed", "aborted"} {
					cl := w.begin(b, id)
					w.write(cl, kind+" "+id)
					w.end(cl, id == "committed")
				}
				eventually(t, "what was committed can be read", func() bool { return slices.Equal(values(b.read(t, topic)), slices.Sorted(slices.Values(w.want))) })
				if err := w.open.BeginTransaction(); err != nil {
					t.Fatal(err)
				}
				w.write(w.open, kind+" leaves it open")
				b.stop(t)
			}
		})
	}
}

// values returns the values of records that [broker.read] returned, sorted.
func values(records string) (out []string) {
	for line := range strings.Lines(records) {
		if f := strings.SplitN(strings.TrimSpace(line), " ", 5); len(f) == 5 { // partition, offset, timestamp, no key, value
			out = append(out, strings.TrimSpace(f[4]))
		}
	}
	slices.Sort(out)
	return out
}

// A txnWriter writes in transactions, and knows what was committed.
type txnWriter struct {
	t       *testing.T
	topic   string
	open    *kgo.Client // its transaction outlives the brokers
	written map[*kgo.Client][]string
	want    []string
}

func (w *txnWriter) begin(b *broker, id string) *kgo.Client {
	w.t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.TransactionalID(id), kgo.DefaultProduceTopic(w.topic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.AlwaysRetryEOF())
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(cl.Close)
	if err := cl.BeginTransaction(); err != nil {
		w.t.Fatal(err)
	}
	return cl
}

func (w *txnWriter) write(cl *kgo.Client, value string) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	for range 4 {
		if err := cl.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr(); err != nil {
			w.t.Fatalf("%s: %v", value, err)
		}
		if w.written == nil {
			w.written = map[*kgo.Client][]string{}
		}
		w.written[cl] = append(w.written[cl], value)
	}
}

func (w *txnWriter) end(cl *kgo.Client, commit bool) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	if err := cl.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil {
		w.t.Fatal(err)
	}
	if commit {
		w.want = append(w.want, w.written[cl]...)
	}
	delete(w.written, cl)
}
