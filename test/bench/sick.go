//go:build linux

package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"

	"ottla/test/bench/report"
)

// sickWorkloads returns a workload for each fault of a sick node. Each is filed by itself, so that
// the hour that all of them take can be spread over several calls.
func sickWorkloads() (all []workload) {
	for _, c := range report.Sicknesses() {
		all = append(all, workload{name: c.Workload(), about: "three nodes; " + c.String(),
			minutes: 1.4, once: true, alone: func(s *session) { s.sick(c) }})
	}
	return all
}

// sick files how one fault affects the producers of each broker, with a trial for each round. The
// faults need a network and a disk for each node, so TestSickNode measures them in the lab of
// test/chaos.
func (s *session) sick(c report.Sickness) {
	lab := filepath.Join(s.work, "chaos.test")
	if _, err := os.Stat(lab); err != nil { // this is the run's first trial
		if err := execute(s.ctx, "go", "test", "-c", "-tags", "chaos", "-o", lab, "ottla/test/chaos"); err != nil {
			s.fail("", "sick", err)
			return
		}
	}
	for _, p := range s.brokers() {
		s.log.Info("measuring", "workload", s.w.name, "broker", p.name)
		for s.name, s.round = p.name, 1; s.round <= s.rounds && s.ctx.Err() == nil; {
			// ottla treats a node that relapses differently, so each trial gets a fresh cluster.
			// Apache Kafka does not, and takes long to start and to compile its code.
			trials := 1
			if s.name == report.Apache {
				trials = s.rounds - s.round + 1
			}
			results, err := s.sickTrials(lab, p, c.Name, trials)
			if err != nil {
				results = append(results, failure("sick", err))
			}
			for _, values := range results {
				s.add("", values)
				s.round++
			}
		}
	}
}

// sickTrials runs trials in one cluster with the lab's test binary. It returns the figures of those
// that ended, and an error unless all did.
func (s *session) sickTrials(lab string, p party, name string, trials int) (results []map[string]any, err error) {
	binary, binaryErr := filepath.Abs(cmp.Or(p.binary, s.binary))
	scratch, scratchErr := filepath.Abs(s.dir)
	if err := errors.Join(binaryErr, scratchErr); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(s.ctx, lab, "-test.run=^TestSickNode$", fmt.Sprintf("-test.timeout=%dm", 5+2*trials),
		"-sick", name, "-trials", strconv.Itoa(trials), "-ottla", binary)
	against := report.Ottla
	if p.name == report.Apache {
		against = report.Apache
	}
	cmd.Env = append(os.Environ(), "AGAINST="+against, "TMPDIR="+scratch)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.CombinedOutput()
	var rest []byte
	for line := range bytes.Lines(out) {
		figures, found := bytes.CutPrefix(line, []byte(report.TrialPrefix))
		if !found {
			rest = append(rest, line...)
			continue
		}
		values := map[string]any{"cmd": "sick"}
		if err := json.Unmarshal(figures, &values); err != nil {
			return results, err
		}
		results = append(results, values)
	}
	if err != nil || len(results) < trials {
		const most = 2000 // bytes; the error becomes a line of the results
		return results, errors.Join(err, fmt.Errorf("the lab printed: %s", rest[max(0, len(rest)-most):]))
	}
	return results, nil
}
