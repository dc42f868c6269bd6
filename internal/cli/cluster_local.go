package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/base/quote"
)

// A ClusterStarted is a cluster that runs on this machine now, for trying things out.
type ClusterStarted struct {
	Dir       string        `json:"dir"`
	Bootstrap string        `json:"bootstrap_servers" doc:"what clients connect to: host:port,…"`
	Nodes     []NodeStarted `json:"nodes"`
	Millis    int64         `json:"ready_ms"`
}

// A NodeStarted is a node of it, in a process of its own.
type NodeStarted struct {
	ID      int32  `json:"id"`
	Address string `json:"address" doc:"where clients connect, as host:port"`
	Console string `json:"console" doc:"host:port of metrics and health"`
	Dir     string `json:"dir" doc:"has its server.properties, its data and its log"`
	PID     int    `json:"pid"`
	Started bool   `json:"started" doc:"by this command; else it ran already"`
}

// A ClusterStopped says which nodes of such a cluster were stopped.
type ClusterStopped struct {
	Dir     string  `json:"dir"`
	Stopped []int32 `json:"stopped" doc:"ids of the nodes that ran"`
	Millis  int64   `json:"took_ms"`
}

const defaultClusterDir = "ottla-cluster"

func clusterDirFlag(f *pflag.FlagSet, dir *string) {
	f.StringVar(dir, "dir", defaultClusterDir, "`directory` of the cluster")
}

func (a *app) clusterStart() *cobra.Command {
	var dir string
	var count int
	return a.leaf(leaf{
		use: "start", short: "Start a cluster on this machine, for trying things out, or those of its nodes that do not run.",
		example: "ottla cluster start --nodes 3\nottla cluster start --dir /tmp/c\nexport OTTLA_BOOTSTRAP_SERVER=$(ottla cluster start -q -o name)",
		result:  ClusterStarted{},
		flags: func(f *pflag.FlagSet) {
			f.IntVar(&count, "nodes", 0, "how many `nodes` a new cluster has (default 3)")
			clusterDirFlag(f, &dir)
		},
		run: func(ctx context.Context, _ []string) error {
			began := time.Now()
			c, err := openLocal(dir, true)
			if err != nil {
				return err
			}
			defer c.unlock()
			if err := c.prepare(count); err != nil {
				return err
			}
			if err := c.start(ctx, a); err != nil {
				return err
			}
			r := ClusterStarted{Dir: c.dir, Bootstrap: c.bootstrap(), Nodes: c.describe(), Millis: time.Since(began).Milliseconds()}
			return a.showOne(r, r.Bootstrap, func(w io.Writer) { a.greetLocal(w, r) })
		},
	})
}

func (a *app) greetLocal(w io.Writer, r ClusterStarted) {
	var rows [][]string
	for _, n := range r.Nodes {
		state, console := "ran already", ""
		if n.Started {
			state = "started"
		}
		if n.Console != "" {
			console = "console http://" + n.Console
		}
		rows = append(rows, []string{"", "node " + number(n.ID), n.Address, console, n.Dir, state})
	}
	writeTable(w, rows, make([]bool, 6))
	next := "ottla topic create hello"
	if server := cmp.Or(a.env("OTTLA_BOOTSTRAP_SERVER"), defaultBootstrap); server != r.Bootstrap {
		next = "export OTTLA_BOOTSTRAP_SERVER=" + r.Bootstrap
	}
	fmt.Fprintf(w, "ready in %s   next: %s · ottla cluster stop%s ends it, data stays\n", time.Duration(r.Millis)*time.Millisecond, next, dirArgument(r.Dir))
}

// dirArgument returns the flag that names a cluster's directory, if it is needed.
func dirArgument(dir string) string {
	if dir == defaultClusterDir {
		return ""
	}
	return " --dir " + quote.Words(dir)
}

func (a *app) clusterStop() *cobra.Command {
	var dir string
	return a.leaf(leaf{
		use: "stop", short: "Stop the nodes of the cluster that `ottla cluster start` started; their data stays.",
		example: "ottla cluster stop\nottla cluster stop --dir /tmp/c", result: ClusterStopped{},
		flags: func(f *pflag.FlagSet) { clusterDirFlag(f, &dir) },
		run: func(ctx context.Context, _ []string) error {
			began := time.Now()
			c, err := openLocal(dir, false)
			if err != nil {
				return err
			}
			defer c.unlock()
			if len(c.nodes) == 0 {
				return fmt.Errorf("there is no cluster in %s (ottla cluster start%s makes one)", dir, dirArgument(dir))
			}
			running, err := c.running()
			if err != nil {
				return err
			}
			if err := stopNodes(ctx, running); err != nil {
				return err
			}
			r := ClusterStopped{Dir: c.dir, Stopped: []int32{}, Millis: time.Since(began).Milliseconds()}
			for _, n := range running {
				r.Stopped = append(r.Stopped, n.id)
			}
			return a.showOne(r, ids(r.Stopped), func(w io.Writer) {
				if len(running) == 0 {
					fmt.Fprintf(w, "no node runs in %s\n", r.Dir)
					return
				}
				fmt.Fprintf(w, "stopped %s in %s; data stays in %s\n", plenty(len(running), "node"), time.Duration(r.Millis)*time.Millisecond, r.Dir)
			})
		},
	})
}

// start starts the nodes that do not run, and waits until all serve clients. If that fails, or ctx
// ends first, it stops those that it started.
func (c *localCluster) start(ctx context.Context, a *app) error {
	running, err := c.running()
	if err != nil {
		return err
	}
	if missing := len(c.nodes) - len(running); missing > 0 {
		a.note("starting %s in %s", plenty(missing, "node"), c.dir)
	}
	for {
		err = c.startMissing(a.Env)
		if err == nil {
			err = c.await(ctx, a)
		}
		ended := new(endedError)
		if !errors.As(err, &ended) || ended.node.started {
			break
		}
		ended.node.pid = 0 // it was about to end, and is to be started as well
	}
	if err == nil {
		return nil
	}
	started := slices.DeleteFunc(slices.Clone(c.nodes), func(n *localNode) bool { return !n.started })
	return errors.Join(err, stopNodes(context.WithoutCancel(ctx), started))
}

func (c *localCluster) startMissing(env []string) error {
	for _, n := range c.nodes {
		if n.pid != 0 {
			continue
		}
		if err := n.start(env); err != nil {
			return err
		}
	}
	return nil
}

// slowStart is after how long a start says for which nodes it waits.
const slowStart = 3 * time.Second

// await waits until all nodes serve clients. It fails as soon as one of them has ended.
func (c *localCluster) await(ctx context.Context, a *app) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ready := make(chan *localNode)
	for _, n := range c.nodes {
		go func() {
			if err := n.await(ctx); err != nil {
				cancel(err) // the first one counts
				return
			}
			select {
			case ready <- n:
			case <-ctx.Done():
			}
		}()
	}
	slow := time.NewTimer(slowStart)
	defer slow.Stop()
	for waiting := slices.Clone(c.nodes); len(waiting) > 0; {
		select {
		case n := <-ready:
			waiting = slices.DeleteFunc(waiting, func(w *localNode) bool { return w == n })
			if n.started && !n.ready {
				a.note("node %d serves clients", n.id)
			}
			n.ready = true
		case <-slow.C:
			for _, n := range waiting {
				a.note("waiting for node %d; its log: %s", n.id, n.logPath())
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (c *localCluster) bootstrap() string {
	var addresses []string
	for _, n := range c.nodes {
		addresses = append(addresses, n.address)
	}
	return strings.Join(addresses, ",")
}

func (c *localCluster) describe() []NodeStarted {
	var out []NodeStarted
	for _, n := range c.nodes {
		out = append(out, NodeStarted{ID: n.id, Address: n.address, Console: n.console, Dir: n.dir, PID: n.pid, Started: n.started})
	}
	return out
}

// stopWait is how long a node may take to stop. It writes out what is in memory.
const stopWait = time.Minute

// stopNodes stops nodes, all at the same time, and waits until they have ended.
func stopNodes(ctx context.Context, nodes []*localNode) error {
	ctx, cancel := context.WithTimeout(ctx, stopWait)
	defer cancel()
	var errs []error
	for _, n := range nodes {
		if err := terminate(n.pid); err != nil {
			errs = append(errs, fmt.Errorf("stop node %d, process %d: %w", n.id, n.pid, err))
		}
	}
	for _, n := range nodes {
		if err := n.awaitEnd(ctx); err != nil {
			errs = append(errs, fmt.Errorf("node %d, process %d, has not ended; ottla cluster stop once more ends it at once: %w", n.id, n.pid, err))
		}
	}
	return errors.Join(errs...)
}

// clusterSettings are the settings of all nodes of a new cluster.
func clusterSettings(count int) [][2]string {
	replicas, minISR := min(count, 3), 1
	if replicas == 3 {
		minISR = 2
	}
	r := strconv.Itoa(replicas)
	return [][2]string{
		{"default.replication.factor", r}, {"min.insync.replicas", strconv.Itoa(minISR)}, {"offsets.topic.replication.factor", r},
		{"transaction.state.log.replication.factor", r}, {"transaction.state.log.min.isr", strconv.Itoa(minISR)},
		{"share.coordinator.state.topic.replication.factor", r}, {"share.coordinator.state.topic.min.isr", strconv.Itoa(minISR)},
	}
}
