//go:build linux

// Command bench measures ottla beside Apache Kafka, on Linux, and writes
// docs/explain/performance.md. `make bench` runs it. It builds both ottla and the load generator,
// test/bench/load, and installs Apache Kafka.
//
// plan.go says which workloads there are, session.go how one is carried out, warm.go when a broker
// is warm, turns.go how running brokers take turns, wide.go and clients.go what each feature costs,
// guarantees.go and replicas.go what durability costs on one node and on three, day.go what a small
// producer feels of heavy work, failover.go and sick.go what happens when a node fails, node.go how
// brokers live and die, disk.go what they store on, and shelf.go in which state the machine's
// memory is. The package report beside it owns the file with the results and the document.
//
//	go run ./test/bench [flags]     measure
//	go run ./test/bench -list       say which workloads there are
//	go run ./test/bench -details    write the goals and all figures, for developers
//	go run ./test/bench -render     write the document from the results again
package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"ottla/test/bench/report"
	"ottla/test/testenv"
	"ottla/tools/docgen"
)

// A child that is told to die with its parent dies with the thread that started it; the main one
// stays.
func init() { runtime.LockOSThread() }

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	exit(run(ctx, os.Args[1:]))
}

func exit(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// Options are a run's parameters. Make hands them on in the environment.
type options struct {
	workloads string
	rounds    int
	bytes     string // to each throughput measurement
	warm      string // before it
	quick     bool
	resume    bool
	piece     time.Duration // how long one call may take
	ottla     string        // the binary to measure; "": the source as it is
	baseline  string        // the binary of an earlier release, which takes turns with it; "": none
	only      string        // the name of a broker; "": all
	dir       string        // scratch
	docs      string        // the folder of performance.md
	list      bool
	render    bool
	details   bool

	keyedPartitions int  // of the workload keyed-replicated
	syncingFloor    bool // that workload also measures the floor that syncs its segments
}

// The parameters of the published figures.
const (
	defaultRounds = 3
	defaultBytes  = "2GiB"
	defaultWarm   = "1GiB"
)

// publishable reports whether the options are those of the published figures.
func (o options) publishable() bool {
	return o.workloads == publishedSet && o.rounds == defaultRounds && o.bytes == defaultBytes && o.warm == defaultWarm &&
		!o.quick && o.ottla == "" && o.only == "" && o.keyedPartitions == report.KeyedPartitions && !o.syncingFloor
}

func parseOptions(args []string) (o options, err error) {
	env := func(name, otherwise string) string { return cmp.Or(os.Getenv(name), otherwise) }
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.BoolVar(&o.quick, "quick", os.Getenv("QUICK") != "", "try everything out, small and once (QUICK)")
	f.BoolVar(&o.resume, "resume", os.Getenv("RESUME") != "", "continue the run of the results file with the workloads that it lacks (RESUME)")
	f.StringVar(&o.workloads, "workloads", env("WORKLOADS", publishedSet), "names of workloads, of their steps or of sets, separated by spaces (WORKLOADS)")
	f.StringVar(&o.bytes, "bytes", env("BYTES", ""), "bytes to each throughput measurement (BYTES; 2GiB, quick: 32MiB)")
	f.StringVar(&o.warm, "warm", env("WARM", ""), "bytes in a slice of the warm-up before (WARM; 1GiB, quick: 32MiB)")
	rounds := f.String("rounds", env("ROUNDS", ""), "rounds of each workload (ROUNDS; 3, quick: 1)")
	f.StringVar(&o.only, "only", env("ONLY", ""), "measure one `broker`, and the baseline: "+report.Apache+", "+report.Ottla+" or "+report.Floor+" (ONLY)")
	f.IntVar(&o.keyedPartitions, "partitions", report.KeyedPartitions, "partitions of the workload "+report.KeyedReplicated)
	f.BoolVar(&o.syncingFloor, "syncing-floor", false, "also measure the floor that syncs its segments")
	f.StringVar(&o.ottla, "ottla", "", "`binary` to measure, in place of the source as it is")
	f.StringVar(&o.baseline, "baseline", env("BASELINE", ""), "`binary` of an earlier release, to measure in turns with ottla and print beside it (BASELINE)")
	f.StringVar(&o.dir, "dir", env("BENCH_DIR", filepath.Join(os.TempDir(), "ottla-bench")), "scratch `folder`, on the disk to measure (BENCH_DIR)")
	f.StringVar(&o.docs, "docs", "", "`folder` of performance.md and performance/results.jsonl; by default "+published+" for the published run, else docs in the scratch folder")
	f.DurationVar(&o.piece, "piece", 45*time.Minute, "begin no workload that would end later than this; -resume continues")
	f.BoolVar(&o.list, "list", false, "list the workloads and how long they take")
	f.BoolVar(&o.render, "render", false, "write the document from the results file again, measure nothing")
	f.BoolVar(&o.details, "details", false, "write the goals and all figures of the results file into the scratch folder, measure nothing")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if o.quick {
		*rounds, o.bytes, o.warm = cmp.Or(*rounds, "1"), cmp.Or(o.bytes, "32MiB"), cmp.Or(o.warm, "32MiB")
	}
	o.bytes, o.warm = cmp.Or(o.bytes, defaultBytes), cmp.Or(o.warm, defaultWarm)
	if o.rounds, err = strconv.Atoi(cmp.Or(*rounds, strconv.Itoa(defaultRounds))); err != nil || o.rounds < 1 {
		return o, fmt.Errorf("%q is not a number of rounds; give 1 or more", *rounds)
	}
	if o.resume && o.ottla != "" {
		return o, errors.New("-resume cannot tell whether the binary of -ottla has changed; give only one of them")
	}
	for _, binary := range []*string{&o.ottla, &o.baseline} {
		if *binary == "" {
			continue
		}
		// The batch job of the workload beside runs in another folder.
		if *binary, err = filepath.Abs(*binary); err != nil {
			return o, err
		}
		if _, err := exec.LookPath(*binary); err != nil {
			return o, err
		}
	}
	if o.docs == "" && o.publishable() {
		o.docs = published
	}
	o.docs = cmp.Or(o.docs, filepath.Join(o.dir, "docs"))
	return o, nil
}

func run(ctx context.Context, args []string) error {
	o, err := parseOptions(args)
	switch {
	case err != nil:
		return err
	case o.list:
		return list(os.Stdout)
	case o.details:
		return details(o)
	case o.render:
		return render(o.docs)
	case o.docs == published && !isClean(commit(ctx, ".")):
		return errors.New("the published figures must be of a commit; commit the changes, or give -docs another folder")
	}
	chosen, err := choose(o.workloads)
	if err != nil {
		return err
	}
	return measure(ctx, o, chosen)
}

// measure runs the workloads one after the other. Each is filed when its last round is over, so
// that a run that is broken off keeps what it has, and can be resumed. A new run replaces the
// results file.
func measure(ctx context.Context, o options, chosen []workload) error {
	size, err := parseSize(o.bytes)
	if err != nil {
		return err
	}
	warmth, err := parseSize(o.warm)
	if err != nil {
		return err
	}
	work := filepath.Join(o.dir, "run")
	if err := errors.Join(os.RemoveAll(work), os.MkdirAll(work, 0o755), os.MkdirAll(filepath.Join(o.docs, "performance"), 0o755)); err != nil {
		return err
	}
	defer os.RemoveAll(work)
	scratch, err := filepath.Abs(o.dir)
	if err != nil {
		return err
	}
	load, binary := filepath.Join(scratch, "load"), o.ottla
	if err := testenv.Run(exec.CommandContext(ctx, "go", "build", "-o", load, "ottla/test/bench/load")); err != nil {
		return err
	}
	volume := filepath.Join(scratch, "volume")
	if err := testenv.Run(exec.CommandContext(ctx, "go", "-C", "test/bench/volume", "build", "-o", volume, ".")); err != nil {
		return err
	}
	if binary == "" {
		binary = filepath.Join(scratch, "ottla")
		build := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags=-s -w", "-o", binary, "ottla/cmd/ottla")
		build.Env = append(os.Environ(), "CGO_ENABLED=0")
		if err := testenv.Run(build); err != nil {
			return err
		}
	}
	if err := testenv.Run(exec.CommandContext(ctx, binary, "secure", "init", "--host", "localhost", "--dir", filepath.Join(work, certificates))); err != nil {
		return err
	}
	if len(o.selected(apache)) > 0 {
		if _, err := testenv.KafkaJars(ctx); err != nil { // now, as it would count as a part of Apache's start
			return err
		}
	}
	fresh, err := os.Create(filepath.Join(o.dir, "fresh.jsonl"))
	if err != nil {
		return err
	}
	defer fresh.Close()

	r := &runner{options: o, size: size, warmth: warmth, load: load, binary: binary, volume: volume, work: work, raw: fresh,
		id: time.Now().UTC().Format("2006-01-02T15:04:05Z"), log: slog.New(slog.NewTextHandler(os.Stderr, nil))}
	filed := report.Results{r.about(ctx)}
	if o.resume {
		now := filed[0]
		if filed, err = readResults(o.docs); err != nil {
			return err
		}
		if r.id, chosen, err = resume(filed, now, chosen); err != nil {
			return err
		}
	}
	releaseSurplus := func() {}
	defer func() { releaseSurplus() }()
	if r.scale = quick; !o.quick {
		r.scale = full
		release, err := holdSurplus()
		if err != nil {
			return err
		}
		releaseSurplus = sync.OnceFunc(release)
		// A JVM may take all slices of its warm-up. The workload "replicated" stores three replicas
		// of two measurements and of a steady load. Each node also keeps a reserve of the disk
		// free.
		room := mostSlices*warmth + 3*(2*size+2<<30)
		if r.shelf, err = newShelf(filepath.Join(work, "shelf"), room); err != nil {
			return err
		}
	}
	var estimate time.Duration
	for _, w := range chosen {
		estimate += w.duration(o)
	}
	if !o.quick {
		r.log.Info("measuring", "workloads", len(chosen), "rounds", o.rounds, "estimate for whole workloads on a quiet machine", estimate.Round(time.Minute))
	}
	began := time.Now()
	for i, w := range chosen {
		if i > 0 && !o.quick && time.Since(began)+w.duration(o) > o.piece {
			r.log.Info("this piece is over; run the same command with RESUME=1 for the next", "workloads left", len(chosen)-i)
			break
		}
		if w.disk != (diskKind{}) { // a volume is in memory; the plan has these workloads last
			releaseSurplus()
		}
		lines, err := r.workload(ctx, w, r.brokers())
		if err != nil {
			return err
		}
		filed = append(filed, lines...)
		if err := file(o.docs, filed); err != nil {
			return err
		}
	}
	r.log.Info("written", "document", filepath.Join(o.docs, "performance.md"), "results", resultsPath(o.docs))
	fmt.Print(report.Wide(filed), report.BesideBaseline(filed))
	if failed := filed.Failed(); len(failed) > 0 {
		return fmt.Errorf("%d measurements failed; the results file has the errors, and the brokers' logs are in %s", len(failed), o.dir)
	}
	return nil
}

// published is the folder of the document in the repository. The README shows some of its figures.
const published = "docs/explain"

func resultsPath(docs string) string { return filepath.Join(docs, "performance", "results.jsonl") }

// file replaces the results file and writes the document.
func file(docs string, rs report.Results) error {
	var b bytes.Buffer
	if _, err := rs.WriteTo(&b); err != nil {
		return err
	}
	path := resultsPath(docs)
	if err := os.WriteFile(path+".new", b.Bytes(), 0o644); err != nil {
		return err
	}
	if err := os.Rename(path+".new", path); err != nil {
		return err
	}
	return render(docs)
}

// readResults reads the results file; that there is none yet is no error.
func readResults(docs string) (report.Results, error) {
	b, err := os.ReadFile(resultsPath(docs))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	rs, err := report.Parse(bytes.NewReader(b))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", resultsPath(docs), err)
	}
	return rs, nil
}

// render writes the document from the results file.
func render(docs string) error {
	rs, err := readResults(docs)
	if err != nil {
		return err
	}
	if docs == published {
		err = docgen.Write("README.md", "figures", report.InShort(rs))
	}
	return errors.Join(err, os.WriteFile(filepath.Join(docs, "performance.md"), report.Render(rs), 0o644))
}

// details writes the report for developers and its pictures into the scratch folder.
func details(o options) error {
	rs, err := readResults(o.docs)
	if err != nil {
		return err
	}
	d, path := report.Details(rs), filepath.Join(o.dir, "details.md")
	err = errors.Join(os.MkdirAll(o.dir, 0o755), os.WriteFile(path, d.Markdown, 0o644))
	for name, svg := range d.Pictures {
		err = errors.Join(err, os.WriteFile(filepath.Join(o.dir, name), svg, 0o644))
	}
	fmt.Println(path)
	return err
}

// parseSize reads a count of bytes, such as 2GiB or 500MB.
func parseSize(s string) (int64, error) {
	for _, u := range []struct {
		suffix string
		factor float64
	}{{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"KB", 1e3}, {"MB", 1e6}, {"GB", 1e9}, {"B", 1}, {"", 1}} {
		if n, ok := strings.CutSuffix(s, u.suffix); ok {
			v, err := strconv.ParseFloat(n, 64)
			if err != nil || v <= 0 {
				break
			}
			return int64(v * u.factor), nil
		}
	}
	return 0, fmt.Errorf("%q is no size; give one such as 2GiB or 500MB", s)
}
