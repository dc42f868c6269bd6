//go:build linux

package main

import (
	"runtime"
	"strconv"
	"time"

	"ottla/test/bench/report"
	"ottla/test/bench/rig"
)

// mostSlices is after how many slices of load a JVM that is still compiling gets no figure. Turns
// delete their records, so they can have mostTurns.
const mostSlices, mostTurns = 15, 45

// warmUp repeats a slice of load until the broker's compiler threads were idle during one. A
// broker that has none gets one slice. If a JVM does not get there, nothing more is measured of it.
// Within a turn the broker is warm already.
func (s *session) warmUp(slice func()) {
	if s.client() || s.step != "" {
		return
	}
	defer s.sync()
	began, most := time.Now(), mostSlices
	if s.w.inTurns {
		most = mostTurns
	}
	for range most {
		compiled, from := s.cluster.compilerSeconds(), time.Now()
		slice()
		cores := (s.cluster.compilerSeconds() - compiled) / time.Since(from).Seconds()
		if s.quick || cores <= report.IdleCompilers {
			s.log.Info("warm", "broker", s.name, "after", time.Since(began).Round(time.Second))
			return
		}
		s.log.Info("warming", "broker", s.name, "cores of its compilers", strconv.FormatFloat(cores, 'f', 2, 64))
	}
	s.log.Warn("the JVM is still compiling, and gets no figure", "workload", s.w.name, "after", time.Since(began).Round(time.Second))
	s.stillCompiling = true
}

// warm lets compilers, caches and pools settle under large batches.
func (s *session) warm() {
	n := 0
	s.warmUp(func() {
		n++
		topic := []string{"-topic", "warm" + strconv.Itoa(n), "-partitions", "4", "-conns", "4"}
		s.quiet("produce", append(topic, "-replicas", strconv.Itoa(s.nodes()), "-bytes", strconv.FormatInt(s.warmth, 10))...)
		s.quiet("fetch", topic...)
	})
}

// compilerSeconds returns the CPU time of the just-in-time compilers of all nodes.
func (c cluster) compilerSeconds() (seconds float64) {
	for _, n := range c {
		seconds += rig.CompilerSeconds(n.process.Process.Pid)
	}
	return seconds
}

// fitsJVMs reports whether the machine has the cores for so many JVMs under load: two for each, as
// one goes into compiling for minutes.
func fitsJVMs(nodes int) bool { return runtime.NumCPU() >= 2*nodes }
