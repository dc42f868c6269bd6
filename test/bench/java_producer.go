//go:build linux

package main

import (
	"fmt"
	"regexp"
	"strconv"

	"ottla/test/testenv"
)

// producerSummary matches the tool's last line. Those of its progress have no percentiles.
var producerSummary = regexp.MustCompile(`(?m)^(\d+) records sent, ([\d.]+) records/sec .* 99\.9th`)

// producerPerformance files the MB of values a second of Kafka's own producer test: records of 1
// KiB, with the Java client's defaults. It sends a part of 300,000. The client's JVM is new each
// time, as it is for the tool's users.
func (s *session) producerPerformance(suffix, topic, acks string, part float64) {
	const recordBytes = 1024
	jars, err := testenv.KafkaJars(s.ctx)
	if err != nil {
		s.fail(suffix, "ProducerPerformance", err)
		return
	}
	defer s.hold()()
	records := s.share(part * 300_000)
	out, err := testenv.Java(s.ctx, jars, "", []string{"-Duser.language=en"}, "org.apache.kafka.tools.ProducerPerformance",
		"--topic", topic, "--num-records", records, "--record-size", strconv.Itoa(recordBytes), "--throughput", "-1",
		"--command-property", "bootstrap.servers="+s.cluster[0].Address(), "acks="+acks).CombinedOutput()
	summary := producerSummary.FindStringSubmatch(string(out))
	if err != nil || summary == nil || summary[1] != records {
		s.fail(suffix, "ProducerPerformance", fmt.Errorf("it did not send %s records: %s", records, out))
		return
	}
	rate, _ := strconv.ParseFloat(summary[2], 64) // the pattern has matched
	s.add(suffix, map[string]any{"cmd": "ProducerPerformance", "mb_s": rate * recordBytes / 1e6})
}
