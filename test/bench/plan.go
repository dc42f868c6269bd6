//go:build linux

package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"golang.org/x/sys/unix"

	"ottla/test/bench/report"
)

// A workload is what WORKLOADS names: a series of measurements on one fresh broker, each round.
type workload struct {
	name        string
	about       string
	minutes     float64                 // a round with both brokers, at the default sizes, on 2 quiet cores
	nodes       int                     // of the broker; 0: one
	settings    []string                // of the broker, key=value
	ownSettings func(*session) []string // further ones, which depend on the broker
	loadsNodes  bool                    // all nodes are under load, so Apache Kafka is measured only if the machine fits their JVMs
	disk        diskKind                // that has its data
	tls         bool                    // clients talk TLS
	ottlaOnly   bool                    // Apache Kafka is not measured
	own         bool                    // only ottla is measured, and its console is on
	cached      bool                    // ottla is measured a second time with ottla.acks.durable=false
	client      bool                    // a broker that stores nothing is measured, too: what the client alone takes
	probe       bool                    // a server that does only the unavoidable work is measured, too
	floor       bool                    // a cluster that does only the unavoidable work is measured, too
	limits      bool                    // the machine's limits are measured, too
	sendfile    int                     // sendfile without a broker over so many connections is measured, too; 0: not
	once        bool                    // one call of alone measures all rounds
	inTurns     bool                    // the brokers keep running, and take turns in each step; there is no run
	alone       func(*session)          // measures without a broker, or starts its own; the rest is then empty
	run         func(*session)          // may be nil
	steps       []step                  // follow run
}

// A step is a case of a workload that can be measured alone, as WORKLOADS=workload/step.
type step struct {
	name  string
	needs string // an earlier step, whose records this one uses
	run   func(*session)
	// Of a workload in turns: whether its probe takes part, and whether Apache Kafka does not.
	probe, ottlaOnly bool
}

// duration estimates how long all rounds of the workload take in a run with these options.
func (w *workload) duration(o options) time.Duration {
	minutes := w.minutes * float64(o.rounds)
	switch {
	case o.baseline == "":
	case w.ottlaOnly || w.own:
		minutes *= 2
	default:
		minutes *= 1.3 // Apache Kafka takes most of the time
	}
	return time.Duration(minutes * float64(time.Minute))
}

// A scale is what a run's size decides beside rounds and bytes.
type scale struct {
	topics      int // of 10 partitions
	conns       int
	seconds     int     // of a measurement at a fixed rate
	checkpoints int     // seconds of one that has to hold several checkpoints of the journal
	fraction    float64 // of amounts that BYTES does not decide
	partitions  []int
	connections []int
}

var (
	full  = scale{topics: 100, conns: 5000, seconds: 15, checkpoints: 40, fraction: 1, partitions: []int{10, 100, 1000, 10000}, connections: []int{10, 100, 1000, 5000}}
	quick = scale{topics: 5, conns: 100, seconds: 2, checkpoints: 2, fraction: 1. / 64, partitions: []int{10, 100}, connections: []int{10, 100}}
)

// plan has all workloads in the order of a run. Those on network volumes come last, since the run
// gives up its hold on the machine's memory for them.
var plan = slices.Concat(onMachine, wide, sickWorkloads(), onVolumes)

var onMachine = []workload{
	{name: report.Start, about: "an empty node: the time until it stores a record, and its idle memory", minutes: 0.3},
	{name: "bulk", about: "produce and catch-up fetch, 1 connection, 1 partition", minutes: 1.8, probe: true, limits: true, sendfile: 1, run: func(s *session) {
		s.warm()
		s.measure("", "produce", "-topic", "t", "-bytes", s.amount())
		s.readBack(1, 1)
	}},
	{name: "bulk16", about: "the same with 4 connections and 16 partitions", minutes: 1.6, limits: true, sendfile: 4, run: func(s *session) {
		s.warm()
		s.measure("", "produce", "-topic", "t", "-partitions", "16", "-conns", "4", "-bytes", s.amount())
		s.readBack(16, 4)
	}},
	{name: "idempotent", about: "produce with sequence numbers, 4 connections", minutes: 1.4, run: func(s *session) {
		s.warm()
		s.measure("", "produce", "-topic", "t", "-idempotent", "-partitions", "4", "-conns", "4", "-bytes", s.amount())
	}},
	{name: "codecs", about: "produce batches in each codec, 4 connections", minutes: 2.5, probe: true, run: (*session).codecs},
	{name: report.Guarantees, about: "three loads on one node: both brokers sync, neither does, and their defaults", minutes: 3,
		settings: noDelay, inTurns: true, cached: true, probe: true, steps: guarantees},
	{name: "small", about: "one record of 100 B a request", minutes: 0.9, run: func(s *session) {
		one := []string{"-record-size", "100", "-records", "1", "-partitions", "4", "-conns", "4", "-inflight", "64"}
		s.quiet("produce", append(one, "-topic", "warm", "-bytes", s.share(60e6))...)
		s.measure("", "produce", append(one, "-topic", "t", "-bytes", s.share(30e6))...)
	}},
	{name: "steady", about: "50 MB/s: latency and CPU at a fixed load", minutes: 1.7, run: func(s *session) {
		s.warm()
		s.measure("", "produce", append(s.steady(s.seconds), "-topic", "t", "-partitions", "4", "-conns", "2")...)
	}},
	{name: "keyed-unlimited", about: "5 MB/s of keyed records on the machine's disk", minutes: 3.3, ottlaOnly: true, cached: true, run: keyedSteady(100, 1000)},
	{name: report.KeyedReplicated, about: "keyed records on three replicas, beside the floor: four rates, in the first minute and after it", minutes: 2.1, nodes: 3,
		settings: append([]string{"min.insync.replicas=2"}, noDelay...), ottlaOnly: true, floor: true, run: (*session).keyedReplicated},
	{name: "e2e-1k", about: "1,000 × 100 B/s to a tailing consumer", minutes: 1.8, run: func(s *session) {
		s.warm()
		s.measure("", "e2e", "-topic", "t", "-rate", "1000", "-record-size", "100", "-time", s.duration(s.seconds))
	}},
	{name: "e2e-10k", about: "10,000 × 1 kB/s to a tailing consumer", minutes: 1.8, run: func(s *session) {
		s.warm()
		s.measure("", "e2e", append(tenThousand(s.duration(s.seconds)), "-topic", "t", "-partitions", "4")...)
	}},
	{name: "meta", about: "1,000 partitions: created, used, restarted", minutes: 0.7, run: func(s *session) {
		topics := strconv.Itoa(s.topics)
		s.measure("", "create", "-topic", "m", "-topics", topics, "-partitions", "10")
		s.restart(false)
		s.ready("meta/restart", "-topic", "m", "-topics", topics, "-partitions", "10", "-settle", "2s")
	}},
	{name: "conns", about: "5,000 idle connections, each used once", minutes: 0.5, run: func(s *session) {
		s.measure("", "conns", "-topic", "t", "-partitions", "4", "-conns", strconv.Itoa(s.conns))
	}},
	{name: "crash", about: "kill -9 after fresh data, restart, all read again", minutes: 0.9, run: func(s *session) {
		sent := s.quiet("produce", "-topic", "t", "-partitions", "4", "-conns", "4", "-bytes", s.amount())
		s.restart(true)
		s.ready("crash/restart", "-topic", "t-crash")
		s.quiet("fetch", "-topic", "t", "-partitions", "4", "-check", "-records", strconv.Itoa(int(sent["records"])))
	}},
	{name: "fsync-64k", about: "fsync on every ack, 64 KiB batches, 16 connections and partitions", minutes: 1.2, limits: true,
		settings: []string{"log.flush.interval.messages=1"}, run: func(s *session) { // warmed by its own kind: the usual warm-up would take minutes
			all := []string{"-conns", "16", "-inflight", "1", "-partitions", "16"}
			s.quiet("produce", append(all, "-topic", "warm", "-bytes", s.share(512<<20))...)
			s.measure("", "produce", append(all, "-topic", "t", "-bytes", s.share(1<<30))...)
		}},
	{name: "fsync-1k", about: "fsync on every ack, one record of 1 kB, 16 connections, 1 partition", minutes: 1.1,
		settings: []string{"log.flush.interval.messages=1"}, run: func(s *session) {
			all := []string{"-conns", "16", "-inflight", "1", "-partitions", "1", "-records", "1"}
			s.quiet("produce", append(all, "-topic", "warm", "-bytes", s.share(15e6))...)
			s.measure("", "produce", append(all, "-topic", "t", "-bytes", s.share(30e6))...)
		}},
	{name: "rolling", about: "steady, while segments roll, indexes flush and retention deletes", minutes: 2.0,
		settings: []string{"log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=0"}, run: (*session).rolling},
	{name: "tail", about: "10,000 × 1 kB/s to no, one and ten consumers of one partition", minutes: 3.1, run: (*session).tailing},
	{name: "partitions", about: "50 MB/s over 10 to 10,000 partitions", minutes: 5.6, client: true, run: (*session).byPartitions},
	{name: "connections", about: "50 MB/s from 10 to 5,000 connections", minutes: 4.5, client: true, run: (*session).byConnections},
	{name: "commit-classic", about: "1,000 groups × 4 members that commit every second, classic protocol", minutes: 3.2, settings: noDelay, run: func(s *session) { s.commits("classic") }},
	{name: "commit-consumer", about: "the same under the protocol of KIP-848", minutes: 3.2, settings: noDelay, run: func(s *session) { s.commits("consumer") }},
	{name: "rebalance-classic", about: "a group of 500 members: its start, and a rolling restart, classic protocol", minutes: 3, settings: noDelay, run: func(s *session) { s.rebalances("classic") }},
	{name: "rebalance-consumer", about: "the same under the protocol of KIP-848", minutes: 4, settings: noDelay, run: func(s *session) { s.rebalances("consumer") }},
	{name: "transactions", about: "commits of 1,000 records and of one, and the same batches without transactions", minutes: 2.9, run: func(s *session) {
		s.warm()
		for _, records := range []string{"1000", "1"} {
			size := []string{"-records", records, "-warm", s.duration(s.seconds / 3), "-time", s.duration(s.seconds)}
			s.measure("/"+records+"-plain", "transactions", append(size, "-topic", "plain", "-plain")...)
			s.measure("/"+records, "transactions", append(size, "-topic", "t")...)
		}
	}},
	{name: "queue", about: "a share group of 1,000 consumers on one partition: a backlog, and 10,000 records a second", minutes: 29, run: (*session).queue,
		settings: []string{"group.share.max.size=1000", "group.share.partition.max.record.locks=10000", "group.share.max.partition.max.record.locks=10000"}},
	{name: "tls", about: "over TLS: produce and fetch with 4 connections, and 5,000 handshakes", minutes: 2.5, tls: true, run: func(s *session) {
		s.warm()
		s.overTLS()
		s.quiet("conns", "-topic", "c", "-conns", strconv.Itoa(s.conns))
		s.measure("/conns", "conns", "-topic", "c", "-conns", strconv.Itoa(s.conns))
	}},
	{name: "compaction", about: "a log of keyed records is compacted, alone and beside the steady 50 MB/s", minutes: 3, settings: []string{"log.cleaner.backoff.ms=1000"}, run: (*session).compaction},
	{name: "cold", about: "1,000 × 100 B/s to a tailing consumer, alone and while another one reads 4 GiB from the disk", minutes: 2.5, run: (*session).cold},
	{name: "replicated", about: "three nodes, three replicas: acks=1, acks=all, and steady 50 MB/s", minutes: 2.5, nodes: 3, loadsNodes: true, cached: true, run: func(s *session) {
		s.warm()
		three := []string{"-replicas", "3", "-partitions", "12", "-conns", "6"}
		s.measure("/acks-1", "produce", append(three, "-topic", "one", "-acks", "1", "-bytes", s.amount())...)
		s.sync() // so that no measurement writes back the records of the one before
		s.measure("/acks-all", "produce", append(three, "-topic", "all", "-bytes", s.amount())...)
		s.sync()
		s.measure("/steady", "produce", append(s.steady(s.seconds), append(three, "-topic", "steady")...)...)
	}},
	{name: "failover", about: "three nodes, of which one is killed or stopped", minutes: 1.7, nodes: 3, run: (*session).failover},
	{name: "inner", about: "Go benchmarks of inner parts, with allocations", minutes: 1.2, alone: (*session).inner},
}

var onVolumes = []workload{
	{name: "day-xfs", about: "a small producer beside heavy work, and small batches, on a network volume", minutes: 6, disk: xfsVolume,
		settings: noDelay, ownSettings: (*session).daySettings, run: (*session).warmKeyed, steps: day},
	{name: "day-ext4", about: "the same on ext4, with a large read-ahead", minutes: 3, disk: ext4Volume, ottlaOnly: true,
		settings: noDelay, ownSettings: (*session).daySettings, run: (*session).warmKeyed, steps: day},
	{name: "day-replicated", about: "a small producer beside a backfill and a node that catches up, on three volumes", minutes: 1, nodes: 3, disk: slowVolume,
		ottlaOnly: true, settings: noDelay, steps: replicatedDay},
	{name: "beside", about: "20 MB/s on a network volume: alone, beside a batch job under `ottla beside`, and beside that job on its own", minutes: 1.4, disk: xfsVolume, own: true, run: (*session).beside},
	{name: "power", about: "the start after a power failure under keyed records, on a network volume", minutes: 2, disk: ext4Volume, run: (*session).powerFailure},
	{name: "keyed", about: "5 MB/s of keyed records over 1 to 10,000 partitions, on a network volume", minutes: 17, disk: xfsVolume, settings: noDelay, run: keyedSteady(1, 10, 100, 1000, 10000)},
	{name: "keyed-flat-out", about: "as many keyed records as go, over 100 and 1,000 partitions, on a network volume", minutes: 4, disk: xfsVolume, settings: noDelay, run: (*session).keyedFlatOut},
	{name: "coordinators", about: "4,000 offset commits a second, and 100 transactional producers, on a network volume", minutes: 3, disk: xfsVolume, settings: noDelay, run: (*session).coordinators},
}

// noDelay has a group's first rebalance wait for nobody, as where brokers are tried out.
var noDelay = []string{"group.initial.rebalance.delay.ms=0"}

// publishedSet names the workloads of the performance page.
const publishedSet = "published"

// sets are names for several workloads.
var sets = map[string][]string{
	publishedSet: {report.Start, "guarantees", "keyed-replicated", "failover", "sick-follower-frozen", "sick-leader-frozen", "sick-leader-disk-stalled",
		"day-xfs", "day-replicated", "beside"},
	"wide":       {report.Guarantees, "crash", "rebalance-classic"},
	"throughput": {"bulk", "bulk16", "idempotent", "codecs", "guarantees", "small"},
	"latency":    {"steady", "rolling", "e2e-1k", "e2e-10k", "tail"},
	"durable":    {"keyed", "keyed-flat-out", "keyed-unlimited", "keyed-replicated", "coordinators", "power"},
	"day":        {"day-xfs", "day-ext4", "day-replicated"},
	"fsync":      {"fsync-64k", "fsync-1k"},
	"lifecycle":  {report.Start, "meta", "conns", "crash"},
	"curves":     {"partitions", "connections"},
	"cluster":    {"replicated", "failover"},
	"groups":     {"commit-classic", "commit-consumer", "rebalance-classic", "rebalance-consumer"},
}

func init() {
	for _, w := range wide {
		sets["wide"] = append(sets["wide"], w.name)
	}
	sets[publishedSet] = append(sets[publishedSet], sets["wide"][1:]...) // it has the guarantees
	for _, w := range sickWorkloads() {
		sets["sick"] = append(sets["sick"], w.name)
	}
	for _, w := range plan {
		sets["all"] = append(sets["all"], w.name)
	}
}

// choose returns the workloads that names, separated by spaces, stand for, in the order of the
// plan. A name is that of a set, of a workload, or workload/step.
func choose(names string) (chosen []workload, err error) {
	wanted := map[string]bool{}
	for _, n := range strings.Fields(names) {
		if members, ok := sets[n]; ok {
			for _, m := range members {
				wanted[m] = true
			}
		} else if slices.ContainsFunc(plan, func(w workload) bool { return w.name == n || slices.Contains(w.stepNames(), n) }) {
			wanted[n] = true
		} else {
			return nil, fmt.Errorf("there is no workload %q; bench -list shows which there are", n)
		}
	}
	for _, w := range plan {
		if !wanted[w.name] {
			w.steps = w.wantedSteps(wanted)
		}
		if wanted[w.name] || len(w.steps) > 0 {
			chosen = append(chosen, w)
		}
	}
	if len(chosen) == 0 {
		return nil, fmt.Errorf("no workload is named; bench -list shows which there are")
	}
	return chosen, nil
}

// stepNames returns the workload's steps as WORKLOADS names them.
func (w *workload) stepNames() (names []string) {
	for _, s := range w.steps {
		names = append(names, w.name+"/"+s.name)
	}
	return names
}

// wantedSteps returns the steps whose names are wanted, and the steps that they need.
func (w *workload) wantedSteps(wanted map[string]bool) (steps []step) {
	needed := map[string]bool{}
	for _, s := range slices.Backward(w.steps) {
		if wanted[w.name+"/"+s.name] || needed[s.name] {
			needed[s.needs] = true
			steps = slices.Insert(steps, 0, s)
		}
	}
	return steps
}

func list(out io.Writer) error {
	t := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "WORKLOAD\tMINUTES A ROUND\t")
	of := map[string]float64{}
	for _, w := range plan {
		of[w.name] = w.minutes
		fmt.Fprintf(t, "%s\t%.1f\t%s\n", w.name, w.minutes, w.about)
		for _, name := range w.stepNames() {
			fmt.Fprintf(t, "  %s\t\t\n", name)
		}
	}
	fmt.Fprintln(t, "\nSET\t\t")
	for _, name := range []string{publishedSet, "wide", "throughput", "latency", "durable", "day", "fsync", "lifecycle", "curves", "cluster", "groups", "sick", "all"} {
		sum := 0.0
		for _, m := range sets[name] {
			sum += of[m]
		}
		fmt.Fprintf(t, "%s\t%.1f\t%s\n", name, sum, strings.Join(sets[name], " "))
	}
	return t.Flush()
}

// codecs measures batches in each codec, which the broker decompresses to validate them.
func (s *session) codecs() {
	each := func(run func(codec string, flags ...string)) {
		for _, codec := range []string{"gzip", "snappy", "lz4", "zstd"} {
			run(codec, "-topic", codec, "-codec", codec, "-partitions", "4", "-conns", "4")
		}
	}
	s.warmUp(func() {
		each(func(_ string, flags ...string) { s.quiet("produce", append(flags, "-bytes", s.share(100e6))...) })
	})
	each(func(codec string, flags ...string) {
		s.measure("/"+codec, "produce", append(flags, "-bytes", s.share(400e6))...)
		s.sync()
	})
}

// amount is the bytes to each throughput measurement.
func (s *session) amount() string { return strconv.FormatInt(s.size, 10) }

// readBack reads as consumers would, without copies, then checks each byte. Both brokers have
// the records in the page cache, whatever writing them has left there.
func (s *session) readBack(partitions, conns int) {
	if s.client() {
		return
	}
	all := []string{"-topic", "t", "-partitions", strconv.Itoa(partitions)}
	for range 2 { // the kernel keeps what is read twice
		s.eachSegment("t", func(f *os.File) error {
			_, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{f}, make([]byte, 1<<20))
			return err
		})
	}
	s.measure("/fetch", "fetch", append(all, "-conns", strconv.Itoa(conns))...)
	s.measure("/fetch-drop", "fetch", append(all, "-conns", strconv.Itoa(conns), "-drop")...)
	s.quiet("fetch", append(all, "-check")...)
}

func (s *session) commits(protocol string) {
	size := []string{"-groups", "1000", "-warm", "20s", "-time", "60s"}
	if s.quick {
		size = []string{"-groups", "10", "-warm", "1s", "-time", "2s"}
	}
	s.measure("", "commit", append(size, "-topic", "t", "-protocol", protocol)...)
}

func (s *session) rebalances(protocol string) {
	size := []string{"-members", "500", "-partitions", "1000"}
	if s.quick {
		size = []string{"-members", "10", "-partitions", "20"}
	}
	s.measure("", "rebalance", append(size, "-topic", "t", "-protocol", protocol)...)
}

// queue has each consumer hold ten records at a time, so that 10,000 can be in flight.
func (s *session) queue() {
	group := []string{"-consumers", strconv.Itoa(s.conns / 5), "-records", "10"}
	s.quiet("produce", "-topic", "backlog", "-partitions", "1", "-conns", "1", "-records", "10", "-record-size", "100", "-bytes", s.share(30e6))
	s.quiet("queue", append(group, "-topic", "backlog")...)
	s.measure("/backlog", "queue", append(group, "-topic", "backlog")...)
	s.measure("/working", "queue", append(group, "-topic", "backlog", "-work", "250ms")...)
	s.measure("/steady", "queue", append(group, "-topic", "t", "-rate", "10000", "-time", s.duration(s.seconds))...)
}

const steadyRate = 50 // MB/s

func (s *session) steady(seconds int) []string {
	return []string{"-rate", strconv.Itoa(steadyRate), "-time", s.duration(seconds)}
}

func (s *session) duration(seconds int) string {
	return (time.Duration(seconds) * time.Second).String()
}

func tenThousand(length string) []string {
	return []string{"-rate", "10000", "-record-size", "1000", "-records", "10", "-time", length}
}

// rolling is steady on a topic of small segments, and proves that retention kept up.
func (s *session) rolling() {
	const lead = 5 // seconds before the measurement, so that deleting has begun
	s.warm()
	s.createTopic("t", 4, map[string]string{"segment.bytes": "8388608", "retention.bytes": "16777216", "file.delete.delay.ms": "1000"})
	flags := []string{"-topic", "t", "-partitions", "4", "-conns", "2"}
	s.quiet("produce", append(s.steady(lead), flags...)...)
	if !s.measure("", "produce", append(s.steady(s.seconds), flags...)...) {
		return
	}
	produced := float64(steadyRate * (lead + s.seconds))
	kept := 0.0
	for began := time.Now(); time.Since(began) < 15*time.Second; time.Sleep(200 * time.Millisecond) {
		if kept = s.stored("t") / 1e6; kept < produced/2 {
			s.add("/kept", map[string]any{"cmd": "kept", "kept_mb": kept, "produced_mb": produced})
			return
		}
	}
	s.fail("/kept", "kept", fmt.Errorf("%.0f of %.0f MB are still there: retention did not delete", kept, produced))
}

// compaction measures how fast a log is compacted, and what others feel of it.
func (s *session) compaction() {
	s.warm()
	segment := "67108864"
	if s.quick {
		segment = "1048576"
	}
	fill := func(topic string) {
		s.createTopic(topic, 1, map[string]string{"cleanup.policy": "compact", "segment.bytes": segment, "min.cleanable.dirty.ratio": "1"}) // of which nothing is compacted
		s.quiet("produce", "-topic", topic, "-keyed", "-conns", "1", "-inflight", "20", "-bytes", s.amount())
		s.sync()
	}
	begin := []string{"-data", s.cluster[0].Data, "-quiet", "4s", "-set", "min.cleanable.dirty.ratio=0.01"}
	fill("alone")
	s.measure("", "settle", append(begin, "-topic", "alone")...)
	fill("beside")
	done := make(chan error, 1)
	go func() {
		_, err := s.results("settle", append(begin, "-topic", "beside")...)
		done <- err
	}()
	s.measure("/steady", "produce", append(s.steady(s.seconds), "-topic", "t", "-partitions", "4", "-conns", "2")...)
	if err := <-done; err != nil {
		s.fail("/steady", "settle", err)
	}
}

// cold measures what a tailing consumer feels of another one that reads what is not in memory.
func (s *session) cold() {
	s.warm()
	s.quiet("produce", "-topic", "past", "-partitions", "4", "-conns", "4", "-bytes", s.share(4<<30))
	tail := []string{"-topic", "t", "-rate", "1000", "-record-size", "100", "-time", s.duration(s.seconds)}
	s.measure("/alone", "e2e", tail...)
	s.sync()
	s.forget("past")
	other := make(chan error, 1)
	go func() { // at 200 MB/s it outlives e2e's three seconds of warm-up and its measurement
		_, err := s.results("fetch", "-topic", "past", "-partitions", "4", "-drop", "-rate", "200")
		other <- err
	}()
	s.measure("", "e2e", tail...)
	if err := <-other; err != nil {
		s.fail("", "fetch", err)
	}
}

// forget has the kernel drop a topic's records from memory. They are on the disk.
func (s *session) forget(topic string) {
	s.eachSegment(topic, func(f *os.File) error { return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) })
}

// eachSegment changes what the page cache has of a topic's segments, on all nodes.
func (s *session) eachSegment(topic string, change func(*os.File) error) {
	files, err := filepath.Glob(filepath.Join(filepath.Dir(s.cluster[0].Data), "node*", topic+"-*", "*.log"))
	if err != nil {
		panic(err) // the pattern is ours
	}
	for _, path := range files {
		f, err := os.Open(path)
		if err == nil {
			err = errors.Join(change(f), f.Close())
		}
		if err != nil {
			s.log.Warn("the page cache may not be as intended", "why", err)
		}
	}
}

// stored is how many bytes the partitions of a topic take on disk.
func (s *session) stored(topic string) (sum float64) {
	files, err := filepath.Glob(filepath.Join(s.cluster[0].Data, topic+"-*", "*.log*"))
	if err != nil {
		panic(err) // the pattern is ours
	}
	for _, f := range files {
		sum += folderBytes(f)
	}
	return sum
}

// tailing measures the same stream with no, one and ten consumers. One consumer is e2e's own; the
// others only read.
func (s *session) tailing() {
	s.warm()
	s.createTopic("t", 1, nil)
	// The batches of e2e: ten records of 1,000 bytes make some 10.13 kB.
	s.measure("/0", "produce", "-topic", "t", "-partitions", "1", "-conns", "1", "-records", "10", "-rate", "10.13", "-time", s.duration(s.seconds))
	one := append(tenThousand(s.duration(s.seconds)), "-topic", "t", "-partitions", "1")
	s.measure("/1", "e2e", one...)
	others := make(chan error, 1)
	go func() { // it outlives e2e's three seconds of warm-up and its measurement
		_, err := s.results("fetch", "-topic", "t", "-partitions", "1", "-fanout", "-conns", "9", "-tail", s.duration(s.seconds+6))
		others <- err
	}()
	s.measure("/10", "e2e", one...)
	if err := <-others; err != nil {
		s.fail("/10", "fetch", err)
	}
}

// curveBatch is the most that a batch of the scaling curves takes, in bytes. They are small, so
// that each of 10,000 partitions is written to several times.
const curveBatch = 16 << 10

// firstFlush is how long after its first records a partition may still be made: its first flush
// writes the leader epochs, once and for all. What is measured is partitions that are in use.
const firstFlush = 5 * time.Second

func (s *session) byPartitions() {
	s.warm()
	for _, n := range s.partitions {
		topic := fmt.Sprint("p", n)
		s.createTopic(topic, n, nil)
		flags := []string{"-topic", topic, "-partitions", strconv.Itoa(n), "-conns", "4", "-records", "16"}
		s.quiet("produce", append(flags, "-bytes", strconv.Itoa(n*curveBatch))...) // each once
		time.Sleep(firstFlush)
		s.sync()
		s.measure(fmt.Sprint("/", n), "produce", append(s.steady(s.seconds), flags...)...)
	}
}

func (s *session) byConnections() {
	s.warm()
	s.createTopic("t", 10, nil)
	for _, n := range s.connections {
		s.measure(fmt.Sprint("/", n), "produce", "-topic", "t", "-partitions", "10", "-conns", strconv.Itoa(n), "-records", "16",
			"-rate", strconv.Itoa(steadyRate), "-warm", "5s", "-time", s.duration(s.seconds))
	}
}
