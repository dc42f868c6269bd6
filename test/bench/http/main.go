//go:build linux

// Command http measures records by HTTP beside Kafka's protocol, on one broker with its default
// settings. `make bench-http` runs it, and docs/reference/http-produce.md has the method.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"ottla/test/bench/rig"
	"ottla/test/testenv"
)

const (
	partitions      = 6
	connections     = 64 // of single records
	lineConnections = 5  // as many as a producer has requests in flight
	linesARequest   = 1000
)

// A bench is one run, on one broker.
type bench struct {
	binary, dir string
	profiles    string // a directory for the broker's CPU profiles, or empty
	rounds      int
	records     int // of a trial with single records; one with lines has 20 times as many
	broker      *rig.Broker
	http        string // host:port
	topics      int    // created so far
	results     rig.Results
}

func main() {
	b := bench{records: 192_000}
	flag.StringVar(&b.binary, "ottla", "./ottla", "the `binary` to measure")
	flag.StringVar(&b.profiles, "profiles", "", "keep the broker's CPU profile of the first 5 seconds of each trial in this `directory`")
	flag.IntVar(&b.rounds, "rounds", 5, "how often each trial runs; the median counts")
	quick := flag.Bool("quick", false, "only check that it works")
	flag.Parse()
	if *quick {
		b.rounds, b.records = 1, 16_000
	}
	if err := b.run(); err != nil {
		fmt.Fprintln(os.Stderr, "http:", err)
		os.Exit(1)
	}
}

func (b *bench) run() (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if b.dir, err = os.MkdirTemp("", "ottla-bench-http-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(b.dir)) }()
	ports, err := testenv.FreePorts(1)
	if err != nil {
		return err
	}
	b.http = fmt.Sprint("127.0.0.1:", ports[0])
	if b.broker, err = rig.StartOttla(ctx, b.binary, b.dir, "ottla.http.produce.listener="+b.http); err != nil {
		return err
	}
	defer b.broker.Remove()
	defer b.results.Print("Kafka's protocol", "HTTP")
	if err := b.singleRecords(ctx); err != nil {
		return err
	}
	return b.lines(ctx)
}

// event returns a JSON value of 200 bytes.
func event(n int) []byte {
	return fmt.Appendf(nil, `{"id":"%012d","time":"2026-01-02T03:04:05.678Z","level":"info","service":"checkout","user":{"id":%d,"plan":"business"},`+
		`"path":"/api/v1/orders","status":200,"message":"the order was accepted"}`, n, 1_000_000+n*7919%9_000_000)
}

func (b *bench) singleRecords(ctx context.Context) error {
	value := event(1)
	return b.compare(ctx, fmt.Sprintf("one record a request, %d connections: records a second", connections), b.records, float64(b.records),
		func(topic string) error {
			return concurrently(connections, func() error { return produce(ctx, b.broker.Address, topic, value, b.records/connections) })
		},
		func(topic string) error {
			return concurrently(connections, func() error { return post(ctx, b.http, topic, "application/json", value, b.records/connections) })
		})
}

func (b *bench) lines(ctx context.Context) error {
	var body []byte
	for n := range linesARequest {
		body = append(append(body, event(n)...), '\n')
	}
	requests, file := 20*b.records/linesARequest, filepath.Join(b.dir, "lines")
	if err := os.WriteFile(file, bytes.Repeat(body, requests), 0o600); err != nil {
		return err
	}
	return b.compare(ctx, fmt.Sprintf("%d lines a request, beside `ottla produce`: MB/s", linesARequest), requests*linesARequest, float64(requests*len(body))/1e6,
		func(topic string) error {
			in, err := os.Open(file)
			if err != nil {
				return err
			}
			cmd := exec.CommandContext(ctx, b.binary, "produce", topic, "-q", "-b", b.broker.Address)
			cmd.Stdin, cmd.Stderr = in, os.Stderr
			return errors.Join(cmd.Run(), in.Close())
		},
		func(topic string) error {
			return concurrently(lineConnections, func() error { return post(ctx, b.http, topic, "application/x-ndjson", body, requests/lineConnections) })
		})
}

func concurrently(n int, do func() error) error {
	var group errgroup.Group
	for range n {
		group.Go(do)
	}
	return group.Wait()
}

// compare runs two ways to write records in turn, and notes the medians of amount a second, and of
// the broker's CPU time.
func (b *bench) compare(ctx context.Context, name string, records int, amount float64, kafka, http func(topic string) error) error {
	var seconds, cpu [2][]float64
	for range b.rounds {
		for i, write := range []func(string) error{kafka, http} {
			took, used, err := b.trial(ctx, records, write)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			seconds[i], cpu[i] = append(seconds[i], took.Seconds()), append(cpu[i], used)
		}
	}
	median := func(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }
	for i, add := range []func(string, float64){b.results.AddBaseline, b.results.Add} {
		add(name, amount/median(seconds[i]))
		add(fmt.Sprintf("the broker's CPU time for these %d records, ms", records), 1000*median(cpu[i]))
	}
	return nil
}

// trial writes to a new topic, and checks that it has all records.
func (b *bench) trial(ctx context.Context, records int, write func(topic string) error) (took time.Duration, cpuSeconds float64, err error) {
	b.topics++
	topic := fmt.Sprint("trial-", b.topics)
	if err := b.broker.Create(ctx, partitions, topic); err != nil {
		return 0, 0, err
	}
	before, err := b.broker.Usage()
	if err != nil {
		return 0, 0, err
	}
	var profile errgroup.Group
	if b.profiles != "" {
		profile.Go(exec.CommandContext(ctx, "curl", "-sSfo", filepath.Join(b.profiles, topic+".pprof"), b.broker.Console+"/debug/pprof/profile").Run)
	}
	began := time.Now()
	err = write(topic)
	took = time.Since(began)
	after, usageErr := b.broker.Usage()
	if stored := b.broker.Records(ctx, topic); err == nil && stored != int64(records) {
		err = fmt.Errorf("the topic has %d of %d records", stored, records)
	}
	return took, after.CPUSeconds - before.CPUSeconds, errors.Join(err, usageErr, profile.Wait(), b.broker.Command(ctx, "topic", "delete", topic, "--yes"))
}
