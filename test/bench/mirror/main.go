//go:build linux

// Command mirror measures ottla's mirror beside MirrorMaker 2, and prints a table.
// `make bench-mirror` runs it, and test/bench/README.md has the method.
//
// backlog.go, lag.go and failover.go have the parts. copy.go starts the two parties, and
// distance.go delays packets.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"ottla/test/bench/rig"
)

// A plan has the sizes of a run.
type plan struct {
	// A measurement begins after warm, and takes trial.
	warm, trial time.Duration
	backlog     int64 // records
	steadyRate  int64 // records a second
	failedOver  int   // partitions
}

var (
	full  = plan{warm: 20 * time.Second, trial: 10 * time.Second, backlog: 2_000_000, steadyRate: 20_000, failedOver: 10_000}
	quick = plan{warm: time.Second, trial: time.Second, backlog: 100_000, steadyRate: 500, failedOver: 200}
)

// A bench is one run.
type bench struct {
	plan
	ottla       string // the binary
	sendBuffer  int    // the source's socket.send.buffer.bytes
	parts       []string
	dir         string // for data
	mirrorMaker string // the folder of its jars
	source      *rig.Broker
	distant     string // the source's address behind the delay
	filled      bool   // the source has the backlog
	results     rig.Results
}

func main() {
	b := &bench{plan: full}
	flag.StringVar(&b.ottla, "ottla", "./ottla", "the `binary` to measure")
	flag.IntVar(&b.sendBuffer, "send-buffer", -1, "the source's socket.send.buffer.bytes; Kafka's default is 102400")
	flag.DurationVar(&b.warm, "warm", b.warm, "the longest warm-up before a trial")
	selected := flag.String("parts", "backlog distant lag failover", "the parts to measure; distant needs root")
	isQuick := flag.Bool("quick", false, "only check that the benchmark works; its figures mean nothing")
	flag.Parse()
	if b.parts = strings.Fields(*selected); *isQuick {
		b.plan = quick
	}
	if err := b.run(); err != nil {
		fmt.Fprintln(os.Stderr, "mirror:", err)
		os.Exit(1)
	}
}

func (b *bench) run() (err error) {
	parts, err := rig.Select(b.parts, []rig.Part{
		{Name: "backlog", Measure: b.measureBacklog}, {Name: "distant", Measure: b.measureDistant},
		{Name: "lag", Measure: b.measureLag}, {Name: "failover", Measure: b.measureFailover},
	})
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := b.install(ctx); err != nil {
		return err
	}
	if b.selects("distant") {
		if os.Getenv(inNamespace) == "" {
			return runInNamespace(ctx)
		}
		if err := startDistance(ctx); err != nil {
			return err
		}
	}
	if b.dir, err = os.MkdirTemp("", "ottla-bench-mirror-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(b.dir)) }()
	defer b.stopSource()
	defer b.results.Print("MirrorMaker 2", "ottla") // also the parts before one that fails
	return rig.Measure(ctx, parts)
}

func (b *bench) selects(name string) bool { return slices.Contains(b.parts, name) }

func (b *bench) add(name string, p party, figure float64) {
	if p == mirrorMaker {
		b.results.AddBaseline(name, figure)
	} else {
		b.results.Add(name, figure)
	}
}
