//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/test/bench/report"
	"ottla/test/bench/rig"
	"ottla/test/testenv"
)

// The workloads of this file time each feature beside Apache Kafka, or else the usual tool.
// report/wide.go says which of their figures are judged.

var wide = []workload{
	{name: "features", about: "each feature of one node, through each client", minutes: 13, inTurns: true, probe: true,
		settings: slices.Concat(noDelay, []string{"log.cleaner.backoff.ms=200"}), steps: features},
	{name: "encrypted", about: "produce and fetch over TLS", minutes: 1, inTurns: true, tls: true, steps: []step{{name: "tls", run: (*session).overTLS}}},
	{name: "tiered", about: "uploads to a directory, and reads from there", minutes: 1.5, inTurns: true, ownSettings: (*session).tieredSettings,
		steps: []step{{name: "store", run: (*session).tier}}},
	{name: "move", about: "partitions move between two nodes", minutes: 1.5, inTurns: true, nodes: 2, steps: []step{{name: "all", run: (*session).move}}},
	{name: "registry", about: "the requests of serializers to the schema registry, beside a server of fixed responses", minutes: 0.5, inTurns: true,
		ottlaOnly: true, probe: true, ownSettings: (*session).registrySettings, steps: []step{{name: "schemas", probe: true, run: func(s *session) {
			s.measure("", "registry", "-url", "http://"+s.registry, "-time", s.duration(max(1, s.seconds/3)))
		}}}},
	{name: "mirror", about: "a mirror copies a backlog, beside MirrorMaker 2", minutes: 1.5, alone: func(s *session) {
		s.program("mirror", "backlog", "backlog, MB/s", "CPU with the destination broker, s/GB")
	}},
	{name: "tables", about: "a table takes JSON, beside Iceberg's Connect sink", minutes: 5, alone: func(s *session) {
		s.program("tables", "cpu", "", "CPU from JSON, beside the sink, s/GB")
	}},
}

var features = []step{
	{name: "codecs", probe: true, run: (*session).codecs},
	{name: "librdkafka-produce", run: func(s *session) { s.produceClicks(kcatProduces) }},
	{name: "librdkafka-consume", run: func(s *session) { s.consumeClicks(kcatConsumes) }},
	{name: "java-consume", run: (*session).consumerPerformance},
	{name: "tail", run: (*session).tailing},
	{name: "commits", run: func(s *session) {
		s.measure("", "commit", "-topic", "t", "-groups", strconv.Itoa(s.conns/5), "-warm", "2s", "-time", s.duration(s.seconds))
	}},
	{name: "transactions", run: func(s *session) {
		for _, records := range []string{"1000", "1"} {
			s.measure("/"+records, "transactions", "-topic", "t", "-records", records, "-warm", "1s", "-time", s.duration(max(1, s.seconds/3)))
		}
	}},
	{name: "queue", run: func(s *session) {
		s.quiet("produce", "-topic", "t", "-records", "70", "-record-size", "100", "-bytes", s.share(30e6))
		s.measure("", "queue", "-topic", "t", "-consumers", "9", "-records", "70")
	}},
	{name: "compaction", run: (*session).compaction},
	{name: "partitions", run: func(s *session) {
		s.measure("", "create", "-topic", "m", "-topics", strconv.Itoa(s.topics), "-partitions", "10")
	}},
	{name: "backlog", run: func(s *session) {
		all := []string{"-topic", "t", "-partitions", "300"}
		s.quiet("produce", append(all, "-conns", "4", "-records", "23", "-record-size", "700", "-bytes", s.share(1.2e9))...)
		s.evict("t")
		s.measure("", "fetch", all...)
	}},
	{name: "produce-command", ottlaOnly: true, run: besideKcat((*session).produceClicks, ottlaProduces, kcatProduces)},
	{name: "consume-command", ottlaOnly: true, run: besideKcat((*session).consumeClicks, ottlaConsumes, kcatConsumes)},
	{name: "list-command", ottlaOnly: true, run: besideKcat((*session).listPartitions, ottlaLists, kcatLists)},
}

// overTLS measures large batches in both directions.
func (s *session) overTLS() {
	four := []string{"-topic", "t", "-partitions", "4", "-conns", "4"}
	s.measure("", "produce", append(four, "-bytes", s.amount())...)
	s.measure("/fetch", "fetch", four...)
}

// store is the folder of the broker's tiered storage.
func (s *session) store() string { return filepath.Join(s.work, s.name, "store") }

// tieredSettings let uploads and local retention begin as soon as they are switched on. Apache
// Kafka gets Aiven's plugin, with the cache and the prefetching that its manual recommends.
func (s *session) tieredSettings() []string {
	settings := []string{"remote.log.storage.system.enable=true", "remote.log.manager.task.interval.ms=200", "log.retention.check.interval.ms=500"}
	if s.name != report.Apache {
		return append(settings, "ottla.remote.url=file://"+s.store())
	}
	plugin, err := testenv.RemoteStorage(s.ctx, s.store())
	if err := errors.Join(err, os.MkdirAll(s.store(), 0o755)); err != nil {
		s.fail("", "plugin", err)
	}
	return slices.Concat(settings, plugin, []string{
		"rlmm.config.remote.log.metadata.topic.replication.factor=1", "rlmm.config.remote.log.metadata.topic.min.isr=1",
		"rsm.config.fetch.chunk.cache.class=io.aiven.kafka.tieredstorage.fetch.cache.MemoryChunkCache",
		"rsm.config.fetch.chunk.cache.size=268435456", "rsm.config.fetch.chunk.cache.prefetch.max.size=16777216",
	})
}

// tier measures the upload of a topic's closed segments, and then a consumer that finds them in the
// store only.
func (s *session) tier() {
	const partitions = 3
	segment := number(s.share(50e6)) + 1<<20
	all := []string{"-topic", "t", "-partitions", strconv.Itoa(partitions)}
	s.createTopic("t", partitions, map[string]string{"segment.bytes": fmt.Sprintf("%.0f", segment)})
	s.quiet("produce", append(all, "-bytes", s.share(1.2e9))...)
	s.sync()
	closed, before := s.closedBytes("t"), folderBytes(s.store())
	s.timed("/upload", "upload", func() (amount, error) {
		return amount{bytes: closed}, s.alterUntil("t", "remote.storage.enable", "true", func() bool { return folderBytes(s.store()) >= before+closed })
	})
	if err := s.alterUntil("t", "local.retention.bytes", "1", func() bool { return s.closedBytes("t") == 0 }); err != nil {
		s.fail("/read", "retention", err)
		return
	}
	s.measure("/read", "fetch", all...)
}

// closedBytes returns the size of a topic's segments on the first node, without the last of each
// partition.
func (s *session) closedBytes(topic string) (sum float64) {
	partitions, _ := filepath.Glob(filepath.Join(s.cluster[0].Data, topic+"-*")) // the patterns are valid
	for _, partition := range partitions {
		segments, _ := filepath.Glob(filepath.Join(partition, "*.log"))
		for _, path := range segments[:max(0, len(segments)-1)] {
			sum += folderBytes(path)
		}
	}
	return sum
}

// folderBytes returns the size of the files at a path or below. One that is gone takes nothing.
func folderBytes(path string) (sum float64) {
	_ = filepath.Walk(path, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			sum += float64(info.Size())
		}
		return nil
	})
	return sum
}

// alterUntil changes a setting of a topic, and waits until that has had an effect.
func (s *session) alterUntil(topic, key, value string, done func() bool) error {
	return s.admin(func(ctx context.Context, admin *kadm.Client) error {
		resp, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
		if err != nil || resp[0].Err != nil {
			return errors.Join(err, resp[0].Err)
		}
		return poll(ctx, done)
	})
}

// move measures how each partition of a topic moves to the other of two nodes.
func (s *session) move() {
	bytes := s.share(1.2e9)
	s.quiet("produce", "-topic", "t", "-partitions", "14", "-conns", "4", "-bytes", bytes)
	s.sync()
	s.timed("", "move", func() (amount, error) { return amount{bytes: number(bytes)}, s.admin(swapReplicas) })
}

func swapReplicas(ctx context.Context, admin *kadm.Client) error {
	topics, err := admin.ListTopics(ctx, "t")
	if err != nil {
		return err
	}
	var swapped kadm.AlterPartitionAssignmentsReq
	topics.EachPartition(func(p kadm.PartitionDetail) { swapped.Assign("t", p.Partition, []int32{3 - p.Leader}) })
	altered, err := admin.AlterPartitionAssignments(ctx, swapped)
	if err := errors.Join(err, altered.Error()); err != nil {
		return err
	}
	return poll(ctx, func() bool {
		moving, err := admin.ListPartitionReassignments(ctx, topics.TopicsSet())
		return err == nil && len(moving) == 0
	})
}

// registrySetting is the key that gives ottla, or the probe, a schema registry.
const registrySetting = "ottla.schema.registry.listener="

func (s *session) registrySettings() []string {
	ports, err := testenv.FreePorts(1)
	if err != nil {
		s.fail("", "port", err)
		return nil
	}
	s.registry = fmt.Sprint("127.0.0.1:", ports[0])
	return []string{registrySetting + s.registry}
}

// program runs a part of the benchmark of a single feature, and files two of its rows: MB a second,
// unless that is "", and CPU seconds for each GB.
func (s *session) program(name, part, throughput, cpu string) {
	cmd := exec.CommandContext(s.ctx, "go", "run", "ottla/test/bench/"+name, "-ottla", s.binary, "-parts", part, "-quick="+strconv.FormatBool(s.quick))
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		s.fail("", name, err)
		return
	}
	rows := rig.ParseResults(string(out))
	for i, party := range []string{report.Tool, report.Ottla} {
		values := map[string]any{"cmd": name, "broker_cpu_s_per_gb": rows[cpu][i]}
		if throughput != "" {
			values["mb_s"] = rows[throughput][i]
		}
		s.name = party
		s.add("", values)
	}
}
