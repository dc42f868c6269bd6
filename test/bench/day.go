//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"ottla/test/bench/report"
)

// The workloads of this file measure a small producer and its consumer on network volumes, alone
// and beside the heavy work of an ordinary day.

const (
	// The small producer is measured for besideSeconds, after leadSeconds in which the heavy work
	// gets going. That lasts for heavySeconds.
	leadSeconds, besideSeconds, heavySeconds = 2, 6, 10
	// shipperRate is the MB a second of a log shipper.
	shipperRate = 80
	// The records a second of the small producer, on one node and on three. Three nodes also have
	// slower volumes: on two cores the latency would otherwise be that of waiting for a core.
	smallRate, smallReplicatedRate = 1000, 200
)

// daySettings let compaction and uploads begin as soon as they are switched on.
func (s *session) daySettings() []string {
	if s.name == report.Apache {
		return nil
	}
	return []string{"log.cleaner.backoff.ms=500", "remote.log.storage.system.enable=true", "remote.log.manager.task.interval.ms=500",
		"ottla.remote.url=file://" + s.store()}
}

// day has the steps of one node.
var day = []step{
	{name: "alone", run: func(s *session) { s.undisturbed(func() { s.besideSmall("/alone", smallRate, nil) }) }},
	{name: "shipper", run: func(s *session) {
		s.createTopic("logs", 16, map[string]string{"segment.bytes": daySegmentBytes})
		seconds := s.scaled(heavySeconds * report.VolumeMBs / shipperRate) // enough for the readers
		shipper := s.onLogs("produce", "-acks", "1", "-rate", strconv.Itoa(shipperRate), "-time", s.duration(seconds))
		s.undisturbed(func() { s.besideSmall("/shipper", smallRate, shipper) })
	}},
	{name: "readers", needs: "shipper", run: func(s *session) {
		s.evict("logs")
		s.besideSmall("/readers", smallRate, s.onLogs("fetch", "-drop"))
	}},
	{name: "backfill", run: withoutApache(func(s *session) {
		s.createTopic("history", 16, map[string]string{"cleanup.policy": "compact", "segment.bytes": daySegmentBytes, "min.cleanable.dirty.ratio": "1"})
		s.besideSmall("/backfill", smallRate, s.backfill(16, 4, "-keyed"))
	})},
	{name: "uploads", needs: "shipper", run: withoutApache(func(s *session) {
		s.evict("logs")
		s.besideSmall("/uploads", smallRate, s.alters("logs", "remote.storage.enable", "true"))
		s.awaitIdleVolume()
	})},
	{name: "compaction", needs: "backfill", run: withoutApache(func(s *session) {
		s.evict("history")
		s.besideSmall("/compaction", smallRate, s.alters("history", "min.cleanable.dirty.ratio", "0.01"))
		s.awaitIdleVolume()
	})},
	{name: "keyed", run: func(s *session) { s.keyed("/keyed", 1000, 5000, s.checkpoints) }},
	{name: "one-producer", run: func(s *session) {
		one := []string{"-topic", "one", "-records", "16", "-idempotent"}
		s.warmUp(func() { s.quiet("produce", append(one, "-bytes", s.share(100e6))...) })
		s.measure("/one-producer", "produce", append(one, "-bytes", s.share(250e6))...)
	}},
}

var daySegmentBytes = strconv.Itoa(report.DaySegmentMiB << 20)

// withoutApache skips a step for Apache Kafka. Its backfill ends in the page cache, so the two
// brokers would not do the same work.
func withoutApache(run func(*session)) func(*session) {
	return func(s *session) {
		if s.name != report.Apache {
			run(s)
		}
	}
}

// onLogs returns heavy work that is a command of the load generator on the shipper's topic.
func (s *session) onLogs(command string, flags ...string) func() error {
	return s.runs(command, append(flags, "-topic", "logs", "-partitions", "16", "-conns", "4")...)
}

// replicatedDay has the steps of three nodes.
var replicatedDay = []step{
	{name: "alone", run: func(s *session) { s.besideSmall("/alone", smallReplicatedRate, nil) }},
	{name: "backfill", run: func(s *session) {
		s.quiet("produce", "-topic", "history", "-partitions", "12", "-conns", "6", "-replicas", "3", "-bytes", "1000000")
		s.besideSmall("/backfill", smallReplicatedRate, s.backfill(12, 6))
		s.addEvictions("")
	}},
	{name: "catch-up", needs: "backfill", run: (*session).catchUp},
}

// catchUp measures the small producer while the last node copies the backfill again.
func (s *session) catchUp() {
	const last = 2
	s.evict("history")
	s.cluster[last:].stop(false)
	folders, err := filepath.Glob(filepath.Join(s.cluster[last].Data, "history-*"))
	for _, folder := range folders {
		err = errors.Join(err, os.RemoveAll(folder))
	}
	if err = errors.Join(err, s.revive(last)); err != nil {
		s.fail("/catch-up", "empty", err)
		return
	}
	s.besideSmall("/catch-up", smallReplicatedRate, nil)
	s.awaitIdleVolume()
	s.addEvictions("/catch-up")
}

// addEvictions files the evictions and demotions since the cluster's start.
func (s *session) addEvictions(suffix string) {
	s.add(suffix+"/evictions", map[string]any{"cmd": "evictions", "evictions": float64(s.cluster.countLogged(evictionLine))})
}

// evictionLine matches what ottla logs when it evicts a follower from ISRs or demotes a broker.
var evictionLine = regexp.MustCompile(`node_evicted|node_demoted|evicting it from the ISRs|a broker is sick`)

// scaled returns the seconds of a step of the day. A quick run has one.
func (s *session) scaled(seconds int) int {
	if s.quick {
		return 1
	}
	return seconds
}

// backfill returns heavy work that writes batches of 500 kB with acks=all, as fast as it goes.
func (s *session) backfill(partitions, conns int, flags ...string) func() error {
	bytes := s.share(float64(heavySeconds*s.w.disk.mbs) * 1e6)
	return s.runs("produce", append(flags, "-topic", "history", "-partitions", strconv.Itoa(partitions), "-conns", strconv.Itoa(conns),
		"-records", "500", "-bytes", bytes)...)
}

// runs returns heavy work that is a command of the load generator.
func (s *session) runs(command string, flags ...string) func() error {
	return func() error {
		_, err := s.results(command, flags...)
		return err
	}
}

// alters returns heavy work that a setting of a topic starts.
func (s *session) alters(topic, key, value string) func() error {
	return func() error { return s.alterUntil(topic, key, value, func() bool { return true }) }
}

// evict has the records of a topic read from the volumes again.
func (s *session) evict(topic string) {
	s.sync()
	s.forget(topic)
}

// besideSmall measures a small producer at a rate, and its consumer. heavy, unless it is nil, runs
// beside them. The result also has the throughput of the last node's volume.
func (s *session) besideSmall(suffix string, rate int, heavy func() error) {
	if s.stillCompiling {
		return
	}
	small := []string{"-topic", "small", "-partitions", "50", "-replicas", strconv.Itoa(s.nodes()), "-rate", strconv.Itoa(rate), "-consume"}
	lead, length := time.Duration(s.scaled(leadSeconds))*time.Second, time.Duration(s.scaled(besideSeconds))*time.Second
	s.sync()
	ended, moved := make(chan error, 1), make(chan float64, 1)
	go func() {
		if heavy == nil {
			ended <- nil
			return
		}
		ended <- heavy()
	}()
	go func() {
		time.Sleep(lead)
		moved <- s.disk.throughput(length)
	}()
	results, err := s.results("keyed", append(small, "-warm", lead.String(), "-time", length.String())...)
	mbs := <-moved
	if err = errors.Join(err, <-ended); err != nil {
		s.fail(suffix, "keyed", err)
		return
	}
	results[0]["volume_share"] = mbs / float64(s.w.disk.mbs)
	s.add(suffix, results[0])
}

// awaitIdleVolume waits until the last node's background work is over, for a minute at most.
func (s *session) awaitIdleVolume() {
	const idle = 15 // MB/s; the scrub reads 10
	for range 60 {
		if s.disk.throughput(time.Second) < idle {
			return
		}
	}
	s.fail("", "idle", fmt.Errorf("the volume moves more than %d MB/s for a minute", idle))
}
