//go:build linux

package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"

	"ottla/test/bench/report"
)

// sick files how a sick node affects producers. The faults need a network and a disk for each node,
// so each trial is a run of TestSickNode in the lab of test/chaos. The brokers take turns.
func (s *session) sick() {
	cases, err := chooseSicknesses(s.faults)
	lab := filepath.Join(s.work, "chaos.test")
	if err == nil {
		err = execute(s.ctx, "go", "test", "-c", "-tags", "chaos", "-o", lab, "ottla/test/chaos")
	}
	if err != nil {
		s.fail("", "sick", err)
		return
	}
	brokers := slices.DeleteFunc([]string{report.Apache, report.Ottla}, func(name string) bool { return s.only != "" && name != s.only })
	for trial := range s.trials {
		for _, c := range cases {
			for _, s.name = range brokers {
				if s.ctx.Err() != nil {
					return
				}
				s.log.Info("measuring", "fault", c.Name, "trial", trial+1, "broker", s.name)
				values, err := s.sickTrial(lab, c.Name)
				if err != nil {
					values = failure("sick", err)
				}
				s.add("/"+c.Name, values)
			}
		}
	}
}

// chooseSicknesses returns the cases whose names match a regular expression.
func chooseSicknesses(pattern string) ([]report.Sickness, error) {
	selected, err := regexp.Compile(pattern)
	if err != nil {
		return nil, fmt.Errorf("-faults: %w", err)
	}
	cases := slices.DeleteFunc(report.Sicknesses(), func(c report.Sickness) bool { return !selected.MatchString(c.Name) })
	if len(cases) == 0 {
		return nil, fmt.Errorf("-faults %s selects no fault; test/bench/README.md lists them", pattern)
	}
	return cases, nil
}

// sickTrial runs one trial with the lab's test binary, and returns its figures.
func (s *session) sickTrial(lab, name string) (map[string]any, error) {
	binary, binaryErr := filepath.Abs(s.binary)
	scratch, scratchErr := filepath.Abs(s.dir)
	if err := errors.Join(binaryErr, scratchErr); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(s.ctx, lab, "-test.run=^TestSickNode$", "-test.timeout=10m", "-sick", name, "-ottla", binary)
	if !s.quick {
		cmd.Args = append(cmd.Args, "-hold=90s") // three times replica.lag.time.max.ms
	}
	cmd.Env = append(os.Environ(), "AGAINST="+s.name, "TMPDIR="+scratch)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.CombinedOutput()
	_, figures, found := bytes.Cut(out, []byte(report.TrialPrefix))
	if err != nil || !found {
		const most = 2000 // bytes; the error becomes a line of the results
		return nil, errors.Join(err, fmt.Errorf("the trial printed: %s", out[:min(len(out), most)]))
	}
	values := map[string]any{"cmd": "sick"}
	err = json.NewDecoder(bytes.NewReader(figures)).Decode(&values)
	return values, err
}
