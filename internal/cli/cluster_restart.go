package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/sleep"
)

// A RestartedNode is a node that was restarted while the others served on.
type RestartedNode struct {
	ID     int32  `json:"id"`
	Rack   string `json:"rack" doc:"empty if none"`
	Millis int64  `json:"took_ms" doc:"until the cluster was healthy again"`
	DryRun bool   `json:"dry_run,omitempty"`

	VerifiedBy string `json:"verified_by,omitempty" doc:"incarnation: the node is a new process; connection: it reports no incarnation, and a connection to it closed; nothing: it reports none, and cannot be reached from here"`

	host   string
	port   int32
	broker bool       // else it is only a controller
	local  *localNode // nil: a command restarts it
}

func (n RestartedNode) address() string { return net.JoinHostPort(n.host, number(n.port)) }

// is reports whether a node of a local cluster is this one. Another cluster has the same ids.
func (n RestartedNode) is(local *localNode) bool {
	return local.id == n.ID && local.address == n.address()
}

func (n RestartedNode) line() (name, line string) {
	if n.DryRun {
		return number(n.ID), fmt.Sprintf("would restart node %d on %s", n.ID, n.host)
	}
	if n.VerifiedBy == byNothing {
		return number(n.ID), fmt.Sprintf("ran the command for node %d, but cannot verify the restart: the node reports no incarnation, and cannot be reached from here", n.ID)
	}
	return number(n.ID), fmt.Sprintf("restarted node %d in %s", n.ID, time.Duration(n.Millis)*time.Millisecond)
}

// restartPatience is how long a node has by default until the cluster is healthy again. Its
// replicas have to copy what was written meanwhile.
const restartPatience = 10 * time.Minute

// untilMissed is how long it takes until the cluster tells of a controller that is gone. The
// command that restarts a node may not wait until that is back.
const untilMissed = 3 * time.Second

func (a *app) clusterRestart() *cobra.Command {
	var dir, command string
	var patience time.Duration
	return a.leaf(leaf{
		use: "restart", short: "Restart all nodes, one at a time and rack by rack, as long as the cluster gets healthy again.",
		example: "ottla cluster restart   # one that `ottla cluster start` started\nottla cluster restart -b host1:9092 --command 'ssh $OTTLA_HOST sudo systemctl restart ottla'",
		args:    cobra.NoArgs, result: []RestartedNode{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&command, "command", "", "the shell `command` that restarts the node $OTTLA_NODE_ID on $OTTLA_HOST, and waits for its end")
			f.DurationVar(&patience, "patience", restartPatience, "how long to wait after each node until the cluster is healthy")
			clusterDirFlag(f, &dir)
			a.changes(f)
		},
		run: func(ctx context.Context, _ []string) error {
			var local *localCluster
			if command == "" {
				var err error
				if local, err = openLocal(dir, false); err != nil {
					return err
				}
				defer local.unlock()
				running, err := local.running()
				if err != nil {
					return err
				}
				if len(running) == 0 {
					return usagef("no node of a cluster runs in %s; say how the nodes of another one are restarted: --command 'ssh $OTTLA_HOST …'", dir)
				}
				if !a.given("bootstrap-server") {
					a.bootstrap = local.bootstrap()
				}
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			m, err := kadm.NewClient(client).Metadata(ctx)
			if err != nil {
				return admin.Failed("ask for metadata", err, "", "")
			}
			nodes, err := a.restartOrder(ctx, client, m.Brokers)
			if err != nil {
				return err
			}
			a.noteSingleReplicas(m.Topics)
			if local != nil {
				for i := range nodes {
					at := slices.IndexFunc(local.nodes, nodes[i].is)
					if at < 0 {
						return usagef("node %d at %s is not one of those in %s; say how the nodes of another cluster are restarted: --command 'ssh $OTTLA_HOST …'",
							nodes[i].ID, nodes[i].address(), dir)
					}
					nodes[i].local = local.nodes[at]
				}
			}
			return a.restart(ctx, client, nodes, command, patience)
		},
	})
}

// noteSingleReplicas tells of the partitions that no other broker can serve during a restart.
func (a *app) noteSingleReplicas(topics kadm.TopicDetails) {
	var single []string
	for _, t := range topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			if len(p.Replicas) == 1 {
				single = append(single, fmt.Sprintf("%s-%d", t.Topic, p.Partition))
			}
		}
	}
	if len(single) > 0 {
		a.note("offline while their only broker restarts: %s, such as %s",
			plenty(len(single), "partition"), single[0])
	}
}

// restartOrder returns the nodes of a cluster, rack by rack. The active controller comes last, so
// that it changes only once.
func (a *app) restartOrder(ctx context.Context, client *kgo.Client, brokers kadm.BrokerDetails) ([]RestartedNode, error) {
	q, err := a.ask(client).Quorum(ctx)
	if err != nil {
		return nil, err
	}
	var nodes []RestartedNode
	for _, b := range brokers {
		nodes = append(nodes, RestartedNode{ID: b.NodeID, Rack: deref(b.Rack), host: b.Host, port: b.Port, broker: true})
	}
	for _, r := range q.Replicas {
		if l, ok := q.Listeners[r.ID]; ok && r.Role != "observer" && !slices.ContainsFunc(nodes, func(n RestartedNode) bool { return n.ID == r.ID }) {
			nodes = append(nodes, RestartedNode{ID: r.ID, host: l.Host, port: int32(l.Port)})
		}
	}
	last := func(n RestartedNode) int {
		if n.ID == q.Leader {
			return 1
		}
		return 0
	}
	slices.SortFunc(nodes, func(a, b RestartedNode) int {
		return cmp.Or(last(a)-last(b), strings.Compare(a.Rack, b.Rack), cmp.Compare(a.ID, b.ID))
	})
	return nodes, nil
}

// restart restarts nodes in their order. It stops if the cluster is not healthy before, if a node
// does not restart, or if the cluster does not get healthy after one.
func (a *app) restart(ctx context.Context, client *kgo.Client, nodes []RestartedNode, command string, patience time.Duration) error {
	if why := checkHealth(ctx, a.ask(client)); why != nil {
		return &conditionError{fmt.Sprintf("nothing was restarted: %s", why)}
	}
	agreed, err := a.confirm(fmt.Sprintf("restart %s, one after the other", plenty(len(nodes), "node")))
	if a.dryRun {
		for i := range nodes {
			nodes[i].DryRun = true
		}
		return lines(a, nodes, RestartedNode.line)
	}
	if err != nil || !agreed {
		return err
	}
	for i := range nodes {
		n := &nodes[i]
		a.note("restarting node %d of %d: %d", i+1, len(nodes), n.ID)
		if err := a.restartNode(ctx, client, n, command, patience); err != nil {
			if left := len(nodes) - i - 1; left > 0 {
				err = fmt.Errorf("%w; %s not restarted", err, plenty(left, "node"))
			}
			return errors.Join(err, lines(a, nodes[:i], RestartedNode.line))
		}
	}
	return lines(a, nodes, RestartedNode.line)
}

// restartNode restarts one node, waits until the cluster is healthy, and fills in the result.
func (a *app) restartNode(ctx context.Context, client *kgo.Client, n *RestartedNode, command string, patience time.Duration) error {
	check, err := a.beginRestartCheck(ctx, client, n)
	if err != nil {
		return fmt.Errorf("before the restart of node %d: %w", n.ID, err)
	}
	defer check.close()
	began := time.Now()
	if n.local != nil {
		err = a.restartLocal(ctx, n.local)
	} else {
		cmd := exec.CommandContext(ctx, "sh", "-c", command)
		cmd.Env = append(slices.Clone(a.Env), "OTTLA_HOST="+n.host, "OTTLA_NODE_ID="+number(n.ID))
		cmd.Stdout, cmd.Stderr = a.err, a.err
		err = errors.Join(cmd.Run(), sleep.For(ctx, untilMissed))
	}
	if err != nil {
		return fmt.Errorf("restart node %d: %w", n.ID, err)
	}
	n.VerifiedBy, err = check.await(ctx, patience)
	n.Millis = time.Since(began).Milliseconds()
	switch {
	case errors.Is(err, errSameProcess):
		return &conditionError{fmt.Sprintf("node %d did not restart: %s", n.ID, err)}
	case err != nil:
		return &conditionError{fmt.Sprintf("after the restart of node %d: %s", n.ID, err)}
	}
	return nil
}

func (a *app) restartLocal(ctx context.Context, n *localNode) error {
	if err := stopNodes(ctx, []*localNode{n}); err != nil {
		return err
	}
	if err := n.start(a.Env); err != nil {
		return err
	}
	return n.await(ctx)
}

// checkHealth returns the cluster's worst problem, or nil if it is healthy.
func checkHealth(ctx context.Context, c *admin.Cluster) error {
	h, err := c.Health(ctx)
	if err != nil || h.Healthy {
		return err
	}
	return errors.New(h.Problems[0].What)
}
