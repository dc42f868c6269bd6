//go:build linux

package main

import (
	"cmp"
	"errors"
	"runtime"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// An amount is what a piece of work has done.
type amount struct {
	bytes, operations float64
	seconds           float64 // that it took by its own account, as without a JVM's start; 0: all the time
}

// A reading is the CPU time until an instant, in seconds.
type reading struct {
	brokers, machine float64
	clients          float64 // child processes that have ended
}

func (s *session) read() (r reading, err error) {
	for _, n := range s.cluster {
		process, err := procfs.NewProc(n.process.Process.Pid)
		if err != nil {
			return r, err
		}
		stat, err := process.Stat()
		if err != nil {
			return r, err
		}
		r.brokers += stat.CPUTime()
	}
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return r, err
	}
	var children syscall.Rusage
	all, err := proc.Stat()
	err = errors.Join(err, syscall.Getrusage(syscall.RUSAGE_CHILDREN, &children))
	r.machine = all.CPUTotal.User + all.CPUTotal.Nice + all.CPUTotal.System + all.CPUTotal.IRQ + all.CPUTotal.SoftIRQ
	r.clients = float64(children.Utime.Nano()+children.Stime.Nano()) / 1e9
	return r, err
}

// timed files what work takes that is not the load generator's, in the same figures.
func (s *session) timed(suffix, command string, work func() (amount, error)) {
	defer s.hold()()
	from, err := s.read()
	began := time.Now()
	done, workErr := work()
	seconds := cmp.Or(done.seconds, time.Since(began).Seconds())
	to, readErr := s.read()
	writeBack, syncErr := s.writeBackSeconds()
	if err := errors.Join(err, workErr, readErr, syncErr); err != nil {
		s.fail(suffix, command, err)
		return
	}
	s.add(suffix, map[string]any{
		"cmd": command, "wall_s": seconds, "mb_s": done.bytes / 1e6 / seconds, "operations_s": done.operations / seconds,
		"broker_cores": (to.brokers - from.brokers) / seconds, "client_cores": (to.clients - from.clients) / seconds,
		"machine_cores": (to.machine - from.machine + writeBack) / seconds,
	})
}

// writeBackSeconds returns the machine's CPU time for writing what is still in the page cache. A
// broker that does not sync leaves that to the kernel's threads, and until after a measurement.
func (s *session) writeBackSeconds() (float64, error) {
	from, err := s.read()
	s.sync()
	to, readErr := s.read()
	return to.machine - from.machine, errors.Join(err, readErr)
}

// addMachineCores adds the CPU time of the whole machine to a result of the load generator.
func (s *session) addMachineCores(values map[string]any) error {
	busy, ok := values["machine_busy"].(float64)
	if !ok || !s.w.inTurns {
		return nil
	}
	writeBack, err := s.writeBackSeconds()
	values["machine_cores"] = (busy-values["machine_stolen"].(float64))*float64(runtime.NumCPU()) + writeBack/values["wall_s"].(float64)
	return err
}
