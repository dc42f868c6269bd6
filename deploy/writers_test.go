//go:build kubernetes

package deploy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/chaos/history"
	"ottla/test/testenv"
)

const (
	topic      = "orders"
	partitions = 12
	producers  = 4 // of franz-go
	bootstrap  = "ottla.default.svc:9092"
)

// writers produce to a topic. Their clients have the default settings, and so acks=all.
type writers struct {
	*cluster
	access  []kgo.Opt    // how franz-go connects and authenticates
	pace    atomic.Int64 // nanoseconds from one record of a franz-go producer to the next
	started int32        // how many producers have been started
	cancel  context.CancelFunc
	all     sync.WaitGroup

	mu         sync.Mutex
	partitions [partitions]history.Partition
	latest     map[int32]*[partitions]time.Time // by running producer: when it sent the last acknowledged records
	longest    map[string]time.Duration         // by kind of client: the longest wait of a write, since within began
}

func (c *cluster) createTopic() {
	c.t.Helper()
	c.ottla("topic", "create", topic, "-p", strconv.Itoa(partitions))
}

func newWriters(c *cluster) *writers {
	w := &writers{cluster: c, cancel: func() {}, longest: map[string]time.Duration{}}
	w.pace.Store(int64(40 * time.Millisecond))
	c.t.Cleanup(w.stop)
	return w
}

// startInside starts producers of franz-go and Java that connect as pods do.
func (w *writers) startInside() {
	w.t.Helper()
	w.start([]kgo.Opt{kgo.SeedBrokers(bootstrap)}, w.produceWithJava)
}

// start starts the producers of franz-go, and others. It returns when each has written.
func (w *writers) start(access []kgo.Opt, others ...func(context.Context, int32)) {
	w.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	w.access, w.cancel, w.latest = access, cancel, map[int32]*[partitions]time.Time{}
	for range producers {
		others = append(others, w.produce)
	}
	for _, produce := range others {
		id := w.started
		w.started++
		w.mu.Lock()
		w.latest[id] = new([partitions]time.Time)
		w.mu.Unlock()
		w.all.Go(func() { produce(ctx, id) })
	}
	w.awaitWrites()
}

// stop ends the producers, once they have all their responses.
func (w *writers) stop() {
	w.cancel()
	w.all.Wait()
	w.latest = nil
}

// awaitWrites waits until each producer has had all records acknowledged that it has sent so far.
func (w *writers) awaitWrites() {
	w.t.Helper()
	now := time.Now()
	await(w.t, "the writes are acknowledged", func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		for producer, sent := range w.latest {
			if oldest := slices.MinFunc(sent[:], time.Time.Compare); oldest.Before(now) {
				return fmt.Errorf("producer %d waits since %v", producer, oldest)
			}
		}
		return nil
	})
}

// within disrupts the cluster, and reports each kind of client that has waited limit for a write.
func (w *writers) within(limit time.Duration, what string, disrupt func()) {
	w.t.Helper()
	w.takeLongest()
	began := time.Now()
	disrupt()
	w.awaitWrites()
	longest := w.takeLongest()
	w.t.Logf("%s: took %v; the longest wait of a write: %v", what, time.Since(began).Round(time.Second), longest)
	for client, wait := range longest {
		if wait >= limit {
			w.t.Errorf("%s: a write of %s waited %v, want less than %v", what, client, wait, limit)
		}
	}
}

func (w *writers) takeLongest() map[string]time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	longest := w.longest
	w.longest = map[string]time.Duration{}
	return longest
}

func (w *writers) produce(ctx context.Context, producer int32) {
	log, err := os.Create(w.file(fmt.Sprintf("franz-go-%d.log", producer)))
	if err != nil {
		w.t.Error(err)
		return
	}
	defer log.Close()
	logger := kgo.BasicLogger(log, kgo.LogLevelInfo, func() string { return time.Now().Format("15:04:05.000 ") })
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.WithLogger(logger)}, w.access...)...)
	if err != nil {
		w.t.Error(err)
		return
	}
	defer cl.Close()
	for sent := int32(0); ctx.Err() == nil; sent++ {
		v, began := history.Value{Producer: producer, Number: sent / partitions}, time.Now()
		cl.Produce(context.Background(), &kgo.Record{Partition: sent % partitions, Value: []byte(v.String())}, func(r *kgo.Record, err error) {
			if err != nil {
				w.t.Errorf("record %v: %v", v, err)
				return
			}
			w.acknowledged("franz-go", r.Partition, history.Send{Value: v, Offset: r.Offset}, time.Since(began))
		})
		select {
		case <-time.After(time.Duration(w.pace.Load())):
		case <-ctx.Done():
		}
	}
	flushing, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := cl.Flush(flushing); err != nil {
		w.t.Errorf("producer %d waits for responses: %v", producer, err)
	}
}

// produceWithJava runs testdata/java/Writer.java.
func (w *writers) produceWithJava(ctx context.Context, producer int32) {
	java := testenv.Java(ctx, w.box.Shared["jars"], w.box.Shared["classes"], []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"},
		"Writer", bootstrap, topic, strconv.Itoa(partitions), fmt.Sprint(producer))
	warnings, logErr := os.Create(w.file(fmt.Sprintf("java-%d.log", producer)))
	input, inErr := java.StdinPipe()
	output, outErr := java.StdoutPipe()
	java.Stderr, java.WaitDelay = warnings, patience
	java.Cancel = func() error {
		_, err := fmt.Fprintln(input, "stop")
		return err
	}
	if err := errors.Join(logErr, inErr, outErr, java.Start()); err != nil {
		w.t.Error(err)
		return
	}
	defer warnings.Close()
	for lines := bufio.NewScanner(output); lines.Scan(); {
		var partition int32
		var wait time.Duration
		sent := history.Send{Value: history.Value{Producer: producer}}
		if _, err := fmt.Sscan(lines.Text(), &partition, &sent.Value.Number, &sent.Offset, &wait); err != nil {
			w.t.Errorf("Java: %s", lines.Text())
			continue
		}
		w.acknowledged("Java", partition, sent, wait)
	}
	if err := java.Wait(); !errors.Is(err, context.Canceled) {
		w.t.Errorf("Java has ended: %v", err)
	}
}

// acknowledged notes that a record was written, wait after it was handed to the client.
func (w *writers) acknowledged(client string, partition int32, sent history.Send, wait time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.partitions[partition].Sent = append(w.partitions[partition].Sent, sent)
	w.latest[sent.Value.Producer][partition] = time.Now().Add(-wait)
	w.longest[client] = max(w.longest[client], wait.Round(time.Millisecond))
}

// check ends the writing, reads everything, and reports each record that was acknowledged and is
// not there once, in order, where its offset says.
func (w *writers) check() {
	w.t.Helper()
	w.stop()
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	reader, err := kgo.NewClient(append([]kgo.Opt{kgo.ConsumeTopics(topic)}, w.access...)...)
	w.must(err)
	defer reader.Close()
	ends, err := kadm.NewClient(reader).ListEndOffsets(ctx, topic)
	w.must(errors.Join(err, ends.Error()))
	missing := int64(0)
	ends.Each(func(end kadm.ListedOffset) { missing += end.Offset })
	records := 0
	for missing > 0 && ctx.Err() == nil {
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			var v history.Value
			if _, err := fmt.Sscanf(string(r.Value), "%d-%d", &v.Producer, &v.Number); err != nil {
				w.t.Errorf("record %q: %v", r.Value, err)
			}
			w.partitions[r.Partition].Log = append(w.partitions[r.Partition].Log, v)
			records, missing = records+1, missing-1
		})
	}
	if missing > 0 {
		w.t.Errorf("a reader does not get the last %d records within %v", missing, patience)
	}
	for i := range w.partitions {
		for _, anomaly := range w.partitions[i].Check() {
			w.t.Errorf("partition %d: %s: %s", i, anomaly.Kind, anomaly.Text)
		}
	}
	w.t.Logf("%d records were written", records)
}
