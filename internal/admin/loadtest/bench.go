package loadtest

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
)

// A Bench measures one topic. Call one of its methods, once. Each returns the meter of the run,
// beside an error if the run ended early. The meter is nil if the run did not start. Records that
// failed are counted in the meter, and are not an error of the method.
type Bench struct {
	Client  *kgo.Client // the caller's; reading adds the topic to those that it consumes
	Topic   string      // must exist
	Load    *Load
	Timeout time.Duration // longest wait for records to arrive

	// Watch returns the context in which records are produced. It should end when delivery has
	// stalled for too long, because kgo retries indefinitely. The bench calls stop.
	Watch func(context.Context) (producing context.Context, stop func())

	// Outcome is called with the result of each produced record, on the client's goroutines. It
	// returns the error to count, or nil.
	Outcome func(error) error

	// Progress is called when the run starts. Any goroutine may call meter for the current meter,
	// until the bench calls stop. total is the number of records to measure.
	Progress func(meter func() *Meter, total int64) (stop func())
}

// Produce times each record from its intended send to its acknowledgement. So a broker that stalls
// is charged for the records that could not be sent meanwhile.
func (b *Bench) Produce(ctx context.Context) (*Meter, error) {
	run := NewRun()
	defer b.Progress(run.Meter, b.Load.Records)()
	producing, stop := b.Watch(ctx)
	defer stop()
	b.Load.Send(producing, run, func(value []byte, due time.Time, m *Meter) { b.send(producing, value, due, m) })
	return run.Meter(), b.Client.Flush(ctx)
}

// send sends a record, and notes in m when it was acknowledged or why it failed.
func (b *Bench) send(ctx context.Context, value []byte, due time.Time, m *Meter) {
	b.Client.Produce(ctx, &kgo.Record{Topic: b.Topic, Value: value}, func(r *kgo.Record, err error) {
		if err = b.Outcome(err); err != nil {
			m.Fail(err)
			return
		}
		m.Add(len(r.Value), due, time.Now())
	})
}

// transactionLength is that of kafka-producer-perf-test.
const transactionLength = 3 * time.Second

// ProduceInTransactions is [Bench.Produce] in transactions of three seconds. The client must have a
// transactional id.
func (b *Bench) ProduceInTransactions(ctx context.Context) (*Meter, error) {
	run := NewRun()
	defer b.Progress(run.Meter, b.Load.Records)()
	if err := b.Client.BeginTransaction(); err != nil {
		return nil, admin.Failed("begin a transaction", err, "", "")
	}
	began := time.Now()
	var failure error
	end := func() error {
		return admin.Failed("commit a transaction", errors.Join(b.Client.Flush(ctx), b.Client.EndTransaction(ctx, kgo.TryCommit)), "", "")
	}
	b.Load.Send(ctx, run, func(value []byte, due time.Time, m *Meter) {
		if time.Since(began) > transactionLength && failure == nil {
			failure = errors.Join(end(), b.Client.BeginTransaction())
			began = time.Now()
		}
		b.send(ctx, value, due, m)
	})
	return run.Meter(), errors.Join(failure, end())
}

// Consume reads Load.Records records as fast as they arrive; if that is 0, all that the topic has.
// It measures no latency. An empty topic is an error.
func (b *Bench) Consume(ctx context.Context) (*Meter, error) {
	number := b.Load.Records
	if number == 0 {
		adm := kadm.NewClient(b.Client)
		starts, err1 := adm.ListStartOffsets(ctx, b.Topic)
		ends, err2 := adm.ListEndOffsets(ctx, b.Topic)
		if err := errors.Join(err1, err2, starts.Error(), ends.Error()); err != nil {
			return nil, admin.Failed("find offsets of "+b.Topic, err, "", "")
		}
		ends.Each(func(o kadm.ListedOffset) { number += o.Offset })
		starts.Each(func(o kadm.ListedOffset) { number -= o.Offset })
		if number == 0 {
			return nil, admin.Failed("consume "+b.Topic, errors.New("it is empty"), "", "ottla bench produce --topic "+quote.Words(b.Topic)+" fills it")
		}
	}
	b.Client.AddConsumeTopics(b.Topic)
	m, got := NewMeter(time.Now()), int64(0)
	defer b.Progress(func() *Meter { return m }, number)()
	for {
		poll, cancel := context.WithTimeout(ctx, b.Timeout)
		fetches := b.Client.PollFetches(poll)
		cancel()
		if err := ctx.Err(); err != nil {
			return m, err
		}
		if err := fetches.Err(); err != nil {
			if b.Load.Records == 0 && got > 0 && errors.Is(err, context.DeadlineExceeded) { // compaction has taken some out, or they are markers
				return m, nil
			}
			return m, admin.Failed(fmt.Sprintf("consume %s after %s", b.Topic, humanize.Plural(got, "record")), err, "", "the topic may have fewer records than requested")
		}
		now := time.Now()
		bytes := 0
		fetches.EachRecord(func(r *kgo.Record) { bytes += len(r.Value) })
		m.AddBytes(fetches.NumRecords(), bytes, now)
		if got += int64(fetches.NumRecords()); got >= number {
			return m, nil
		}
	}
}

// EndToEnd writes records and reads them back, and times each from its intended send to its
// receipt.
func (b *Bench) EndToEnd(ctx context.Context) (*Meter, error) {
	ends, err := kadm.NewClient(b.Client).ListEndOffsets(ctx, b.Topic)
	if err != nil {
		return nil, admin.Failed("find offsets of "+b.Topic, err, "", "")
	}
	assigned := map[int32]kgo.Offset{}
	ends.Each(func(o kadm.ListedOffset) { assigned[o.Partition] = kgo.NewOffset().At(o.Offset) })
	b.Client.AddConsumePartitions(map[string]map[int32]kgo.Offset{b.Topic: assigned})
	run := NewRun()
	defer b.Progress(run.Meter, b.Load.Records)()
	producing, stopWatch := b.Watch(ctx)
	defer stopWatch()
	reading, stop := context.WithCancel(ctx)
	defer stop()
	received := make(chan error, 1)
	go func() { received <- receive(reading, b.Client, run, b.Load.Records) }()
	b.Load.Send(producing, run, func(value []byte, due time.Time, m *Meter) {
		r := &kgo.Record{Topic: b.Topic, Value: value, Headers: []kgo.RecordHeader{{Key: dueHeader, Value: strconv.AppendInt(nil, due.UnixNano(), 10)}}}
		b.Client.Produce(producing, r, func(_ *kgo.Record, err error) {
			if err = b.Outcome(err); err != nil {
				m.Fail(err)
			}
		})
	})
	if err := b.Client.Flush(ctx); err != nil || run.Meter().Err() != nil {
		stop() // records that were not sent would be waited for
		return run.Meter(), errors.Join(err, <-received)
	}
	select {
	case err = <-received:
	case <-time.After(b.Timeout):
		stop()
		err = errors.Join(admin.Failed("consume the produced records", context.DeadlineExceeded, "", ""), <-received)
	}
	return run.Meter(), err
}

// dueHeader carries the intended time of a record, in nanoseconds since 1970.
const dueHeader = "ottla-due"

// receive times the records that arrive, until it has seen number of those sent after the warm-up.
func receive(ctx context.Context, client *kgo.Client, run *Run, number int64) error {
	for got := int64(0); got < number; {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil // the sender gave up, and reports why
		}
		if err := fetches.Err(); err != nil {
			return admin.Failed("consume the produced records", err, "", "")
		}
		now := time.Now()
		begun := run.Begun()
		m := run.Meter()
		fetches.EachRecord(func(r *kgo.Record) {
			if due, ok := dueOf(r); ok && begun && !due.Before(m.Start) {
				m.Add(len(r.Value), due, now)
				got++
			}
		})
	}
	return nil
}

func dueOf(r *kgo.Record) (time.Time, bool) {
	for _, h := range r.Headers {
		if h.Key == dueHeader {
			n, err := strconv.ParseInt(string(h.Value), 10, 64)
			return time.Unix(0, n), err == nil
		}
	}
	return time.Time{}, false
}
