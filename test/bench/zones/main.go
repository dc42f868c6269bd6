//go:build linux

// Command zones counts the bytes that cross zones in a cluster of three, and prints the results.
// `make bench-zones` runs it, and docs/reference/tuning.md has the method.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"ottla/test/bench/rig"
)

var trials = []trial{
	{name: "clients without a rack"},
	{name: "consumers with `client.rack`", localReads: true},
	{name: "also rack-aware producers", localReads: true, localWrites: true},
	{name: "also zstd", localReads: true, localWrites: true, zstd: true},
}

func main() {
	binary := flag.String("ottla", "./ottla", "the `binary` to measure")
	flag.Parse()
	if err := run(*binary); err != nil {
		fmt.Fprintln(os.Stderr, "zones:", err)
		os.Exit(1)
	}
}

func run(binary string) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	dir, err := os.MkdirTemp("", "ottla-bench-zones-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	c, err := startCluster(ctx, binary, dir)
	if err != nil {
		return err
	}
	defer c.kill()
	fmt.Println("| | producers | replication | consumers | total |\n| --- | --- | --- | --- | --- |")
	for i, t := range trials {
		r, err := t.measure(ctx, c, fmt.Sprint("trial-", i))
		if err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
		fmt.Printf("| %s | %.2f | %.2f | %.2f | %.2f |\n", t.name,
			r.producers, r.replication, r.consumers, r.producers+r.replication+r.consumers)
	}
	return nil
}
