//go:build linux

// Command mirror measures ottla's mirror beside MirrorMaker 2, and prints a table.
// `make bench-mirror` runs it, and docs/explain/performance.md has the method.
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
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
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
	source      *broker
	filled      bool // the source has the backlog
	rows        []row
}

// A part is a measurement that can be selected.
type part struct {
	name    string
	measure func(*bench, context.Context) error
}

var parts = []part{
	{"backlog", (*bench).measureBacklog}, {"distant", (*bench).measureDistant}, {"lag", (*bench).measureLag}, {"failover", (*bench).measureFailover},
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
	for _, name := range b.parts {
		if !slices.ContainsFunc(parts, func(p part) bool { return p.name == name }) {
			return fmt.Errorf("there is no part %q; -help lists them", name)
		}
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
	defer b.print() // also the parts before one that fails
	for _, p := range parts {
		if !b.selects(p.name) {
			continue
		}
		began := time.Now()
		if err := p.measure(b, ctx); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
		fmt.Fprintf(os.Stderr, "%s took %.0f s\n", p.name, time.Since(began).Seconds())
	}
	return nil
}

func (b *bench) selects(name string) bool { return slices.Contains(b.parts, name) }

// A row has one figure of the parties for which it was measured.
type row struct {
	name    string
	figures map[party]float64
}

func (b *bench) add(name string, p party, figure float64) {
	i := slices.IndexFunc(b.rows, func(r row) bool { return r.name == name })
	if i < 0 {
		i, b.rows = len(b.rows), append(b.rows, row{name, map[party]float64{}})
	}
	b.rows[i].figures[p] = figure
}

// print prints Markdown. The ratio is that of ottla to MirrorMaker.
func (b *bench) print() {
	fmt.Printf("\n| %d cores | MirrorMaker 2 | ottla | ratio |\n| --- | --- | --- | --- |\n", runtime.NumCPU())
	for _, r := range b.rows {
		theirs, ratio := "", ""
		if figure, ok := r.figures[mirrorMaker]; ok {
			theirs, ratio = format(figure), fmt.Sprintf("%.2f", r.figures[ottla]/figure)
		}
		fmt.Printf("| %s | %s | %s | %s |\n", r.name, theirs, format(r.figures[ottla]), ratio)
	}
}

func format(figure float64) string {
	if figure >= 10 {
		return fmt.Sprintf("%.0f", figure)
	}
	return fmt.Sprintf("%.1f", figure)
}
