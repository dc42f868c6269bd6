//go:build chaos

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// A fault happens to a node, or to all of them. begin does not wait, and returns what ends it.
type fault struct {
	name  string
	all   bool
	begin func(c *cluster, n *node) (end func())
}

// faultTopic is the topic that clients write to while faults happen.
const faultTopic = "chaos"

var faults = []fault{
	{"kill -9", false, func(_ *cluster, n *node) func() { return n.down(syscall.SIGKILL) }},
	{"SIGTERM", false, func(_ *cluster, n *node) func() { return n.down(syscall.SIGTERM) }},
	{"power cut", false, func(_ *cluster, n *node) func() { return n.losePower() }},
	{"SIGSTOP", false, func(_ *cluster, n *node) func() { return n.stop() }},
	{"cut off", false, func(c *cluster, n *node) func() { return c.cut(n, true, true, hosts()) }},
	{"cut off from the other nodes", false, func(c *cluster, n *node) func() { return c.cut(n, true, true, hosts()[1:]) }},
	{"hears no other node", false, func(c *cluster, n *node) func() { return c.cut(n, false, true, hosts()[1:]) }},
	{"heard by no other node", false, func(c *cluster, n *node) func() { return c.cut(n, true, false, hosts()[1:]) }},
	{"cut off from the next node", false, func(c *cluster, n *node) func() { return c.cut(n, true, true, []host{n.next()}) }},
	{"not heard by the next node", false, func(c *cluster, n *node) func() { return c.cut(n, true, false, []host{n.next()}) }},
	{"slow disk", false, func(_ *cluster, n *node) func() { return n.delaySyncs(200 * time.Millisecond) }},
	{"hanging disk", false, func(_ *cluster, n *node) func() { return n.delaySyncs(5 * time.Second) }},
	{"full disk", false, func(_ *cluster, n *node) func() { return n.fillDisk(n.dir) }},
	{"full metadata disk", false, (*cluster).fillMetadataDisk},
	{"stalled disk", false, func(_ *cluster, n *node) func() { return n.stallDisk() }},
	{"slow node", false, func(_ *cluster, n *node) func() { return n.slowDown() }},
	{"packet loss", false, func(c *cluster, n *node) func() { return c.impair([]host{n.host}, hosts(), impairment{loss: 0.2}) }},
	{"kill -9", true, func(_ *cluster, n *node) func() { return n.down(syscall.SIGKILL) }},
	{"SIGSTOP", true, func(_ *cluster, n *node) func() { return n.stop() }},
}

// down ends the process with a signal, and starts another when the fault is over.
func (n *node) down(signal syscall.Signal) func() {
	n.tell(signal)
	return func() {
		n.awaitExit()
		n.start()
	}
}

// losePower cuts the node's power until the fault is over.
func (n *node) losePower() func() {
	if err := n.cutPower(); err != nil {
		n.t.Fatal(err)
	}
	return n.restorePower
}

// stop has the process stand still.
func (n *node) stop() func() {
	_ = n.process.Signal(syscall.SIGSTOP) // fails only if the process has ended, and that fails the test
	return func() { _ = n.process.Signal(syscall.SIGCONT) }
}

// slowDown lets the process run for only 10 ms of every 100.
func (n *node) slowDown() func() {
	return inBackground(func(ctx context.Context) {
		for ctx.Err() == nil {
			resume := n.stop()
			pause(ctx, 90*time.Millisecond)
			resume()
			pause(ctx, 10*time.Millisecond)
		}
	})
}

// inBackground runs work in a goroutine. stop cancels its context and waits for it.
func inBackground(work func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { work(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

func (n *node) next() host { return host(int(n.host)%nodes + 1) }

// cut loses what the node sends to others, what these send to it, or both.
func (c *cluster) cut(n *node, out, in bool, others []host) func() {
	change := func(link func(from, to host) error) {
		for _, other := range others {
			var err error
			if out && other != n.host {
				err = link(n.host, other)
			}
			if in && other != n.host && err == nil {
				err = link(other, n.host)
			}
			if err != nil {
				c.t.Fatal(err)
			}
		}
	}
	change(links.cut)
	return func() { change(links.restore) }
}

// delaySyncs has every fsync of the node's process wait before it begins.
func (n *node) delaySyncs(delay time.Duration) func() {
	const syncs = "fsync,fdatasync,syncfs,sync_file_range,pwritev" // the last is a commit of the journal
	strace := exec.Command("strace", "-f", "-q", "-o", "/dev/null", "-p", fmt.Sprint(n.process.Pid),
		"-e", "trace="+syncs, "-e", fmt.Sprintf("inject=%s:delay_enter=%d", syncs, delay.Microseconds()))
	if err := strace.Start(); err != nil {
		n.t.Fatal(err)
	}
	return func() {
		_ = strace.Process.Signal(syscall.SIGTERM) // fails if it has ended, as it does with the node
		_ = strace.Wait()                          // says that it was ended
	}
}

// A mishap is a fault of the schedule.
type mishap struct {
	fault
	nodes []*node
	lasts time.Duration
}

func (m mishap) String() string {
	names := make([]string, len(m.nodes))
	for i, n := range m.nodes {
		names[i] = fmt.Sprint(n.host)
	}
	return fmt.Sprintf("node %s: %s for %.1fs", strings.Join(names, ", "), m.name, m.lasts.Seconds())
}

// menu returns the faults that -faults selects, without those that are not possible here.
func (c *cluster) menu() []fault {
	selected, err := regexp.Compile(*faultsFlag)
	if err != nil {
		c.t.Fatalf("-faults: %v", err)
	}
	noRelay := startRelay()
	if noRelay != nil {
		c.t.Logf("packet loss is left out: %v", noRelay)
	}
	menu := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool {
		return !selected.MatchString(f.name) || f.name == "packet loss" && noRelay != nil || againstApache() && f.fillsDisk()
	})
	if len(menu) == 0 {
		c.t.Fatalf("-faults %s selects no fault", *faultsFlag)
	}
	return menu
}

// fillsDisk reports whether the fault is a full disk. A node of Apache Kafka exits on that.
func (f fault) fillsDisk() bool { return f.name == "full disk" || f.name == "full metadata disk" }

// endsProcess reports whether the fault ends the process of a node.
func (f fault) endsProcess() bool {
	return f.name == "kill -9" || f.name == "SIGTERM" || f.name == "power cut"
}

// draw returns the next mishaps, which happen at the same time: one, or two to different nodes. The
// first one ends first. Half of them are over before a session times out.
func (c *cluster) draw(rng *rand.Rand, faults []fault) []mishap {
	lasts := func() time.Duration {
		d := time.Duration(rng.IntN(2000)) * time.Millisecond
		if rng.IntN(2) == 0 {
			return d
		}
		return 3*time.Second + 2*d
	}
	victims := rng.Perm(nodes)
	first := mishap{faults[rng.IntN(len(faults))], []*node{c.nodes[victims[0]]}, lasts()}
	if first.all {
		first.nodes = c.nodes
		return []mishap{first}
	}
	second := mishap{faults[rng.IntN(len(faults))], []*node{c.nodes[victims[1]]}, lasts()}
	if second.all || second.name == first.name || rng.IntN(3) > 0 { // two power cuts may lose what was read
		return []mishap{first}
	}
	if second.lasts < first.lasts {
		first, second = second, first
	}
	return []mishap{first, second}
}

// suffer has the mishaps happen, and returns when they are over.
func (c *cluster) suffer(mishaps []mishap) {
	began := time.Now()
	var ends [][]func()
	for _, m := range mishaps {
		var end []func()
		for _, n := range m.nodes {
			end = append(end, m.begin(c, n))
		}
		ends = append(ends, end)
	}
	for i, m := range mishaps {
		pause(context.Background(), m.lasts-time.Since(began))
		for _, end := range ends[i] {
			end()
		}
	}
}
