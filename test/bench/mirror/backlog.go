//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/bench/rig"
)

const (
	backlogTopic      = "backlog"
	backlogPartitions = 100
	valueBytes        = 1000
)

// value is that of every record. Nothing compresses it.
var value = func() []byte {
	b := make([]byte, valueBytes)
	_, _ = rand.Read(b) // it never fails
	return b
}()

// numbered returns a record whose key is a number.
func numbered(topic string, number int64) *kgo.Record {
	return &kgo.Record{Topic: topic, Key: binary.BigEndian.AppendUint64(nil, uint64(number)), Value: value}
}

// fill writes the backlog to the source, unless an earlier part has.
func (b *bench) fill(ctx context.Context) error {
	if err := b.startSource(ctx); err != nil || b.filled {
		return err
	}
	if err := b.source.Create(ctx, backlogPartitions, backlogTopic); err != nil {
		return err
	}
	// A full buffer sends the batches, so all of them are full.
	client, err := rig.NewProducer(b.source, kgo.ProducerLinger(time.Second))
	if err != nil {
		return err
	}
	defer client.Close()
	first := kgo.AbortingFirstErrPromise(client)
	for i := range b.backlog {
		client.Produce(ctx, numbered(backlogTopic, i), first.Promise())
	}
	if err := first.Err(); err != nil {
		return fmt.Errorf("write the backlog: %w", err)
	}
	syscall.Sync() // else the first party would share the disk with the source's write-back
	b.filled = true
	return nil
}

func (b *bench) measureBacklog(ctx context.Context) error {
	if err := b.fill(ctx); err != nil {
		return err
	}
	for _, p := range []party{ottla, mirrorMaker} {
		from, to, err := b.copyBacklog(ctx, p, b.source.Address)
		if err != nil {
			return err
		}
		gb := float64(to.records-from.records) * valueBytes / 1e9
		own, broker := to.mirrorMaker.CPUSeconds-from.mirrorMaker.CPUSeconds, to.broker.CPUSeconds-from.broker.CPUSeconds
		cpu, memory := own, to.mirrorMaker.PeakMB
		if p == ottla {
			cpu, memory = broker, to.broker.PeakMB
		}
		b.add("backlog, MB/s", p, throughput(from, to))
		b.add("CPU of the process that copies, s/GB", p, cpu/gb)
		b.add("CPU with the destination broker, s/GB", p, (own+broker)/gb)
		b.add("peak memory of the process that copies, MB", p, memory)
		b.add("peak memory with the destination broker, MB", p, to.mirrorMaker.PeakMB+to.broker.PeakMB)
	}
	return nil
}

func (b *bench) measureDistant(ctx context.Context) error {
	if err := b.fill(ctx); err != nil {
		return err
	}
	from, to, err := b.copyBacklog(ctx, ottla, b.distant)
	if err == nil {
		b.add(fmt.Sprintf("backlog at a round trip of %d ms, MB/s", roundTrip.Milliseconds()), ottla, throughput(from, to))
	}
	return err
}

// A sample is a copier at one moment.
type sample struct {
	at                  time.Time
	records             int64 // that the destination has
	mirrorMaker, broker rig.Usage
}

// throughput returns MB/s of values.
func throughput(from, to sample) float64 {
	return float64(to.records-from.records) * valueBytes / 1e6 / to.at.Sub(from.at).Seconds()
}

// copyBacklog returns the samples at the beginning and at the end of a trial. The warm-up begins
// with the first record, and ends early with a quarter of the backlog. The trial ends early with
// the last record.
func (b *bench) copyBacklog(ctx context.Context, p party, source string) (from, to sample, err error) {
	c, err := b.startCopier(ctx, p, source, backlogTopic)
	if err != nil {
		return from, to, err
	}
	defer c.stop()
	if _, err := c.sampleAt(ctx, 1, rig.Patience); err != nil {
		return from, to, err
	}
	if from, err = c.sampleAt(ctx, b.backlog/4, b.warm); err != nil {
		return from, to, err
	}
	if to, err = c.sampleAt(ctx, b.backlog, b.trial); err == nil && to.records <= from.records {
		err = fmt.Errorf("nothing was copied in the trial: the destination has %d of %d records", to.records, b.backlog)
	}
	return from, to, err
}

// sampleAt takes a sample when the destination has so many records, or after a time.
func (c *copier) sampleAt(ctx context.Context, records int64, limit time.Duration) (s sample, err error) {
	deadline := time.Now().Add(limit)
	err = c.worker().Await(ctx, "copy", func(ctx context.Context) bool {
		s.records = c.destination.Records(ctx, c.topic)
		s.at = time.Now()
		return s.records >= records || s.records > 0 && s.at.After(deadline)
	})
	if err != nil {
		return s, err
	}
	var brokerErr error
	s.mirrorMaker, err = c.mirrorMaker.Usage()
	s.broker, brokerErr = c.destination.Usage()
	return s, errors.Join(err, brokerErr)
}
