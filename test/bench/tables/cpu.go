//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/test/bench/report"
	"ottla/test/bench/rig"
)

// cpuInterval is the commit interval of both writers.
const cpuInterval = 10 * time.Second

// A writer turns a topic into a table.
type writer interface {
	process() *rig.Process
	pause(context.Context) error
	resume(context.Context) error
	// await waits until the table has all records, and checks that they make so many rows.
	await(ctx context.Context, rows int64) (metadata, error)
}

// A cost is the result of a trial. Sizes of events are those as JSON, whatever their format.
type cost struct {
	secondsPerGB float64 // of CPU time, without compilers
	compilers    float64 // their share of a core
	mbPerSecond  float64
	rowBytes     float64 // in Parquet
	peakMB       float64
}

func (b *bench) measureCPU(ctx context.Context) error {
	fromJSON, err := b.costOfOttla(ctx, jsonEvents)
	if err != nil {
		return err
	}
	fromAvro, err := b.costOfOttla(ctx, avroEvents)
	if err != nil {
		return err
	}
	reportCost(b.results.Add, fromJSON, fromAvro)
	// The sink gets no throughput, since its time includes the wait for its next commit.
	b.results.Add("backfill from JSON, MB/s", fromJSON.mbPerSecond)
	b.results.Add("an event as JSON, bytes", jsonBytes(b.events))
	if b.warm <= 0 {
		return nil
	}
	theirs, err := b.costOfSink(ctx)
	if err != nil {
		return err
	}
	reportCost(b.results.AddBaseline, theirs, theirs)
	b.results.AddBaseline("the sink's compiler threads, not counted, % of a core", 100*theirs.compilers)
	return nil
}

func reportCost(add func(string, float64), fromJSON, fromAvro cost) {
	add("CPU from JSON, beside the sink, s/GB", fromJSON.secondsPerGB)
	add("CPU from Avro, beside the sink from JSON, s/GB", fromAvro.secondsPerGB)
	add("peak memory of the process, beside the sink, MB", fromJSON.peakMB)
	add("a row in Parquet, beside the sink, bytes", fromJSON.rowBytes)
}

func (b *bench) costOfOttla(ctx context.Context, f format) (cost, error) {
	s, err := b.startSource(ctx, f, usualPartitions, eventsTopic)
	if err != nil {
		return cost{}, err
	}
	defer s.Remove()
	t := table{s, eventsTopic}
	if err := t.create(ctx, "append", cpuInterval); err != nil {
		return cost{}, err
	}
	return b.costOf(ctx, t, s, b.events/100)
}

func (b *bench) costOfSink(ctx context.Context) (cost, error) {
	s, err := b.startSource(ctx, jsonEvents, usualPartitions, eventsTopic)
	if err != nil {
		return cost{}, err
	}
	defer s.Remove()
	sink, err := b.startSink(ctx, s)
	if err != nil {
		return cost{}, err
	}
	defer sink.jvm.Kill()
	return b.costOf(ctx, sink, s, b.warm)
}

// costOf measures a writer after a warm-up with so many events. It repeats the trial until a JVM's
// compilers are idle in one: a pause takes it through new code, and it then compiles much again.
func (b *bench) costOf(ctx context.Context, w writer, s *source, warm int64) (cost, error) {
	if err := s.fill(ctx, eventsTopic, warm); err != nil {
		return cost{}, err
	}
	if _, err := w.await(ctx, warm); err != nil {
		return cost{}, err
	}
	for n := int64(1); ; n++ {
		c, err := b.trial(ctx, w, s, warm+n*b.events)
		if err != nil || c.compilers <= report.IdleCompilers || n == b.trials {
			return c, err
		}
		fmt.Printf("trial %d: %.0f s/GB, and the compilers still take %.0f %% of a core\n", n, c.secondsPerGB, 100*c.compilers)
	}
}

// trial measures a writer until its table has so many rows. The writer is paused while the trial's
// events are produced, so the trial has none of that work.
func (b *bench) trial(ctx context.Context, w writer, s *source, rows int64) (cost, error) {
	if err := errors.Join(w.pause(ctx), s.fill(ctx, eventsTopic, b.events)); err != nil {
		return cost{}, err
	}
	p, gb := w.process(), float64(b.events)*jsonBytes(b.events)/1e9
	began, compiled := time.Now(), rig.CompilerSeconds(p.PID())
	from, err := p.Usage()
	if err := errors.Join(err, w.resume(ctx)); err != nil {
		return cost{}, err
	}
	m, err := w.await(ctx, rows)
	if err != nil {
		return cost{}, err
	}
	to, err := p.Usage()
	seconds, compiling := time.Since(began).Seconds(), rig.CompilerSeconds(p.PID())-compiled
	return cost{
		secondsPerGB: (to.CPUSeconds - from.CPUSeconds - compiling) / gb, compilers: compiling / seconds,
		mbPerSecond: 1000 * gb / seconds, rowBytes: float64(m.summary().Bytes) / float64(m.summary().Rows), peakMB: to.PeakMB,
	}, err
}
