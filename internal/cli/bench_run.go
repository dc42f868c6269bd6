package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/schollz/progressbar/v3"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin/loadtest"
	"ottla/internal/base/humanize"
)

// measure runs the kind of bench that the flags select.
func (a *app) measure(ctx context.Context, client *kgo.Client, b *benchFlags) (*loadtest.Meter, error) {
	bench := loadtest.Bench{
		Client: client, Topic: b.topic, Load: b.load(), Timeout: a.timeout,
		Watch:   func(ctx context.Context) (context.Context, func()) { return b.delivery.watch(ctx, client) },
		Outcome: b.delivery.outcome, Progress: a.progress,
	}
	switch {
	case b.kind == "produce" && b.transactionalID != "":
		return bench.ProduceInTransactions(ctx)
	case b.kind == "produce":
		return bench.Produce(ctx)
	case b.kind == "consume":
		return bench.Consume(ctx)
	}
	return bench.EndToEnd(ctx)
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
				bar.Describe(fmt.Sprintf("%s rec/s  %s/s  p99 %s ms", humanize.Count(int64(float64(records)/elapsed)), humanize.Bytes(float64(bytes)/elapsed), humanize.Decimal(p99)))
				_ = bar.Set64(min(records, total))
			}
		}
	}()
	return func() { close(quit); <-done }
}
