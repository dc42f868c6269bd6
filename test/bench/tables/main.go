//go:build linux

// Command tables measures ottla's Iceberg tables, and prints the results. `make bench-tables` runs
// it, and test/bench/README.md has the method.
//
// Each part has a file of its name. table.go and sink.go have the two writers of tables, and
// events.go has the records.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"ottla/test/bench/rig"
)

// A plan has the sizes of a run.
type plan struct {
	events    int64         // of a trial
	warm      int64         // events of the sink's warm-up
	trials    int64         // of the sink, at most
	tables    int           // for memory; its other trial has ten times as many partitions
	stateRows int64         // of the smaller current-state table
	rounds    int           // of updates
	baseline  time.Duration // of the small producer, both before and after a backfill
	// For freshness, records trickle into tables with this interval; 0 is their default.
	trickle, interval time.Duration
}

var (
	full  = plan{events: 1_000_000, warm: 1_000_000, trials: 8, tables: 100, stateRows: 1_000_000, rounds: 8, baseline: 10 * time.Second, trickle: 5 * time.Minute}
	quick = plan{events: 5000, warm: 1000, trials: 1, tables: 5, stateRows: 2000, rounds: 2, baseline: time.Second, trickle: 5 * time.Second, interval: 3 * time.Second}
)

// A bench is one run.
type bench struct {
	plan
	ottla           string // the binary
	statePartitions int
	dir             string // for data
	results         rig.Results
}

func main() {
	b := &bench{plan: full}
	flag.StringVar(&b.ottla, "ottla", "./ottla", "the `binary` to measure")
	flag.Int64Var(&b.events, "events", b.events, "the events of a trial in cpu, memory and latency")
	flag.Int64Var(&b.warm, "warm", b.warm, "the events of the Connect sink's warm-up; 0 leaves the sink out")
	flag.Int64Var(&b.stateRows, "state-rows", b.stateRows, "the rows of the smaller current-state table; the other has ten times as many")
	flag.IntVar(&b.statePartitions, "state-partitions", 1, "the partitions of a current-state table's topic")
	selected := flag.String("parts", "freshness cpu memory state latency", "the parts to measure")
	isQuick := flag.Bool("quick", false, "only check that the benchmark works; its figures mean nothing")
	flag.Parse()
	if *isQuick {
		b.plan = quick
	}
	if err := b.run(strings.Fields(*selected)); err != nil {
		fmt.Fprintln(os.Stderr, "tables:", err)
		os.Exit(1)
	}
}

func (b *bench) run(selected []string) (err error) {
	if min(b.events, b.stateRows) < 1000 {
		return errors.New("-events and -state-rows must be at least 1000")
	}
	parts, err := rig.Select(selected, []rig.Part{
		{Name: "freshness", Measure: b.measureFreshness, Background: true},
		{Name: "cpu", Measure: b.measureCPU},
		{Name: "memory", Measure: b.measureMemory},
		{Name: "state", Measure: b.measureState},
		{Name: "latency", Measure: b.measureLatency},
	})
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if b.dir, err = os.MkdirTemp("", "ottla-bench-tables-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(b.dir)) }()
	defer b.results.Print("beside", "ottla") // also the parts before one that fails
	return rig.Measure(ctx, parts)
}
