//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"ottla/test/bench/report"
	"ottla/test/testenv"
)

// A party is a broker to measure.
type party struct {
	name   string // in the results
	binary string // the path of an ottla; "" for others
	// command returns the command that runs one of its nodes in the foreground, until SIGTERM. The
	// settings are key=value.
	command  func(ctx context.Context, m testenv.Member, settings []string) (*exec.Cmd, error)
	settings []string // besides those of the workload
	tracesGC bool     // the Go runtime writes a line for each collection to its output
}

// apache is Apache Kafka.
var apache = party{name: report.Apache, command: func(ctx context.Context, m testenv.Member, settings []string) (*exec.Cmd, error) {
	return testenv.KafkaNode(ctx, m.Ports[m.Index], m.Data, slices.Concat(m.Settings(), settings))
}}

// ottla is the binary at a path.
func ottla(name, path string) party {
	return party{name: name, binary: path, tracesGC: true, command: func(_ context.Context, m testenv.Member, settings []string) (*exec.Cmd, error) {
		cmd := exec.Command(path, "serve", "--set", "ottla.console.listener=")
		for _, s := range slices.Concat(m.Settings(), settings) {
			cmd.Args = append(cmd.Args, "--set", s)
		}
		cmd.Env = append(os.Environ(), "GODEBUG=gctrace=1")
		return cmd, nil
	}}
}

// brokers returns the brokers of the run, in the order of their first turns.
func (r *runner) brokers() []party {
	all := r.selected(apache, ottla(report.Ottla, r.binary))
	if r.baseline != "" {
		all = append(all, ottla(report.Baseline, r.baseline))
	}
	return all
}

// notDurable returns the party ottla without durable acknowledgements.
func (p party) notDurable() party {
	p.name, p.settings = report.Cached, []string{report.NotDurable}
	return p
}

// nothing is the load generator's own broker, which stores nothing.
func (r *runner) nothing() party {
	return party{name: report.Client, command: func(_ context.Context, m testenv.Member, _ []string) (*exec.Cmd, error) {
		return exec.Command(r.load, "null", "-addr", m.Address()), nil
	}}
}

// probe is the same, but checks and syncs what it gets.
func (r *runner) probe() party {
	return party{name: report.Probe, command: func(_ context.Context, m testenv.Member, settings []string) (*exec.Cmd, error) {
		cmd := exec.Command(r.load, "null", "-addr", m.Address(), "-dir", m.Data)
		for _, s := range settings {
			if address, ok := strings.CutPrefix(s, registrySetting); ok {
				cmd.Args = append(cmd.Args, "-registry", address)
			}
		}
		return cmd, os.MkdirAll(m.Data, 0o755)
	}}
}

// floor is the load generator's cluster that does only the unavoidable work of three replicas.
func (r *runner) floor(name string, flags ...string) party {
	return party{name: name, command: func(_ context.Context, m testenv.Member, _ []string) (*exec.Cmd, error) {
		var addresses []string
		for i := range m.Ports {
			addresses = append(addresses, testenv.Member{Ports: m.Ports, Index: i}.Address())
		}
		args := []string{"floor", "-addr", strings.Join(addresses, ","), "-node", strconv.Itoa(m.Index), "-dir", m.Data, "-partitions", strconv.Itoa(r.keyedPartitions)}
		return exec.Command(r.load, append(args, flags...)...), os.MkdirAll(m.Data, 0o755)
	}}
}

// selected returns those of the parties that -only leaves.
func (o options) selected(parties ...party) []party {
	return slices.DeleteFunc(parties, func(p party) bool { return o.only != "" && p.name != o.only })
}

// A node is a running broker with a directory of its own.
type node struct {
	party
	testenv.Member
	process *exec.Cmd
	logPath string
	started time.Time
	exited  chan struct{} // closed when the process is gone
}

// A cluster is all nodes of a broker, often one alone.
type cluster []*node

// found starts the nodes of a new cluster, whose data lies in a folder.
func found(ctx context.Context, p party, nodes int, folder string, settings []string) (c cluster, err error) {
	ports, err := testenv.FreePorts(nodes)
	if err != nil {
		return nil, err
	}
	for i := range ports {
		n, err := start(ctx, p, testenv.Member{Ports: ports, Index: i, Data: dataFolder(folder, i)}, settings)
		if err != nil {
			c.stop(true)
			return nil, err
		}
		c = append(c, n)
	}
	return c, nil
}

// dataFolder returns the log directory of the node with an index.
func dataFolder(folder string, index int) string {
	return filepath.Join(folder, fmt.Sprint("node", index+1))
}

// start runs a node on its data directory, which may be there already. Its output is added to a
// file beside it.
func start(ctx context.Context, p party, m testenv.Member, settings []string) (*node, error) {
	if err := os.MkdirAll(filepath.Dir(m.Data), 0o755); err != nil {
		return nil, err
	}
	n := &node{party: p, Member: m, logPath: m.Data + ".log", exited: make(chan struct{})}
	out, err := os.OpenFile(n.logPath, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	n.started = time.Now() // Apache formats a fresh directory first, which is a part of its start
	if n.process, err = p.command(ctx, m, slices.Concat(settings, p.settings)); err != nil {
		return nil, err
	}
	n.process.Stdout, n.process.Stderr = out, out
	n.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := n.process.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", p.name, err)
	}
	go func() {
		n.process.Wait() // how it ended is in its log
		close(n.exited)
	}()
	return n, nil
}

// addresses are where clients find the nodes.
func (c cluster) addresses() (all []string) {
	for _, n := range c {
		all = append(all, n.Address())
	}
	return all
}

// while returns a context that is over when a process is.
func (c cluster) while(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	for _, n := range c {
		go func() {
			select {
			case <-n.exited:
				cancel()
			case <-ctx.Done():
			}
		}()
	}
	return ctx, cancel
}

// stop ends the nodes: at once if kill is set, else with SIGTERM and 30 s.
func (c cluster) stop(kill bool) {
	signal := syscall.SIGTERM
	if kill {
		signal = syscall.SIGKILL
	}
	for _, n := range c {
		n.process.Process.Signal(signal) // it may be gone already
		defer time.AfterFunc(30*time.Second, func() { n.process.Process.Kill() }).Stop()
	}
	for _, n := range c {
		<-n.exited
	}
}

// lastWords is the end of the log, for an error message.
func (n *node) lastWords() string {
	b, err := os.ReadFile(n.logPath)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(b)), "\n")
	return lines[len(lines)-1]
}

// gone returns a node whose process has ended, or nil.
func (c cluster) gone() *node {
	for _, n := range c {
		select {
		case <-n.exited:
			return n
		default:
		}
	}
	return nil
}

// logEnds are the sizes of the nodes' logs so far.
func (c cluster) logEnds() []int64 {
	ends := make([]int64, len(c))
	for i, n := range c {
		if info, err := os.Stat(n.logPath); err == nil { // one that is not there is empty
			ends[i] = info.Size()
		}
	}
	return ends
}

// countLogged returns how often the nodes' logs match an expression.
func (c cluster) countLogged(line *regexp.Regexp) (count int) {
	for _, n := range c {
		log, _ := os.ReadFile(n.logPath) // one that is not there is empty
		count += len(line.FindAll(log, -1))
	}
	return count
}

// gcSeconds sums up the CPU time of the collections that the logs tell of from these positions on.
func (c cluster) gcSeconds(from []int64) (seconds float64, err error) {
	for i, n := range c {
		s, nodeErr := n.gcSeconds(from[i])
		seconds, err = seconds+s, errors.Join(err, nodeErr)
	}
	return seconds, err
}

// gcLine is a line of GODEBUG=gctrace=1; the group is CPU milliseconds: sweeping + assists /
// background / idle + marking.
var gcLine = regexp.MustCompile(`(?m)^gc \d+ @.* ms clock, ([0-9.+/]+) ms cpu,`)

// gcSeconds sums up the CPU time of the collections that the log tells of from a position on.
func (n *node) gcSeconds(from int64) (float64, error) {
	f, err := os.Open(n.logPath)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.NewSectionReader(f, from, 1<<40))
	if err != nil {
		return 0, err
	}
	return gcTime(b)
}

func gcTime(log []byte) (seconds float64, err error) {
	var total float64
	for _, m := range gcLine.FindAllSubmatch(log, -1) {
		for _, part := range bytes.FieldsFunc(m[1], func(r rune) bool { return r == '+' || r == '/' }) {
			ms, parseErr := strconv.ParseFloat(string(part), 64)
			total, err = total+ms, errors.Join(err, parseErr)
		}
	}
	return total / 1000, err
}
