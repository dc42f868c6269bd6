package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/cli/localcluster"
)

// A ClusterStarted is a cluster that runs on this machine now, for trying things out.
type ClusterStarted struct {
	Dir       string        `json:"dir"`
	Bootstrap string        `json:"bootstrap_servers" doc:"bootstrap servers for clients: host:port,…"`
	Nodes     []NodeStarted `json:"nodes"`
	Millis    int64         `json:"ready_ms"`
}

// A NodeStarted is a node of it, in a process of its own.
type NodeStarted struct {
	ID       int32  `json:"id"`
	Address  string `json:"address" doc:"where clients connect, as host:port"`
	Console  string `json:"console" doc:"host:port of metrics and health"`
	Registry string `json:"schema_registry,omitempty" doc:"host:port of the schema registry"`
	Dir      string `json:"dir" doc:"has its server.properties, its data and its log"`
	PID      int    `json:"pid"`
	Started  bool   `json:"started" doc:"by this command; else it was already running"`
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

// portFlags are the flags of `cluster start` that choose ports.
var portFlags = map[localcluster.Service]struct{ name, otherwise string }{
	localcluster.Clients:     {"port", "free ones from 9092 on"},
	localcluster.Controllers: {"controller-port", "free ones after those for clients"},
	localcluster.Console:     {"console-port", "free ones from 9644 on"},
	localcluster.Registry:    {"schema-registry-port", "no registry without --schema-registry"},
}

func (a *app) clusterStart() *cobra.Command {
	ports := localcluster.Ports{}
	var dir string
	var count int
	var settings localcluster.Settings
	return a.leaf(leaf{
		use: "start", short: "Start a local cluster for development, or start its stopped nodes.",
		example: "ottla cluster start --nodes 3 --port 19092\nottla cluster start --dir /tmp/c --schema-registry --set num.partitions=6\nexport OTTLA_BOOTSTRAP_SERVER=$(ottla cluster start -q -o name)",
		result:  ClusterStarted{},
		flags: func(f *pflag.FlagSet) {
			f.IntVar(&count, "nodes", 0, "how many `nodes` a new cluster has (default 3)")
			f.StringArrayVar(&settings.Set, "set", nil, "setting `key=value` to write to the server.properties of all nodes; may be repeated")
			f.BoolVar(&settings.Registry, "schema-registry", false, "give each node a schema registry, on free ports from 8081 on")
			for service, flag := range portFlags {
				usage := fmt.Sprintf("`port` of node 1 for %s; each further node has the next (default: %s)", service, flag.otherwise)
				f.Func(flag.name, usage, func(text string) (err error) {
					if ports[service], err = strconv.Atoi(text); err != nil {
						return errors.New("write one number, the port of node 1")
					}
					return nil
				})
			}
			clusterDirFlag(f, &dir)
		},
		run: func(ctx context.Context, _ []string) error {
			began := time.Now()
			c, err := localcluster.Open(dir, true)
			if err != nil {
				return err
			}
			defer c.Close()
			if err := a.startLocal(ctx, c, count, ports, settings); err != nil {
				return err
			}
			r := ClusterStarted{Dir: c.Dir, Bootstrap: c.Bootstrap(), Nodes: describeLocal(c), Millis: time.Since(began).Milliseconds()}
			return a.showOne(r, r.Bootstrap, func(w io.Writer) { a.greetLocal(w, r) })
		},
	})
}

func (a *app) greetLocal(w io.Writer, r ClusterStarted) {
	var rows [][]string
	for _, n := range r.Nodes {
		state, urls := "ran already", []string{}
		if n.Started {
			state = "started"
		}
		if n.Console != "" {
			urls = append(urls, "console http://"+n.Console)
		}
		if n.Registry != "" {
			urls = append(urls, "registry http://"+n.Registry)
		}
		rows = append(rows, []string{"", "node " + number(n.ID), n.Address, strings.Join(urls, "  "), n.Dir, state})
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
			c, err := localcluster.Open(dir, false)
			if err != nil {
				return err
			}
			defer c.Close()
			if len(c.Nodes) == 0 {
				return fmt.Errorf("there is no cluster in %s (ottla cluster start%s creates one)", dir, dirArgument(dir))
			}
			running, err := c.Running()
			if err != nil {
				return err
			}
			if err := localcluster.Stop(ctx, running); err != nil {
				return err
			}
			r := ClusterStopped{Dir: c.Dir, Stopped: []int32{}, Millis: time.Since(began).Milliseconds()}
			for _, n := range running {
				r.Stopped = append(r.Stopped, n.ID)
			}
			return a.showOne(r, ids(r.Stopped), func(w io.Writer) {
				if len(running) == 0 {
					fmt.Fprintf(w, "no node runs in %s\n", r.Dir)
					return
				}
				fmt.Fprintf(w, "stopped %s in %s; data stays in %s\n", humanize.Plural(len(running), "node"), time.Duration(r.Millis)*time.Millisecond, r.Dir)
			})
		},
	})
}

// startLocal creates the cluster if it does not exist, and starts the nodes that do not run.
func (a *app) startLocal(ctx context.Context, c *localcluster.Cluster, nodes int, ports localcluster.Ports, settings localcluster.Settings) error {
	if port, chosen := ports[localcluster.Registry]; chosen {
		settings.Registry, settings.RegistryPort = true, port
	}
	err := c.Prepare(nodes, ports)
	if err == nil {
		err = c.Configure(settings)
	}
	var port *localcluster.PortError
	switch {
	case errors.As(err, &port):
		return usagef("--%s %d: %s", portFlags[port.Service].name, ports[port.Service], err)
	case errors.Is(err, localcluster.ErrRunning):
		return fmt.Errorf("%w; stop them first: ottla cluster stop%s", err, dirArgument(c.Dir))
	case errors.As(err, new(*localcluster.PerNodeError)):
		return usagef("--set: %s; use --port, --console-port or --schema-registry, or edit the server.properties in %s", err, c.Dir)
	case errors.Is(err, localcluster.ErrNoNodes):
		return usagef("--nodes %d: %s", nodes, err)
	case errors.Is(err, localcluster.ErrCommaInPath):
		return usagef("--dir %s: %s", c.Dir, err)
	case errors.As(err, new(*localcluster.SizeError)):
		return usagef("%s; omit --nodes, or create another cluster with --dir", err)
	case err != nil:
		return err
	}
	return c.Start(ctx, a.Env, localcluster.StartProgress{
		Starting: func(nodes int) { a.note("starting %s in %s", humanize.Plural(nodes, "node"), c.Dir) },
		Ready:    func(n *localcluster.Node) { a.note("node %d serves clients", n.ID) },
		Slow:     func(n *localcluster.Node) { a.note("waiting for node %d; its log: %s", n.ID, n.LogPath()) },
	})
}

func describeLocal(c *localcluster.Cluster) (nodes []NodeStarted) {
	for _, n := range c.Nodes {
		nodes = append(nodes, NodeStarted{ID: n.ID, Address: n.Address, Console: n.Console, Registry: n.Registry, Dir: n.Dir, PID: n.PID, Started: n.Started})
	}
	return nodes
}
