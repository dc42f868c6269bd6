//go:build linux

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/bench/rig"
)

const steadyPartitions = 12

func (b *bench) measureLag(ctx context.Context) error {
	if err := b.startSource(ctx); err != nil {
		return err
	}
	for _, p := range []party{ottla, mirrorMaker} {
		s, err := b.runSteady(ctx, p)
		if err != nil {
			return err
		}
		warm := b.recordsIn(b.warm)
		lags := s.lags(warm)
		took := slices.MaxFunc(s.acknowledged, time.Time.Compare).Sub(s.acknowledged[warm])
		b.add("steady load, MB/s", p, float64(len(lags))*valueBytes/1e6/took.Seconds())
		b.add("lag, median, ms", p, lags[len(lags)/2].Seconds()*1000)
		b.add("lag, p99, ms", p, lags[len(lags)*99/100].Seconds()*1000)
	}
	return nil
}

// recordsIn returns how many records the steady load has in a time.
func (p *plan) recordsIn(d time.Duration) int64 { return int64(d.Seconds() * float64(p.steadyRate)) }

// A steadyLoad has two times for each record, by its number.
type steadyLoad struct {
	topic        string
	acknowledged []time.Time // by the source
	read         []time.Time // at the destination
}

// lags returns the lags of the records from a number on, sorted. A record may be read before its
// acknowledgement arrives; its lag is 0.
func (s *steadyLoad) lags(from int64) (lags []time.Duration) {
	for i := from; i < int64(len(s.read)); i++ {
		lags = append(lags, max(0, s.read[i].Sub(s.acknowledged[i])))
	}
	slices.Sort(lags)
	return lags
}

// runSteady writes to a new topic for the warm-up and the trial, once a party copies it. It returns
// when the destination has all.
func (b *bench) runSteady(ctx context.Context, p party) (*steadyLoad, error) {
	total := b.recordsIn(b.warm + b.trial)
	s := &steadyLoad{topic: fmt.Sprint("steady-", p), acknowledged: make([]time.Time, total), read: make([]time.Time, total)}
	if err := b.source.Create(ctx, steadyPartitions, s.topic); err != nil {
		return nil, err
	}
	producer, err := rig.NewProducer(b.source)
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	if err := producer.ProduceSync(ctx, &kgo.Record{Topic: s.topic}).FirstErr(); err != nil {
		return nil, err
	}
	c, err := b.startCopier(ctx, p, b.source.Address, s.topic)
	if err != nil {
		return nil, err
	}
	defer c.stop()
	if _, err := c.sampleAt(ctx, 1, rig.Patience); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	var reading sync.WaitGroup
	var readErr error
	reading.Go(func() { readErr = s.consume(ctx, c) })
	if err = s.produce(ctx, producer, b.steadyRate); err != nil {
		cancel()
	}
	reading.Wait()
	return s, errors.Join(err, readErr)
}

// produce writes all records, so many a second.
func (s *steadyLoad) produce(ctx context.Context, client *kgo.Client, rate int64) error {
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	first, began := kgo.AbortingFirstErrPromise(client), time.Now()
	for i := range int64(len(s.acknowledged)) {
		for time.Since(began) < time.Duration(i)*time.Second/time.Duration(rate) {
			<-tick.C
		}
		promise := first.Promise()
		client.Produce(ctx, numbered(s.topic, i), func(r *kgo.Record, err error) {
			s.acknowledged[i] = time.Now()
			promise(r, err)
		})
	}
	return first.Err()
}

// consume reads the copy until it has seen every record.
func (s *steadyLoad) consume(ctx context.Context, c *copier) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.destination.Address), kgo.ConsumeTopics(c.topic))
	if err != nil {
		return err
	}
	defer client.Close()
	for missing := len(s.read); missing > 0; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read the copy, with %d records to go: %w", missing, err)
		}
		now := time.Now()
		for r := range fetches.RecordsAll() {
			if r.Key == nil { // it has shown that the party copies
				continue
			}
			if read := &s.read[binary.BigEndian.Uint64(r.Key)]; read.IsZero() {
				*read = now
				missing--
			}
		}
	}
	return nil
}
