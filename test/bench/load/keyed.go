//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/bench/clicks"
)

// keyed measures acks=all as an ordinary application sees it. Its producers are franz-go's, with
// the Java client's linger.ms. Each record goes to a random partition, as it does with a key. So a
// request has small batches for many partitions.
//
// A latency counts from when the record was due, and includes the linger. A broker that does not
// sustain the rate gets no latencies. mb_s is bytes of values.
func keyed(ctx context.Context, args []string, out io.Writer) error {
	f := newFlags("keyed", 100)
	producers := f.Int("conns", 2, "producers")
	rate := f.Int("rate", 5000, "records a second, of all producers together; 0: as many as go")
	size := f.Int("record-size", 1000, "bytes of a record's value")
	asJSON := f.Bool("json", false, "values are clicks in a shop, of about 500 bytes, and not random bytes")
	consume := f.Bool("consume", false, "also measure the time until a consumer in a group has the records")
	warm := f.Duration("warm", 2*time.Second, "time before the measurement")
	length := f.Duration("time", 15*time.Second, "time of the measurement")
	if err := f.parse(args); err != nil {
		return err
	}
	if *producers < 1 || *size < dueBytes || *rate < 0 {
		return errors.New("-conns must be above 0, -record-size at least 8, and -rate not below 0")
	}
	ctx, cancel := f.context(ctx)
	defer cancel()
	if err := ensureTopic(ctx, f); err != nil {
		return err
	}
	before, err := stored(ctx, f)
	if err != nil {
		return err
	}
	l := &keyedLoad{partitions: int32(f.partitions), values: newValues(*size, *asJSON), stamp: *consume}
	l.mu.latency = newHistogram()
	if *rate > 0 {
		l.interval = time.Duration(*producers) * time.Second / time.Duration(*rate)
	}
	clients := make([]*kgo.Client, *producers)
	for i := range clients {
		if clients[i], err = l.connect(ctx, f); err != nil {
			return err
		}
		defer clients[i].Close()
	}
	var arrivals *arrivals
	if *consume {
		if arrivals, err = joinGroup(ctx, f); err != nil {
			return err
		}
		defer arrivals.close()
	}
	r, err := l.measure(ctx, f, clients, *warm, *length)
	if err != nil {
		return err
	}
	const sustained = 0.97
	if float64(l.mu.measured) < sustained*float64(*rate)*length.Seconds() {
		r["saturated"] = 1
	} else if percentiles(r, "", l.mu.latency); *consume {
		if err := arrivals.await(ctx, l.mu.latency.TotalCount(), r); err != nil {
			return err
		}
	}
	want := before + int64(*producers*f.partitions) + l.mu.acknowledged
	if after, err := copied(ctx, f, want); err != nil || after != want {
		return errors.Join(fmt.Errorf("the partitions have %d records, not %d", after, want), err)
	}
	return r.print(out, f.labels, "")
}

// newValues returns so many different values that a broker rarely sees one twice within a MiB. Each
// begins with dueBytes of zeros.
func newValues(size int, asJSON bool) (values [][]byte) {
	random := rand.NewChaCha8([32]byte{})
	for n, bytes := int64(0), 0; bytes < 32<<20 && n < 1<<16; n++ {
		value := make([]byte, size)
		if asJSON {
			value = append(value[:dueBytes:dueBytes], clicks.JSON(n, len(clicks.TextFields))...)
		} else {
			_, _ = random.Read(value[dueBytes:]) // it does not fail
		}
		values, bytes = append(values, value), bytes+len(value)
	}
	return values
}

// A keyedLoad is what the producers of [keyed] share.
type keyedLoad struct {
	partitions int32
	values     [][]byte
	interval   time.Duration // between two records of a producer; 0: no pause
	stamp      bool          // measured records say when they were due, for a consumer
	from, to   time.Time     // of the measurement
	mu         struct {
		sync.Mutex
		latency      *hdrhistogram.Histogram // µs, of the records that were due during the measurement
		measured     int64                   // records that were acknowledged during it
		bytes        int64                   // of their values
		acknowledged int64                   // all, without those of connect
		err          error                   // the first
	}
}

// connect returns a producer that has written to each partition once.
func (l *keyedLoad) connect(ctx context.Context, f *flags) (*kgo.Client, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(f.brokers...), kgo.DefaultProduceTopic(f.topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(5*time.Millisecond),
		kgo.MaxBufferedRecords(16_000), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return nil, err
	}
	first := make([]*kgo.Record, l.partitions)
	for p := range first {
		first[p] = &kgo.Record{Partition: int32(p), Value: l.values[0]}
	}
	if err := client.ProduceSync(ctx, first...).FirstErr(); err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
}

// measure has all clients produce for warm and then for length, and returns the figures of the
// latter.
func (l *keyedLoad) measure(ctx context.Context, f *flags, clients []*kgo.Client, warm, length time.Duration) (result, error) {
	m, err := newMeter(f.pids)
	if err != nil {
		return nil, err
	}
	began, running := time.Now(), newRun(ctx)
	l.from, l.to = began.Add(warm), began.Add(warm+length)
	for _, client := range clients {
		running.start(func(ctx context.Context) error { return l.produce(ctx, client, began) })
	}
	if err = sleep(ctx, time.Until(l.from)); err == nil {
		err = m.during(func() error { return sleep(ctx, time.Until(l.to)) })
	}
	if err := errors.Join(err, running.wait()); err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	r, err := m.result(l.mu.bytes, l.mu.measured)
	if err := errors.Join(err, l.mu.err); err != nil {
		return nil, err
	}
	r["cmd"], r["partitions"] = "keyed", f.partitions
	return r, nil
}

// produce sends the records that are due from began on until the measurement ends, and waits for
// their responses.
func (l *keyedLoad) produce(ctx context.Context, client *kgo.Client, began time.Time) error {
	for n := 0; ctx.Err() == nil; n++ {
		due := time.Now()
		if l.interval > 0 {
			due = began.Add(time.Duration(n) * l.interval)
		}
		if !due.Before(l.to) {
			break
		}
		time.Sleep(time.Until(due))
		value := l.values[rand.N(len(l.values))]
		if l.stamp && !due.Before(l.from) {
			value = stampDue(value, due)
		}
		client.Produce(ctx, &kgo.Record{Partition: rand.N(l.partitions), Value: value}, func(r *kgo.Record, err error) { l.acknowledge(due, len(r.Value), err) })
	}
	return client.Flush(ctx)
}

func (l *keyedLoad) acknowledge(due time.Time, bytes int, err error) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		if l.mu.err == nil {
			l.mu.err = err
		}
		return
	}
	l.mu.acknowledged++
	if !due.Before(l.from) {
		observe(l.mu.latency, now.Sub(due))
	}
	if !now.Before(l.from) && now.Before(l.to) {
		l.mu.measured++
		l.mu.bytes += int64(bytes)
	}
}
