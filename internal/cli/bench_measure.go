package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/schollz/progressbar/v3"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/loadtest"
	"ottla/internal/base/quote"
)

func (a *app) measure(ctx context.Context, client *kgo.Client, b *benchFlags) (*loadtest.Meter, error) {
	if b.kind == "produce" && b.transactionalID != "" {
		return a.measureTransactions(ctx, client, b)
	}
	switch b.kind {
	case "produce":
		return a.measureProduce(ctx, client, b)
	case "consume":
		return a.measureConsume(ctx, client, b)
	}
	return a.measureEndToEnd(ctx, client, b)
}

// progress draws a bar on a terminal until stop is called.
func (a *app) progress(m func() *loadtest.Meter, total int64) (stop func()) {
	if !a.Terminal || a.quiet {
		return func() {}
	}
	bar := progressbar.NewOptions64(total, progressbar.OptionSetWriter(a.err), progressbar.OptionClearOnFinish(),
		progressbar.OptionSetWidth(30), progressbar.OptionEnableColorCodes(false))
	quit, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(200 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-quit:
				_ = bar.Finish() // a picture on stderr
				return
			case <-tick.C:
				records, bytes, p99 := m().Now()
				elapsed := time.Since(m().Start).Seconds()
				bar.Describe(fmt.Sprintf("%s rec/s  %s/s  p99 %s ms", count(int64(float64(records)/elapsed)), size(float64(bytes)/elapsed), threeDigits(p99)))
				_ = bar.Set64(min(records, total))
			}
		}
	}()
	return func() { close(quit); <-done }
}

// measureProduce times each record from the moment it was due to its acknowledgement. So a broker
// that stalls is charged for the records that could not be sent meanwhile.
func (a *app) measureProduce(ctx context.Context, client *kgo.Client, b *benchFlags) (*loadtest.Meter, error) {
	run := loadtest.NewRun()
	defer a.progress(run.Meter, b.number)()
	producing, stop := b.delivery.watch(ctx, client)
	defer stop()
	b.load().Send(producing, run, func(value []byte, due time.Time, m *loadtest.Meter) { b.produce(producing, client, value, due, m) })
	return run.Meter(), client.Flush(ctx)
}

// produce sends a record, and notes in m when it was acknowledged or why it failed.
func (b *benchFlags) produce(ctx context.Context, client *kgo.Client, value []byte, due time.Time, m *loadtest.Meter) {
	client.Produce(ctx, &kgo.Record{Topic: b.topic, Value: value}, func(r *kgo.Record, err error) {
		if err = b.delivery.outcome(err); err != nil {
			m.Fail(err)
			return
		}
		m.Add(len(r.Value), due, time.Now())
	})
}

// transactionLength is that of kafka-producer-perf-test.
const transactionLength = 3 * time.Second

func (a *app) measureTransactions(ctx context.Context, client *kgo.Client, b *benchFlags) (*loadtest.Meter, error) {
	run := loadtest.NewRun()
	defer a.progress(run.Meter, b.number)()
	if err := client.BeginTransaction(); err != nil {
		return nil, admin.Failed("begin a transaction", err, "", "")
	}
	began := time.Now()
	var failure error
	end := func() error {
		return admin.Failed("commit a transaction", errors.Join(client.Flush(ctx), client.EndTransaction(ctx, kgo.TryCommit)), "", "")
	}
	b.load().Send(ctx, run, func(value []byte, due time.Time, m *loadtest.Meter) {
		if time.Since(began) > transactionLength && failure == nil {
			failure = errors.Join(end(), client.BeginTransaction())
			began = time.Now()
		}
		b.produce(ctx, client, value, due, m)
	})
	return run.Meter(), errors.Join(failure, end())
}

func (a *app) measureConsume(ctx context.Context, client *kgo.Client, b *benchFlags) (*loadtest.Meter, error) {
	number := b.number
	if number == 0 {
		adm := kadm.NewClient(client)
		starts, err1 := adm.ListStartOffsets(ctx, b.topic)
		ends, err2 := adm.ListEndOffsets(ctx, b.topic)
		if err := errors.Join(err1, err2, starts.Error(), ends.Error()); err != nil {
			return nil, admin.Failed("find offsets of "+b.topic, err, "", "")
		}
		ends.Each(func(o kadm.ListedOffset) { number += o.Offset })
		starts.Each(func(o kadm.ListedOffset) { number -= o.Offset })
		if number == 0 {
			return nil, admin.Failed("consume "+b.topic, errors.New("it is empty"), "", "ottla bench produce --topic "+quote.Words(b.topic)+" fills it")
		}
	}
	client.AddConsumeTopics(b.topic)
	m, got := loadtest.NewMeter(time.Now()), int64(0)
	defer a.progress(func() *loadtest.Meter { return m }, number)()
	for {
		poll, cancel := context.WithTimeout(ctx, a.timeout)
		fetches := client.PollFetches(poll)
		cancel()
		if err := ctx.Err(); err != nil {
			return m, err
		}
		if err := fetches.Err(); err != nil {
			if b.number == 0 && got > 0 && errors.Is(err, context.DeadlineExceeded) { // compaction has taken some out, or they are markers
				return m, nil
			}
			return m, admin.Failed(fmt.Sprintf("consume %s after %s", b.topic, plenty(got, "record")), err, "", "fewer records there than asked for? --records N")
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

func (a *app) measureEndToEnd(ctx context.Context, client *kgo.Client, b *benchFlags) (*loadtest.Meter, error) {
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, b.topic)
	if err != nil {
		return nil, admin.Failed("find offsets of "+b.topic, err, "", "")
	}
	assigned := map[int32]kgo.Offset{}
	ends.Each(func(o kadm.ListedOffset) { assigned[o.Partition] = kgo.NewOffset().At(o.Offset) })
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{b.topic: assigned})
	run := loadtest.NewRun()
	defer a.progress(run.Meter, b.number)()
	producing, stopWatch := b.delivery.watch(ctx, client)
	defer stopWatch()
	reading, stop := context.WithCancel(ctx)
	defer stop()
	received := make(chan error, 1)
	go func() { received <- receive(reading, client, run, b.number) }()
	b.load().Send(producing, run, func(value []byte, due time.Time, m *loadtest.Meter) {
		r := &kgo.Record{Topic: b.topic, Value: value, Headers: []kgo.RecordHeader{{Key: dueHeader, Value: strconv.AppendInt(nil, due.UnixNano(), 10)}}}
		client.Produce(producing, r, func(_ *kgo.Record, err error) {
			if err = b.delivery.outcome(err); err != nil {
				m.Fail(err)
			}
		})
	})
	if err := client.Flush(ctx); err != nil || run.Meter().Err() != nil {
		stop() // records that were not sent would be waited for
		return run.Meter(), errors.Join(err, <-received)
	}
	select {
	case err = <-received:
	case <-time.After(a.timeout):
		stop()
		err = errors.Join(admin.Failed("receive what was sent", context.DeadlineExceeded, "", ""), <-received)
	}
	return run.Meter(), err
}

// dueHeader carries the intended time of a record, in nanoseconds since 1970.
const dueHeader = "ottla-due"

// receive times the records that arrive, until it has seen number of those sent after the warm-up.
func receive(ctx context.Context, client *kgo.Client, run *loadtest.Run, number int64) error {
	for got := int64(0); got < number; {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil // the sender gave up, and reports why
		}
		if err := fetches.Err(); err != nil {
			return admin.Failed("receive what was sent", err, "", "")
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
