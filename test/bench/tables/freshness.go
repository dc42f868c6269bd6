//go:build linux

package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

func (b *bench) measureFreshness(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, mode := range []string{"append", "last-value"} {
		group.Go(func() error { return b.freshnessOf(ctx, mode) })
	}
	return group.Wait()
}

// freshnessOf writes a record and loads the table once a second. The topic has one partition and
// distinct keys, so a table of n rows has the first n records.
func (b *bench) freshnessOf(ctx context.Context, mode string) error {
	s, err := b.startSource(ctx, jsonEvents, 1, eventsTopic)
	if err != nil {
		return err
	}
	defer s.Remove()
	t := table{s, eventsTopic}
	if err := t.create(ctx, mode, b.interval); err != nil {
		return err
	}
	var sent []time.Time
	var delays []time.Duration
	var m metadata
	records := int(b.trickle / time.Second)
	waitErr := s.AwaitEvery(ctx, time.Second, b.trickle+tableTimeout, "write its table", func(ctx context.Context) bool {
		if len(sent) < records {
			sent = append(sent, time.Now())
			if err = s.produce(ctx, eventsTopic, 1, ascending); err != nil {
				return true
			}
		}
		m, err = t.load(ctx) // it fails until the first commit
		for len(delays) < min(int(m.summary().Rows), len(sent)) {
			delays = append(delays, time.Since(sent[len(delays)]))
		}
		return len(delays) == records
	})
	if err := errors.Join(err, m.check(int64(records)), waitErr); err != nil {
		return err
	}
	b.results.Add("longest time from a record to its row, "+mode+", s", slices.Max(delays).Seconds())
	return nil
}
