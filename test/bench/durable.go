//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"ottla/test/bench/report"
)

// The workloads of this file show what durable acknowledgements cost where they are hardest: small
// batches for many partitions, and a disk with few requests a second.

// warmKeyed lets a JVM compile the code for small batches and their consumers. The usual warm-up
// would fill a volume.
func (s *session) warmKeyed() {
	s.warmUp(func() {
		s.quiet("keyed", "-topic", "warm", "-replicas", strconv.Itoa(s.nodes()), "-rate", "10000", "-consume", "-warm", "0s", "-time", s.duration(s.seconds*2/3))
	})
}

// keyed measures keyed records at a rate, in records of 1 kB a second, on a topic with so many
// partitions. All of them are in use before.
func (s *session) keyed(suffix string, partitions, rate, seconds int) {
	if s.stillCompiling {
		return
	}
	topic := fmt.Sprint("p", partitions)
	if s.nodes() == 1 && partitions > 5000 {
		s.createTopic(topic, partitions, nil)
	}
	flags := []string{"-topic", topic, "-partitions", strconv.Itoa(partitions), "-replicas", strconv.Itoa(s.nodes()), "-rate", strconv.Itoa(rate)}
	s.quiet("keyed", append(flags, "-warm", "0s", "-time", "100ms")...)
	if partitions > 5000 {
		s.awaitLeaderEpochs(topic, partitions)
	}
	if partitions*s.nodes() >= 3000 {
		seconds *= 3 // so that the first checkpoint and the final sync of so many files do not outweigh the other checkpoints
	}
	if s.sync(); rate == 0 {
		flags = append(flags, "-warm", s.duration(s.seconds*2/3))
	}
	s.undisturbed(func() {
		s.measure(fmt.Sprint(suffix, "/", partitions), "keyed", append(flags, "-time", s.duration(seconds))...)
	})
}

// undisturbed takes a measurement again, at most twice, while a virtual machine's host withholds
// more than report.MostStolen of the processors' time. That multiplies the latency of any broker.
func (s *session) undisturbed(measure func()) {
	const repeats = 2
	kept := len(s.lines)
	for i := 0; ; i++ {
		measure()
		if s.quick || i == repeats || !slices.ContainsFunc(s.lines[kept:], report.Line.Disturbed) {
			return
		}
		s.log.Warn("the host withheld CPU time; measuring again", "workload", s.w.name, "broker", s.name)
		s.lines = s.lines[:kept]
		s.sync()
	}
}

// awaitLeaderEpochs waits until all partitions of a topic have a leader-epoch checkpoint. A broker
// writes that once for each leadership. For thousands of partitions it keeps a limited disk busy
// for longer than a measurement takes.
func (s *session) awaitLeaderEpochs(topic string, partitions int) {
	for began := time.Now(); time.Since(began) < 5*time.Minute && s.ctx.Err() == nil; time.Sleep(time.Second) {
		files, _ := filepath.Glob(filepath.Join(s.cluster[0].Data, topic+"-*", "leader-epoch-checkpoint")) // the pattern is valid
		if len(files) == partitions {
			return
		}
	}
}

// keyedSteady returns a workload of 5 MB/s over each number of partitions. A quick run leaves out
// the largest.
func keyedSteady(partitions ...int) func(*session) {
	return func(s *session) {
		s.warmKeyed()
		for _, n := range partitions {
			if !s.quick || n <= 1000 {
				s.keyed("", n, 5000, s.checkpoints)
			}
		}
	}
}

// keyedFlatOut measures as many keyed records as go.
func (s *session) keyedFlatOut() {
	s.warmKeyed()
	for _, n := range []int{100, 1000} {
		s.keyed("", n, 0, s.seconds)
	}
}

// coordinators measures the writes of coordinators: offset commits, and transactions.
func (s *session) coordinators() {
	s.measure("/commit", "commit", "-topic", "t", "-groups", strconv.Itoa(s.conns/5), "-warm", s.duration(s.seconds*2/3), "-time", s.duration(s.checkpoints))
	s.measure("/transactions", "transactions", "-topic", "x", "-partitions", "100", "-conns", "100", "-records", "10",
		"-warm", s.duration(s.seconds*2/3), "-time", s.duration(s.seconds))
}

// powerFailure measures the start after a power failure under a load that keeps the journal full.
func (s *session) powerFailure() {
	topic := []string{"-topic", "p-0", "-partitions", "1000"}
	s.quiet("keyed", append(topic, "-rate", "0", "-warm", "0s", "-time", s.duration(s.seconds*2/3))...)
	journal := s.journalBytes()
	if err := s.disk.powerCycle(func() { s.cluster.stop(true) }); err != nil {
		s.fail("/restart", "ready", err)
		return
	}
	if err := s.revive(0); err != nil {
		s.fail("/restart", "ready", err)
		return
	}
	s.ready("power/restart", "-topic", "p", "-topics", "1", "-partitions", "1000")
	s.add("/journal", map[string]any{"cmd": "journal", "journal_mb": journal / 1e6})
}

// journalBytes returns the size of the first node's journal; 0 if it has none.
func (s *session) journalBytes() float64 {
	info, err := os.Stat(filepath.Join(s.cluster[0].Data, "ottla-journal"))
	if err != nil {
		return 0
	}
	return float64(info.Size())
}

// countWrites begins to count the writes of the first node's volume, if it has one. The function
// that it returns adds them to a result, with those of a final sync, as rates over the time in
// between.
func (s *session) countWrites() func(values map[string]any) error {
	if s.disk == nil || len(s.disk.volumes) == 0 {
		return func(map[string]any) error { return nil }
	}
	s.sync()
	before, err := s.disk.volumes[0].counts()
	began := time.Now()
	return func(values map[string]any) error {
		seconds := time.Since(began).Seconds()
		s.sync()
		after, afterErr := s.disk.volumes[0].counts()
		values["disk_writes_s"], values["disk_mb_s"] = (after.writes-before.writes)/seconds, (after.writtenBytes-before.writtenBytes)/1e6/seconds
		return errors.Join(err, afterErr)
	}
}
