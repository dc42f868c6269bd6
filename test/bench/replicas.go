//go:build linux

package main

import (
	"fmt"
	"strconv"
	"time"

	"ottla/test/bench/report"
)

// keyedReplicated measures keyed records on three replicas, at each rate in turn on one topic.
// ottla is measured twice: at once, and after a minute of load. The floor does not change with its
// age.
func (s *session) keyedReplicated() {
	topic := []string{"-topic", "t", "-replicas", "3", "-partitions", strconv.Itoa(s.keyedPartitions)}
	measure := func(phase string) {
		for _, rate := range report.ReplicaRates {
			s.sync()
			s.measure(fmt.Sprint(phase, "/", rate), "keyed", append(topic, s.briefly(rate, s.seconds/3)...)...)
		}
	}
	if s.client() {
		measure("")
		return
	}
	measure(report.FirstMinute)
	if rest := time.Minute - time.Since(s.cluster[0].started); rest > 0 && !s.quick {
		s.quiet("keyed", append(topic, "-rate", "10000", "-warm", "0s", "-time", rest.String())...)
	}
	measure("")
}

// briefly returns the flags of keyed for a measurement of so many seconds at a rate, after one that
// is not counted. A quick run has fractions of a second.
func (s *session) briefly(rate, seconds int) []string {
	if s.quick {
		return []string{"-rate", strconv.Itoa(rate), "-warm", "100ms", "-time", "300ms"}
	}
	return []string{"-rate", strconv.Itoa(rate), "-warm", "1s", "-time", s.duration(seconds)}
}
