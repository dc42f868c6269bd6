//go:build linux

package rig

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"

	"ottla/test/testenv"
)

// Patience bounds a wait.
const Patience = 4 * time.Minute

// A Process is a running broker, or a peer.
type Process struct {
	cmd    *exec.Cmd
	log    testenv.Log
	exited chan struct{}
}

// Start runs a command, which is killed when this program ends.
func Start(cmd *exec.Cmd) (*Process, error) {
	p := &Process{cmd: cmd, exited: make(chan struct{})}
	cmd.Stdout, cmd.Stderr = &p.log, &p.log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		_ = cmd.Wait() // its log says why it ended
		close(p.exited)
	}()
	return p, nil
}

// Kill may be called again.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // it may have ended already
	<-p.exited
}

// Await polls until the process has done something. The error has the end of its log.
func (p *Process) Await(ctx context.Context, what string, done func(context.Context) bool) error {
	return p.AwaitEvery(ctx, 50*time.Millisecond, Patience, what, done)
}

// AwaitEvery is Await with a given time between polls, and a given timeout.
func (p *Process) AwaitEvery(ctx context.Context, period, timeout time.Duration, what string, done func(context.Context) bool) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for !done(ctx) {
		select {
		case <-time.After(period):
			continue
		case <-p.exited:
		case <-ctx.Done():
		}
		log := p.log.String()
		return fmt.Errorf("%s does not %s:\n%s", p.cmd.Path, what, log[max(0, len(log)-3000):])
	}
	return nil
}

// A Usage is what a process has used since its start.
type Usage struct {
	CPUSeconds float64 // user and system
	PeakMB     float64 // of resident memory
	ResidentMB float64 // now
}

// Usage is zero for a nil process.
func (p *Process) Usage() (Usage, error) {
	if p == nil {
		return Usage{}, nil
	}
	proc, err := procfs.NewProc(p.cmd.Process.Pid)
	if err != nil {
		return Usage{}, err
	}
	stat, err := proc.Stat()
	if err != nil {
		return Usage{}, err
	}
	status, err := proc.NewStatus()
	return Usage{stat.CPUTime(), float64(status.VmHWM) / 1e6, float64(status.VmRSS) / 1e6}, err
}

// PID returns the process id.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// CompilerSeconds returns the CPU time of a JVM's just-in-time compilers, and 0 for any other
// process. HotSpot calls their threads "C1 CompilerThread0" and so on. It ends idle ones, whose
// time is then missing, unless it has -XX:-UseDynamicNumberOfCompilerThreads.
func CompilerSeconds(pid int) (seconds float64) {
	threads, _ := procfs.AllThreads(pid) // a process that has ended has none
	for _, thread := range threads {
		if stat, err := thread.Stat(); err == nil && strings.Contains(stat.Comm, "CompilerThre") {
			seconds += stat.CPUTime()
		}
	}
	return seconds
}

// ConnectFlags are the flags that Kafka's scripts for Connect and MirrorMaker give the JVM.
var ConnectFlags = []string{
	"-Xms256M", "-Xmx2G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
	"-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15",
}
