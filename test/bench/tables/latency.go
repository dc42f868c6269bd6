//go:build linux

package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/bench/rig"
)

// The small producer sends a record of smallBytes in each smallPeriod, to a topic without a table.
const (
	smallTopic  = "small"
	smallBytes  = 100
	smallPeriod = 5 * time.Millisecond
)

func (b *bench) measureLatency(ctx context.Context) error {
	s, err := b.startSource(ctx, jsonEvents, usualPartitions, eventsTopic)
	if err != nil {
		return err
	}
	defer s.Remove()
	if err := errors.Join(s.Create(ctx, 1, smallTopic), s.fill(ctx, eventsTopic, b.events)); err != nil {
		return err
	}
	client, err := rig.NewProducer(s.Broker, kgo.ProducerLinger(0), kgo.DefaultProduceTopic(smallTopic))
	if err != nil {
		return err
	}
	defer client.Close()
	wait := func() error {
		select {
		case <-time.After(b.baseline):
		case <-ctx.Done():
		}
		return ctx.Err()
	}
	t := table{s, eventsTopic}
	backfill := func() error {
		_, err := t.await(ctx, b.events)
		return err
	}
	// The producer rests meanwhile: on a slow machine, it alone keeps the broker from being idle.
	idle := func() error {
		_, err := s.awaitIdle(ctx)
		return err
	}
	create := func() error { return t.create(ctx, "append", 0) }
	if err := client.ProduceSync(ctx, kgo.SliceRecord(make([]byte, smallBytes))).FirstErr(); err != nil { // connects
		return err
	}
	var without, during []time.Duration
	for _, phase := range []struct {
		prepare, work func() error
		latencies     *[]time.Duration
	}{{idle, wait, &without}, {create, backfill, &during}, {idle, wait, &without}} {
		if err := phase.prepare(); err != nil {
			return err
		}
		latencies, err := produceDuring(ctx, client, phase.work)
		if err != nil {
			return err
		}
		*phase.latencies = append(*phase.latencies, latencies...)
	}
	reportLatency(b.results.AddBaseline, without)
	reportLatency(b.results.Add, during)
	return nil
}

func reportLatency(add func(string, float64), latencies []time.Duration) {
	slices.Sort(latencies)
	add("produce latency during a backfill, beside none, median, ms", 1000*latencies[len(latencies)/2].Seconds())
	add("produce latency during a backfill, beside none, p99, ms", 1000*latencies[len(latencies)*99/100].Seconds())
}

// produceDuring sends records until work returns, without waiting for their acknowledgements. It
// returns at least one latency, or an error.
func produceDuring(ctx context.Context, client *kgo.Client, work func() error) ([]time.Duration, error) {
	done := make(chan error)
	go func() { done <- work() }()
	tick := time.NewTicker(smallPeriod)
	defer tick.Stop()
	var latencies []time.Duration // the client calls one promise at a time
	first := kgo.AbortingFirstErrPromise(client)
	for {
		sent, promise := time.Now(), first.Promise()
		client.Produce(ctx, kgo.SliceRecord(make([]byte, smallBytes)), func(r *kgo.Record, err error) {
			latencies = append(latencies, time.Since(sent))
			promise(r, err)
		})
		select {
		case <-tick.C:
		case err := <-done:
			if err != nil {
				return nil, err
			}
			err = first.Err()
			return latencies, err
		}
	}
}
