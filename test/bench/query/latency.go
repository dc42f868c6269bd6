//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/sleep"
	"ottla/test/bench/rig"
)

// produceEvery is the time between the records whose latency is measured.
const produceEvery = 2 * time.Millisecond

// latency measures a producer's p99, in turns alone and beside searches in the console.
func (b *bench) latency(ctx context.Context) error {
	if err := b.broker.Create(ctx, 1, "live"); err != nil {
		return err
	}
	producer, err := rig.NewProducer(b.broker, kgo.ProducerLinger(0), kgo.DefaultProduceTopic("live"))
	if err != nil {
		return err
	}
	defer producer.Close()
	if err := producer.ProduceSync(ctx, kgo.StringRecord("connects")).FirstErr(); err != nil {
		return err
	}
	var alone, beside []float64
	for range b.rounds {
		p99, err := b.produceP99(ctx, producer)
		if alone = append(alone, p99); err != nil {
			return err
		}
		searching, stop := context.WithCancel(ctx)
		searched := make(chan error, 1)
		go func() { searched <- b.keepSearching(searching) }()
		p99, err = b.produceP99(ctx, producer)
		stop()
		if beside, err = append(beside, p99), errors.Join(err, <-searched); err != nil {
			return err
		}
	}
	const row = "a producer's p99 beside searches in the console, against alone, ms"
	b.results.AddBaseline(row, median(alone))
	b.results.Add(row, median(beside))
	return nil
}

// produceP99 writes records for a phase, and returns the p99 of their latency in ms.
func (b *bench) produceP99(ctx context.Context, producer *kgo.Client) (float64, error) {
	latencies := make([]time.Duration, b.phase/produceEvery)
	errs, value, began := make([]error, len(latencies)), make([]byte, recordBytes), time.Now()
	var pending sync.WaitGroup
	for i := range latencies {
		due := began.Add(time.Duration(i) * produceEvery)
		if errs[i] = sleep.For(ctx, time.Until(due)); errs[i] != nil {
			break
		}
		pending.Add(1)
		producer.Produce(ctx, kgo.SliceRecord(value), func(_ *kgo.Record, err error) {
			latencies[i], errs[i] = time.Since(due), err
			pending.Done()
		})
	}
	pending.Wait()
	slices.Sort(latencies)
	return latencies[len(latencies)*99/100].Seconds() * 1000, errors.Join(errs...)
}

// keepSearching downloads the matches of a field, again and again, until ctx ends.
func (b *bench) keepSearching(ctx context.Context) error {
	for {
		if err := download(ctx, b.broker.Console+fieldSearch); ctx.Err() != nil {
			return nil
		} else if err != nil {
			return err
		}
	}
}

func download(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: status %d: %s", url, resp.StatusCode, body)
	}
	return err
}
