//go:build linux

package main

import (
	"context"
	"fmt"
	"time"
)

// stateInterval is short, so that rounds of updates follow each other soon.
const stateInterval = 3 * time.Second

func (b *bench) measureState(ctx context.Context) error {
	if err := b.stateOf(ctx, b.stateRows, b.results.AddBaseline); err != nil {
		return err
	}
	return b.stateOf(ctx, 10*b.stateRows, b.results.Add)
}

// stateOf builds a current-state table, and then updates it in a new process.
func (b *bench) stateOf(ctx context.Context, rows int64, add func(string, float64)) error {
	s, err := b.startSource(ctx, avroRows, b.statePartitions, eventsTopic)
	if err != nil {
		return err
	}
	defer s.Remove()
	if err := s.fill(ctx, eventsTopic, rows); err != nil {
		return err
	}
	from, err := s.restartIdle(ctx)
	if err != nil {
		return err
	}
	t := table{s, eventsTopic}
	if err := t.create(ctx, "last-value", stateInterval); err != nil {
		return err
	}
	if _, err := t.await(ctx, rows); err != nil {
		return err
	}
	to, err := s.awaitIdle(ctx)
	if err != nil {
		return err
	}
	name := fmt.Sprintf("%d keys, beside %d: ", 10*b.stateRows, b.stateRows)
	add(name+"CPU of the backfill, µs a row", 1e6*(to.CPUSeconds-from.CPUSeconds)/float64(rows))
	add(name+"peak memory in the backfill, MB", to.PeakMB)

	if from, err = s.restartIdle(ctx); err != nil {
		return err
	}
	if err := b.updateRecent(ctx, t, rows); err != nil {
		return err
	}
	if to, err = s.awaitIdle(ctx); err != nil {
		return err
	}
	add(name+"CPU of a round of updates, ms", 1000*(to.CPUSeconds-from.CPUSeconds)/float64(b.rounds))
	add(name+"peak memory in the updates, MB", to.PeakMB)
	return b.updateScattered(ctx, t, rows, func(what string, value float64) { add(name+what, value) })
}

// updateScattered updates a thousand keys all over the table, so that its commit rewrites each
// file.
func (b *bench) updateScattered(ctx context.Context, t table, rows int64, add func(string, float64)) error {
	const updates = 1000
	from, err := t.source.awaitIdle(ctx)
	if err != nil {
		return err
	}
	before, err := t.load(ctx)
	if err != nil {
		return err
	}
	if err := t.source.produce(ctx, t.name, updates, func(n int64) int64 { return n % updates * (rows / updates) }); err != nil {
		return err
	}
	after, err := t.await(ctx, rows)
	if err != nil {
		return err
	}
	to, err := t.source.awaitIdle(ctx)
	if err != nil {
		return err
	}
	add("CPU of a round of scattered updates, s", to.CPUSeconds-from.CPUSeconds)
	add("files that it replaces, MB", float64(after.replacedBytesSince(before))/1e6)
	add("most changes in a commit of the backfill", float64(before.mostAppendedRows()))
	return nil
}

// updateRecent updates every tenth of the recent keys in each round, and waits for the commit. Both
// tables have as many recent keys: a tenth of the smaller one.
func (b *bench) updateRecent(ctx context.Context, t table, rows int64) error {
	updates := b.stateRows / 100
	for round := range int64(b.rounds) {
		key := func(n int64) int64 { return rows - 1 - n%updates*10 - round%10 }
		if err := t.source.produce(ctx, t.name, updates, key); err != nil {
			return err
		}
		if _, err := t.await(ctx, rows); err != nil {
			return err
		}
	}
	return nil
}
