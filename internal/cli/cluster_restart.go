package cli

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/sleep"
	"ottla/internal/cli/localcluster"
)

func restartedLine(n admin.RestartedNode) (name, line string) {
	if n.DryRun {
		return number(n.ID), fmt.Sprintf("would restart node %d on %s", n.ID, n.Host)
	}
	return number(n.ID), fmt.Sprintf("restarted node %d in %s", n.ID, time.Duration(n.Millis)*time.Millisecond)
}

// restartTimeout is how long a node has by default until the cluster is healthy again. Its
// replicas have to copy what was written meanwhile.
const restartTimeout = 10 * time.Minute

// untilMissed is how long it takes until the cluster tells of a controller that is gone. The
// command that restarts a node may not wait until that is back.
const untilMissed = 3 * time.Second

func (a *app) clusterRestart() *cobra.Command {
	var dir, command string
	var nodeTimeout time.Duration
	return a.leaf(leaf{
		use: "restart", short: "Rolling restart: one node at a time, rack by rack; stops if the cluster does not become healthy again.",
		example: "ottla cluster restart   # one that `ottla cluster start` started\nottla cluster restart -b host1:9092 --command 'ssh $OTTLA_HOST sudo systemctl restart ottla'",
		args:    cobra.NoArgs, result: []admin.RestartedNode{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&command, "command", "", "the shell `command` that restarts the node $OTTLA_NODE_ID on $OTTLA_HOST, and waits until the old process has exited")
			f.DurationVar(&nodeTimeout, "patience", restartTimeout, "timeout for the cluster to become healthy after each node")
			clusterDirFlag(f, &dir)
			a.changes(f)
		},
		run: func(ctx context.Context, _ []string) error {
			var local *localcluster.Cluster
			if command == "" {
				var err error
				if local, err = localcluster.Open(dir, false); err != nil {
					return err
				}
				defer local.Close()
				running, err := local.Running()
				if err != nil {
					return err
				}
				if len(running) == 0 {
					return usagef("no node of a cluster runs in %s; for another cluster, specify how to restart a node: --command 'ssh $OTTLA_HOST …'", dir)
				}
				if !a.given("bootstrap-server") {
					a.bootstrap = local.Bootstrap()
				}
			}
			return a.restart(ctx, func(nodes []admin.RestartedNode) (opts admin.RestartOptions, err error) {
				opts = admin.RestartOptions{RestartNode: a.restartByCommand(command), Timeout: nodeTimeout, Progress: func(i int, n admin.RestartedNode) {
					a.note("restarting node %d of %d: %d", i+1, len(nodes), n.ID)
				}}
				if local != nil {
					opts.RestartNode, err = a.restartLocally(local, dir, nodes)
				}
				return opts, err
			})
		},
	})
}

// restart carries out the plan, and prints the nodes that have restarted.
func (a *app) restart(ctx context.Context, options func([]admin.RestartedNode) (admin.RestartOptions, error)) error {
	err := planned[[]admin.RestartedNode]{
		plan: func(p *admin.Planner, _ *kgo.Client) (*admin.Plan[[]admin.RestartedNode], error) {
			return p.Restart(ctx, options)
		},
		show: func(nodes []admin.RestartedNode) error { return lines(a, nodes, restartedLine) },
	}.run(ctx, a)
	if errors.As(err, new(*admin.RestartError)) {
		return &conditionError{err.Error()}
	}
	return err
}

// A restartFunc is an [admin.RestartOptions.RestartNode].
type restartFunc = func(context.Context, admin.RestartedNode) error

// restartByCommand restarts each node with the user's shell command.
func (a *app) restartByCommand(command string) restartFunc {
	return func(ctx context.Context, n admin.RestartedNode) error {
		cmd := exec.CommandContext(ctx, "sh", "-c", command)
		cmd.Env = append(slices.Clone(a.Env), "OTTLA_HOST="+n.Host, "OTTLA_NODE_ID="+number(n.ID))
		cmd.Stdout, cmd.Stderr = a.err, a.err
		return errors.Join(cmd.Run(), sleep.For(ctx, untilMissed))
	}
}

// restartLocally restarts the processes of the local cluster in dir. It returns a usage error if
// one of nodes belongs to another cluster. That has the same ids, so addresses are compared too.
func (a *app) restartLocally(local *localcluster.Cluster, dir string, nodes []admin.RestartedNode) (restartFunc, error) {
	processes := map[int32]*localcluster.Node{}
	for _, l := range local.Nodes {
		processes[l.ID] = l
	}
	for _, n := range nodes {
		if l := processes[n.ID]; l == nil || l.Address != n.Address() {
			return nil, usagef("node %d at %s is not one of those in %s; for another cluster, specify how to restart a node: --command 'ssh $OTTLA_HOST …'",
				n.ID, n.Address(), dir)
		}
	}
	return func(ctx context.Context, n admin.RestartedNode) error { return processes[n.ID].Restart(ctx, a.Env) }, nil
}
