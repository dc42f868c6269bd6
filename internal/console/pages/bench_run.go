package pages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/loadtest"
	"ottla/internal/auth"
	"ottla/internal/base/sleep"
	"ottla/internal/base/sysinfo"
	"ottla/internal/clientconfig"
)

// What a run that is begun from the page may cost at most.
const (
	maxBenchTime    = 2 * time.Minute // it then ends, and is saved with the records written so far
	maxBenchSize    = 100_000         // bytes of a record
	maxBenchBytes   = 4 << 30         // of all records
	benchBuffer     = 32 << 20        // bytes that wait to be sent
	benchPartitions = 6
	benchWarmup     = 2 * time.Second
	// busyFrom is the share of its cores from which on a broker is too busy for a run.
	busyFrom = 0.5
)

// A BenchOrder says which records to write.
type BenchOrder struct {
	Records     int64  `json:"records"`
	Size        int    `json:"size" doc:"bytes of a record's value"`
	Acks        string `json:"acks" doc:"all, 1 or 0"`
	Compression string `json:"compression" doc:"none, gzip, snappy, lz4 or zstd"`
}

// A BenchProgress is how far a run has come.
type BenchProgress struct {
	BenchOrder
	Written int64   `json:"written" doc:"records, without the warm-up"`
	P99     float64 `json:"p99_ms"`
}

// A RefusedError says why a run was not begun.
type RefusedError struct{ Reason string }

func (e *RefusedError) Error() string { return e.Reason }

// benches has the runs of the page. The zero value has none.
type benches struct {
	wait sync.WaitGroup // for the one that is running
	mu   struct {
		sync.Mutex
		saved   map[string]savedRun // by name, as they were last read
		running *benchRun           // nil if none is
		failed  string
		closed  bool
	}
}

// A benchRun is one that is running.
type benchRun struct {
	order BenchOrder
	run   *loadtest.Run
	stop  context.CancelFunc
}

func (b *benches) progress() (running *BenchProgress, failed string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.running == nil {
		return nil, b.mu.failed
	}
	p := &BenchProgress{BenchOrder: b.mu.running.order}
	if run := b.mu.running.run; run.Begun() {
		p.Written, _, p.P99 = run.Meter().Now()
	}
	return p, ""
}

var errUnderWay = &RefusedError{"a run is under way; wait for its end, or stop it"}

// BeginBench begins a run, and returns at once. The run writes to a topic of its own, which is
// deleted afterwards, and is saved in dir. The error is a [RefusedError] if the run is too large,
// another one is running, or this broker is busy.
func (p *Pages) BeginBench(ctx context.Context, dir string, order BenchOrder) error {
	if err := p.authorizeBench(); err != nil {
		return err
	}
	opts, err := order.options()
	if err != nil {
		return err
	}
	if running, _ := p.bench.progress(); running != nil { // else it would be the one that keeps the broker busy
		return errUnderWay
	}
	if err := busy(ctx); err != nil {
		return err
	}
	client, err := kgo.NewClient(slices.Concat(p.client.Opts(), opts)...)
	if err != nil {
		return fmt.Errorf("make a client: %w", err)
	}
	running, stop := context.WithCancel(context.Background())
	r := &benchRun{order, loadtest.NewRun(), stop}
	b := &p.bench
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.running != nil || b.mu.closed {
		stop()
		client.Close()
		return errUnderWay
	}
	b.mu.running, b.mu.failed = r, ""
	b.wait.Go(func() {
		defer client.Close()
		err := p.runBench(running, client, dir, r)
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.mu.running = nil; err != nil && running.Err() == nil {
			b.mu.failed = err.Error()
		}
		stop()
	})
	return nil
}

// EndBench stops the run that the page has begun, and reports whether there was one. It is not
// saved.
func (p *Pages) EndBench() (stopped bool, err error) {
	if err := p.authorizeCluster(auth.Alter); err != nil {
		return false, err
	}
	p.bench.mu.Lock()
	defer p.bench.mu.Unlock()
	if p.bench.mu.running != nil {
		p.bench.mu.running.stop()
	}
	return p.bench.mu.running != nil, nil
}

// benchTopic returns the name of the topic of this node's runs.
func (s *Source) benchTopic() string { return fmt.Sprint("ottla-bench-", s.served.NodeID) }

// authorizeBench checks that the visitor may load the cluster, and do what a run does to its topic.
func (p *Pages) authorizeBench() error {
	topic := p.benchTopic()
	return cmp.Or(p.authorizeCluster(auth.Alter), p.authorizeTopic(auth.Create, topic), p.authorize(auth.Write, auth.Topic, topic), p.authorizeTopic(auth.Delete, topic))
}

// close ends the run that is under way, and waits until its topic is deleted.
func (b *benches) close() {
	b.mu.Lock()
	b.mu.closed = true
	if b.mu.running != nil {
		b.mu.running.stop()
	}
	b.mu.Unlock()
	b.wait.Wait()
}

// options returns those of the client that writes the records.
func (o *BenchOrder) options() ([]kgo.Opt, error) {
	if o.Records < 1 || o.Size < 1 || o.Size > maxBenchSize || o.Records > maxBenchBytes/int64(o.Size) {
		return nil, &RefusedError{fmt.Sprintf("a run may write up to 4 GiB, in records of 1 to %d bytes; ottla bench has no such limit", maxBenchSize)}
	}
	opts, err := clientconfig.Acks(o.Acks)
	if err != nil {
		return nil, &RefusedError{"acks: " + err.Error()}
	}
	codec, err := clientconfig.Compression(o.Compression)
	if err != nil {
		return nil, &RefusedError{"compression: " + err.Error()}
	}
	return append(opts, codec, kgo.ClientID("ottla-bench"), kgo.ProducerLinger(5*time.Millisecond), kgo.MaxBufferedBytes(benchBuffer),
		kgo.RecordDeliveryTimeout(2*patience), kgo.AllowIdempotentProduceCancellation()), nil
}

// busy returns a [RefusedError] if this broker has too much to do for a run.
func busy(ctx context.Context) error {
	const look = 300 * time.Millisecond
	before, cores := sysinfo.CPU()
	if err := sleep.For(ctx, look); err != nil {
		return err
	}
	after, _ := sysinfo.CPU()
	if share := (after - before).Seconds() / look.Seconds() / cores; share > busyFrom {
		return &RefusedError{fmt.Sprintf("this broker is busy: it uses %.0f %% of its CPUs, and its clients would suffer", share*100)}
	}
	return nil
}

// runBench makes the topic, writes the records, deletes the topic, and saves the run.
func (p *Pages) runBench(ctx context.Context, client *kgo.Client, dir string, r *benchRun) (err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil { // before the run, which would be lost
		return fmt.Errorf("make the directory for the run: %w", err)
	}
	topic, adm := p.benchTopic(), kadm.NewClient(client)
	if err := deleteTopic(ctx, adm, topic); err != nil { // a broker that was killed has left it
		return err
	}
	// If this broker is killed, too, the records do not stay for long.
	retention := map[string]*string{"retention.ms": kadm.StringPtr("3600000")}
	// A stop must not interrupt the creation: the topic would come after all, and not be deleted.
	creating, created := context.WithTimeout(context.WithoutCancel(ctx), patience)
	defer created()
	if made, err := adm.CreateTopic(creating, benchPartitions, -1, retention, topic); err != nil {
		return admin.Failed("create topic "+topic, err, made.ErrMessage, "")
	}
	defer func() {
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
		defer cancel()
		err = errors.Join(err, deleteTopic(ending, adm, topic))
	}()
	load := loadtest.Load{Records: r.order.Records, Warmup: benchWarmup, Value: loadtest.Letters(r.order.Size, 0)}
	sending, cancel := context.WithTimeout(ctx, maxBenchTime)
	defer cancel()
	load.Send(sending, r.run, func(value []byte, due time.Time, m *loadtest.Meter) {
		client.Produce(ctx, &kgo.Record{Topic: topic, Value: value}, func(record *kgo.Record, err error) {
			if err != nil {
				m.Fail(err)
				return
			}
			m.Add(len(record.Value), due, time.Now())
		})
	})
	if err := client.Flush(ctx); err != nil {
		return err
	}
	m := r.run.Meter()
	result := m.Result()
	if result.Records == 0 {
		return fmt.Errorf("no record was written: %w", m.Err())
	}
	result.Kind, result.Topic, result.Partitions = "produce", topic, benchPartitions
	result.Settings = map[string]string{"records": strconv.FormatInt(r.order.Records, 10), "size": strconv.Itoa(r.order.Size), "throughput": "-1",
		"warmup": benchWarmup.String(), "acks": r.order.Acks, "compression.type": r.order.Compression}
	return loadtest.Save(dir, &result, m)
}

func deleteTopic(ctx context.Context, adm *kadm.Client, topic string) error {
	if _, err := adm.DeleteTopic(ctx, topic); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return admin.Failed("delete topic "+topic, err, "", "")
	}
	return nil
}
