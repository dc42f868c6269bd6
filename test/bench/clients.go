//go:build linux

package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"

	"ottla/test/bench/clicks"
	"ottla/test/bench/report"
	"ottla/test/testenv"
)

// The workloads of this file use the clients that users have: Java's, librdkafka through kcat, and
// ottla's commands. Each client is a new process, as it is for the users of these tools.

// clickPartitions and clickRecords are the size of a topic of JSON. Nothing was tuned to it.
const clickPartitions, clickRecords = 7, 900_000

// producerSummary matches the tool's last line. Those of its progress have no percentiles.
var producerSummary = regexp.MustCompile(`(?m)^(\d+) records sent, ([\d.]+) records/sec .* 99\.9th`)

// producerPerformance files the MB of values a second of Kafka's own producer test: 300,000 records
// of 1 KiB, with the Java client's defaults.
func (s *session) producerPerformance(suffix, topic, acks string) {
	const recordBytes = 1024
	records := s.share(300_000)
	s.timed(suffix, "ProducerPerformance", func() (amount, error) {
		out, err := s.javaTool("ProducerPerformance", "--topic", topic, "--num-records", records, "--record-size", strconv.Itoa(recordBytes),
			"--throughput", "-1", "--command-property", "bootstrap.servers="+s.cluster[0].Address(), "acks="+acks)
		summary := producerSummary.FindStringSubmatch(out)
		if err != nil || summary == nil || summary[1] != records {
			return amount{}, fmt.Errorf("it did not send %s records: %s", records, out)
		}
		count, rate := number(records), number(summary[2])
		return amount{bytes: count * recordBytes, seconds: count / rate}, nil
	})
}

// consumerSummary matches the tool's figures. The groups are the records, and the milliseconds
// after the rebalance.
var consumerSummary = regexp.MustCompile(`(?m)^[\d: -]+, [\d: -]+, [\d.]+, [\d.]+, (\d+), [\d.]+, \d+, (\d+), `)

// consumerPerformance files the MB of values a second of Kafka's own consumer test, on JSON.
func (s *session) consumerPerformance() {
	file := s.fillWithClicks()
	s.timed("", "ConsumerPerformance", func() (amount, error) {
		records := s.share(clickRecords)
		out, err := s.javaTool("ConsumerPerformance", "--topic", "t", "--num-records", records, "--bootstrap-server", s.cluster[0].Address())
		summary := consumerSummary.FindStringSubmatch(out)
		if err != nil || summary == nil || summary[1] != records {
			return amount{}, fmt.Errorf("it did not read %s records: %s", records, out)
		}
		return amount{bytes: file.bytes, seconds: number(summary[2]) / 1000}, nil
	})
}

// number parses what a pattern has matched as one.
func number(text string) float64 {
	x, _ := strconv.ParseFloat(text, 64)
	return x
}

func (s *session) javaTool(name string, args ...string) (output string, err error) {
	jars, err := testenv.KafkaJars(s.ctx)
	if err != nil {
		return "", err
	}
	out, err := testenv.Java(s.ctx, jars, "", []string{"-Duser.language=en"}, "org.apache.kafka.tools."+name, args...).CombinedOutput()
	return string(out), err
}

// A clickFile has a key, a space and a JSON value on each line.
type clickFile struct {
	path  string
	bytes float64
}

// clicks returns the file of the session's size, which the first call writes.
func (s *session) clicks() clickFile {
	records := s.share(clickRecords)
	f := clickFile{path: filepath.Join(s.work, "clicks-"+records)}
	info, err := os.Stat(f.path)
	if err != nil {
		if err = writeClicks(f.path, int64(number(records))); err == nil {
			info, err = os.Stat(f.path)
		}
	}
	if err != nil {
		s.fail("", "clicks", err)
		return f
	}
	f.bytes = float64(info.Size())
	return f
}

func writeClicks(path string, records int64) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(file)
	for n := range records {
		fmt.Fprintf(out, "%d %s\n", n, clicks.JSON(n, len(clicks.TextFields)))
	}
	return errors.Join(out.Flush(), file.Sync(), file.Close())
}

// The command lines of the clients. Each that consumes or lists prints a line for each record or
// partition.
const (
	kcatProduces  = `kcat -b $BROKER -P -t t -K ' ' <$CLICKS`
	kcatConsumes  = `kcat -b $BROKER -C -t t -q -c $RECORDS -f '%k %s\n'`
	kcatLists     = `kcat -b $BROKER -L -t t | grep ' partition '`
	ottlaProduces = `$OTTLA produce t -b $BROKER -z none -f '%k %v\n' <$CLICKS >/dev/null`
	ottlaConsumes = `$OTTLA consume t -b $BROKER -n $RECORDS -f '%k %v\n'`
	ottlaLists    = `$OTTLA partition list t -b $BROKER | grep '^t '`
)

// fillWithClicks writes the clicks to a new topic.
func (s *session) fillWithClicks() clickFile {
	s.createTopic("t", clickPartitions, nil)
	if err := s.shell(kcatProduces, 0); err != nil {
		s.fail("", "kcat", err)
	}
	s.sync()
	return s.clicks()
}

// produceClicks and consumeClicks file a command line that moves the clicks.
func (s *session) produceClicks(line string) {
	s.createTopic("t", clickPartitions, nil)
	file := s.clicks()
	s.timed("", "shell", func() (amount, error) { return amount{bytes: file.bytes}, s.shell(line, 0) })
}

func (s *session) consumeClicks(line string) {
	file := s.fillWithClicks()
	s.timed("", "shell", func() (amount, error) {
		return amount{bytes: file.bytes}, s.shell(line, int(number(s.share(clickRecords))))
	})
}

// listPartitions files a command line that lists 1,000 partitions, twenty times.
func (s *session) listPartitions(line string) {
	const times = 20
	partitions := 10 * s.topics
	s.createTopic("t", partitions, nil)
	s.timed("", "shell", func() (amount, error) {
		return amount{operations: times}, s.shell(fmt.Sprintf("for _ in {1..%d}; do %s; done", times, line), times*partitions)
	})
}

// besideKcat returns a step that measures a command of ottla, and kcat on the same broker.
func besideKcat(measure func(*session, string), command, kcat string) func(*session) {
	return func(s *session) {
		if measure(s, command); s.name != report.Ottla {
			return
		}
		if err := s.deleteTopics(); err != nil {
			s.fail("", "delete", err)
		}
		s.name = report.Tool
		defer func() { s.name = report.Ottla }()
		measure(s, kcat)
	}
}

// shell runs a command line, which must print so many lines.
func (s *session) shell(line string, lines int) error {
	if err := testenv.Debian(s.ctx, "kcat"); err != nil {
		return err
	}
	cmd := exec.CommandContext(s.ctx, "bash", "-o", "pipefail", "-c", "{ "+line+"; } | wc -l")
	cmd.Env = append(os.Environ(), "BROKER="+s.cluster[0].Address(), "OTTLA="+s.cluster[0].binary, "CLICKS="+s.clicks().path, "RECORDS="+s.share(clickRecords))
	out, err := cmd.CombinedOutput()
	if err != nil || string(bytes.TrimSpace(out)) != strconv.Itoa(lines) {
		return errors.Join(fmt.Errorf("%s does not print %d lines: %s", line, lines, out), err)
	}
	return nil
}
