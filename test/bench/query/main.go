//go:build linux

// Command query measures searches of `ottla consume` and the console beside kcat with jq or grep,
// `ottla produce --key-field`, and a producer's latency beside a search. `make bench-query` runs
// it, and docs/reference/queries.md has the method.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"ottla/test/bench/rig"
	"ottla/test/testenv"
)

const partitions = 12

// A bench is one run, on one broker.
type bench struct {
	binary, dir string
	records     int
	rounds      int
	phase       time.Duration // of each latency measurement
	broker      *rig.Broker
	results     rig.Results
}

func main() {
	b := bench{rounds: 3, phase: 10 * time.Second}
	flag.StringVar(&b.binary, "ottla", "./ottla", "the `binary` to measure")
	flag.IntVar(&b.records, "records", 3_000_000, "how many records are searched")
	quick := flag.Bool("quick", false, "only check that it works")
	flag.Parse()
	if *quick {
		b.records, b.rounds, b.phase = 30_000, 1, time.Second
	}
	if err := b.run(); err != nil {
		fmt.Fprintln(os.Stderr, "query:", err)
		os.Exit(1)
	}
}

func (b *bench) run() (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := testenv.Debian(ctx, "kcat", "jq", "curl"); err != nil {
		return err
	}
	if b.binary, err = filepath.Abs(b.binary); err != nil {
		return err
	}
	if b.dir, err = os.MkdirTemp("", "ottla-bench-query-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(b.dir)) }()
	if b.broker, err = rig.StartOttla(ctx, b.binary, b.dir); err != nil {
		return err
	}
	defer b.broker.Remove()
	defer b.results.Print("baseline", "ottla")
	for _, step := range []func(context.Context) error{b.fill, b.searches, b.latency, b.keyField} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}
