//go:build linux

package main

import (
	"context"
	"fmt"
)

// largeTopics share half of the events, so that several tables fill their buffers at once. All
// topics share the other half.
const largeTopics = 4

func (b *bench) measureMemory(ctx context.Context) error {
	if err := b.memoryOf(ctx, fmt.Sprint(b.tables, " tables"), b.tables, 1); err != nil {
		return err
	}
	return b.memoryOf(ctx, fmt.Sprintf("a table of %d partitions", 10*b.tables), 1, 10*b.tables)
}

// memoryOf compares a broker's peak during a backfill with its memory before it had tables.
func (b *bench) memoryOf(ctx context.Context, name string, tables, partitions int) error {
	var topics []string
	for i := range tables {
		topics = append(topics, fmt.Sprint(eventsTopic, i))
	}
	s, err := b.startSource(ctx, jsonEvents, partitions, topics...)
	if err != nil {
		return err
	}
	defer s.Remove()
	for _, sharing := range [][]string{topics[:min(largeTopics, tables)], topics} {
		for _, topic := range sharing {
			if err := s.produce(ctx, topic, b.events/2/int64(len(sharing)), ascending); err != nil {
				return err
			}
		}
	}
	idle, err := s.restartIdle(ctx)
	if err != nil {
		return err
	}
	for _, topic := range topics {
		if err := (table{s, topic}).create(ctx, "append", 0); err != nil {
			return err
		}
	}
	for _, topic := range topics {
		if _, err := (table{s, topic}).await(ctx, s.produced[topic]); err != nil {
			return err
		}
	}
	busy, err := s.Usage()
	if err == nil {
		b.results.Add(fmt.Sprintf("peak memory above the idle broker's %.0f MB, with %s, MB", idle.ResidentMB, name), busy.PeakMB-idle.ResidentMB)
	}
	return err
}
