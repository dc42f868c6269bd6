package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/humanize"
	"ottla/internal/observe/health"
)

// A RestartedNode is a node of a rolling restart.
type RestartedNode struct {
	ID     int32  `json:"id"`
	Rack   string `json:"rack" doc:"empty if none"`
	Millis int64  `json:"took_ms" doc:"until the cluster was healthy again"`
	DryRun bool   `json:"dry_run,omitempty"`

	VerifiedBy string `json:"verified_by,omitempty" doc:"always incarnation: the node is a new process"`

	Host   string `json:"-"` // of a broker's client listener, or else of the controller listener
	Port   int32  `json:"-"`
	Broker bool   `json:"-"` // else it is only a controller
}

// Address returns the node's host:port.
func (n RestartedNode) Address() string { return net.JoinHostPort(n.Host, fmt.Sprint(n.Port)) }

// A RestartPlan is the plan of a rolling restart.
type RestartPlan struct {
	// Nodes are in the order of their restarts: rack by rack, and the active controller last, so
	// that the controllers elect a leader only once.
	Nodes []RestartedNode

	// Unreplicated are the partitions, such as hello-0, that are offline while their only broker
	// restarts.
	Unreplicated []string

	// Blocked is a [*RestartError] if the cluster is not healthy, and else nil. [Restart] refuses
	// such a plan.
	Blocked error
}

// A RestartError reports that a rolling restart stopped for safety: the cluster was not healthy, or
// a node was still the same process.
type RestartError struct{ reason string }

func (e *RestartError) Error() string { return e.reason }

// PlanRestart lists the running brokers and the voters of a cluster, and checks its health.
func PlanRestart(ctx context.Context, c *Cluster) (RestartPlan, error) {
	m, err := c.admin.Metadata(ctx)
	if err != nil {
		return RestartPlan{}, Failed("fetch metadata", err, "", "")
	}
	q, err := c.Quorum(ctx)
	if err != nil {
		return RestartPlan{}, err
	}
	plan := RestartPlan{Nodes: restartOrder(m.Brokers, q), Unreplicated: unreplicated(m.Topics)}
	if why := checkHealth(ctx, c, nil, -1); why != nil {
		plan.Blocked = &RestartError{fmt.Sprintf("nothing was restarted: %s", why)}
	}
	return plan, nil
}

// Restart plans the rolling restart of [PlanRestart]. It returns a [*RestartError] if the cluster
// is not healthy. options says how the nodes are restarted.
func (p *Planner) Restart(ctx context.Context, options func([]RestartedNode) (RestartOptions, error)) (*Plan[[]RestartedNode], error) {
	restart, err := PlanRestart(ctx, p.c)
	if err != nil {
		return nil, err
	}
	opts, err := options(restart.Nodes)
	plan := &Plan[[]RestartedNode]{
		Preview: Preview{Action: "restart " + humanize.Plural(len(restart.Nodes), "node") + ", one after the other", Warnings: []string{"the clients of each node lose their connections"}},
		Apply:   func(ctx context.Context) ([]RestartedNode, error) { return Restart(ctx, p.c, restart, opts) },
	}
	if single := restart.Unreplicated; len(single) > 0 {
		plan.Notef("offline while their only broker restarts: %s, such as %s", humanize.Plural(len(single), "partition"), single[0])
	}
	for _, n := range restart.Nodes {
		n.DryRun = true
		plan.Result = append(plan.Result, n)
		plan.RestOn("the nodes, their order or the partitions with one replica have changed", n.ID, n.Address(), len(restart.Unreplicated))
	}
	return plan, cmp.Or(err, restart.Blocked)
}

func unreplicated(topics kadm.TopicDetails) (single []string) {
	for _, t := range topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			if len(p.Replicas) == 1 {
				single = append(single, fmt.Sprintf("%s-%d", t.Topic, p.Partition))
			}
		}
	}
	return single
}

func restartOrder(brokers kadm.BrokerDetails, q QuorumStatus) []RestartedNode {
	var nodes []RestartedNode
	for _, b := range brokers {
		nodes = append(nodes, RestartedNode{ID: b.NodeID, Rack: deref(b.Rack), Host: b.Host, Port: b.Port, Broker: true})
	}
	for _, r := range q.Replicas {
		if l, ok := q.Listeners[r.ID]; ok && r.Role != "observer" && !slices.ContainsFunc(nodes, func(n RestartedNode) bool { return n.ID == r.ID }) {
			nodes = append(nodes, RestartedNode{ID: r.ID, Host: l.Host, Port: int32(l.Port)})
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
	return nodes
}

// RestartOptions say how [Restart] restarts nodes. The functions run on the caller's goroutine.
type RestartOptions struct {
	// RestartNode stops a node and starts it again. It may return before the node is ready, but not
	// before the cluster can know that the old process has ended.
	RestartNode func(ctx context.Context, n RestartedNode) error

	// Timeout is how long to wait after each node for the cluster to become healthy.
	Timeout time.Duration

	// Progress is called before each node, with its index in the plan. It may be nil.
	Progress func(index int, n RestartedNode)
}

// Restart restarts the nodes of a plan, one at a time, and returns those that it has restarted. It
// stops at the first error. That is a [*RestartError] if a node is still the same process after
// opts.RestartNode, or if the cluster does not become healthy in time.
func Restart(ctx context.Context, c *Cluster, plan RestartPlan, opts RestartOptions) ([]RestartedNode, error) {
	if plan.Blocked != nil {
		return nil, plan.Blocked
	}
	nodes := slices.Clone(plan.Nodes)
	for i := range nodes {
		if opts.Progress != nil {
			opts.Progress(i, nodes[i])
		}
		if err := restartNode(ctx, c, &nodes[i], nodes[:i], opts); err != nil {
			if left := len(nodes) - i - 1; left > 0 {
				err = fmt.Errorf("%w; %s not restarted", err, humanize.Plural(left, "node"))
			}
			return nodes[:i], err
		}
	}
	return nodes, nil
}

// restartNode restarts one node after those that are done, waits until the cluster is healthy, and
// fills in the result.
func restartNode(ctx context.Context, c *Cluster, n *RestartedNode, done []RestartedNode, opts RestartOptions) error {
	before, err := incarnation(ctx, c, n)
	if err != nil {
		return fmt.Errorf("before the restart of node %d: %w", n.ID, err)
	}
	began := time.Now()
	if err := opts.RestartNode(ctx, *n); err != nil {
		return fmt.Errorf("restart node %d: %w", n.ID, err)
	}
	err = awaitRestart(ctx, c, n, before, done, opts.Timeout)
	n.VerifiedBy, n.Millis = "incarnation", time.Since(began).Milliseconds()
	switch {
	case errors.Is(err, errSameProcess):
		return &RestartError{fmt.Sprintf("node %d did not restart: %s", n.ID, err)}
	case err != nil:
		return &RestartError{fmt.Sprintf("after the restart of node %d: %s", n.ID, err)}
	}
	return nil
}

// checkHealth returns the worst problem that holds up a rolling restart, or nil. current is the id
// of the node that has just been restarted, or -1.
func checkHealth(ctx context.Context, c *Cluster, done []RestartedNode, current int32) error {
	h, err := c.healthInDetail(ctx)
	if err != nil {
		return err
	}
	for _, p := range h.Problems {
		if holdsUpRestart(p, done, current) {
			return errors.New(p.What)
		}
	}
	return nil
}

// holdsUpRestart reports whether a problem is critical, or says that the quorum cannot rely on the
// current node yet. A stalled duty counts only at the nodes that are done: elsewhere the restart
// may be its remedy. It is also the remedy of a setting that keeps a topic from being created.
func holdsUpRestart(p health.Problem, done []RestartedNode, current int32) bool {
	isDone := slices.ContainsFunc(done, func(n RestartedNode) bool { return n.ID == p.Broker })
	return p.Severity == health.Critical && (p.Duty == "" || isDone) && p.Kind != health.TopicNotCreated || p.What == health.ControllerNotReady(current)
}
