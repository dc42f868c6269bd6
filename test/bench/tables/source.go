//go:build linux

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"ottla/test/bench/rig"
	"ottla/test/testenv"
)

const (
	eventsTopic     = "events"
	subject         = "events-value"
	usualPartitions = 12
)

// A source is a new broker with topics for events of one format.
type source struct {
	*rig.Broker
	format   format
	schemaID int
	produced map[string]int64 // records, by topic
}

func (b *bench) startSource(ctx context.Context, f format, partitions int, topics ...string) (*source, error) {
	ports, err := testenv.FreePorts(1)
	if err != nil {
		return nil, err
	}
	address := fmt.Sprint("127.0.0.1:", ports[0])
	registry, err := sr.NewClient(sr.URLs(address))
	if err != nil {
		return nil, err
	}
	s := &source{format: f, produced: map[string]int64{}}
	if s.Broker, err = rig.StartOttla(ctx, b.ottla, b.dir, "ottla.schema.registry.listener="+address); err != nil {
		return nil, err
	}
	var registered sr.SubjectSchema
	waitErr := s.Await(ctx, "register a schema", func(ctx context.Context) bool {
		registered, err = registry.CreateSchema(ctx, subject, f.schema())
		return err == nil
	})
	if err := errors.Join(err, waitErr, s.Create(ctx, int32(partitions), topics...)); err != nil {
		s.Remove()
		return nil, err
	}
	s.schemaID = registered.ID
	return s, nil
}

// produce writes the first count events to a topic, so all trials have the same. key maps a
// record's number in the topic to its key, which is encoded so that it sorts in the same order.
func (s *source) produce(ctx context.Context, topic string, count int64, key func(n int64) int64) error {
	client, err := rig.NewProducer(s.Broker, kgo.ProducerLinger(time.Second), kgo.ProducerBatchMaxBytes(s.format.batchBytes),
		kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	first, from := kgo.AbortingFirstErrPromise(client), s.produced[topic]
	for n := from; n < from+count && ctx.Err() == nil; n++ {
		r := &kgo.Record{Topic: topic, Key: binary.BigEndian.AppendUint64(nil, uint64(key(n))), Value: s.format.value(s.schemaID, n-from)}
		client.Produce(ctx, r, first.Promise())
	}
	s.produced[topic] += count
	if err := errors.Join(client.Flush(ctx), ctx.Err()); err != nil {
		return fmt.Errorf("write to %s: %w", topic, err)
	}
	return first.Err()
}

func ascending(n int64) int64 { return n }

// fill writes a backlog with ascending keys, and leaves no write-back for the trial.
func (s *source) fill(ctx context.Context, topic string, count int64) error {
	defer syscall.Sync()
	return s.produce(ctx, topic, count, ascending)
}

// restartIdle restarts the broker, and waits until it is idle. Tables could otherwise reuse memory
// that earlier work has left, and seem to need none.
func (s *source) restartIdle(ctx context.Context) (rig.Usage, error) {
	if err := s.Restart(ctx); err != nil {
		return rig.Usage{}, err
	}
	return s.awaitIdle(ctx)
}

// awaitIdle waits until the broker has used less than a tenth of a core for stateInterval, within
// which pending upkeep would have continued.
func (s *source) awaitIdle(ctx context.Context) (last rig.Usage, err error) {
	waitErr := s.AwaitEvery(ctx, stateInterval, tableTimeout, "become idle", func(context.Context) bool {
		before := last
		last, err = s.Usage()
		return err != nil || before != rig.Usage{} && last.CPUSeconds-before.CPUSeconds < stateInterval.Seconds()/10
	})
	return last, errors.Join(err, waitErr)
}
