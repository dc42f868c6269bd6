package admin

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
)

// The evidence of a restart; see RestartedNode.VerifiedBy.
const (
	ByIncarnation = "incarnation"
	ByConnection  = "connection"
	ByNothing     = "nothing"
)

// stopGrace is how long the old process may go on in a healthy cluster after the command has ended.
// A command may return before its signal arrives.
const stopGrace = 10 * time.Second

var errSameProcess = errors.New("the command succeeded, but the same process still runs " +
	"(the command must stop the node $OTTLA_NODE_ID on $OTTLA_HOST, and start it again)")

// A restartCheck finds out whether one node has restarted since the check began.
//
// The proof is a new incarnation. A node that begins or ceases to report one runs another release,
// which is proof too. If the node reports none before and after, the evidence is a connection to
// it: no connection outlasts its process.
type restartCheck struct {
	node    *RestartedNode
	cluster *Cluster
	before  uuid.UUID       // zero if the node's release reports no incarnation
	held    *heldConnection // nil if none is needed, or if the node cannot be reached from here
}

// beginRestartCheck notes which process the node is now. The caller must close the check.
func beginRestartCheck(ctx context.Context, cluster *Cluster, n *RestartedNode) (*restartCheck, error) {
	c := &restartCheck{node: n, cluster: cluster}
	var err error
	if c.before, err = c.incarnation(ctx); err != nil {
		return nil, err
	}
	if c.before.IsZero() || !n.Broker {
		c.held = holdConnection(ctx, cluster.client, n.Address(), cluster.timeout)
	}
	return c, nil
}

func (c *restartCheck) close() {
	if c.held != nil {
		c.held.client.Close()
	}
}

func (c *restartCheck) incarnation(ctx context.Context) (uuid.UUID, error) {
	if c.node.Broker {
		return c.cluster.BrokerIncarnation(ctx, c.node.ID)
	}
	return c.cluster.ControllerIncarnation(ctx, c.node.ID)
}

// await waits until the node has restarted and the cluster is healthy, and returns the evidence.
// It fails after timeout, or with errSameProcess after stopGrace in a healthy cluster.
func (c *restartCheck) await(ctx context.Context, done []RestartedNode, timeout time.Duration) (string, error) {
	deadline, healthySince := time.Now().Add(timeout), time.Now()
	for {
		now, err := c.incarnation(ctx)
		o := observation{before: c.before, now: now, held: c.held != nil, closed: c.held != nil && c.held.closed(ctx)}
		if unhealthy := checkHealth(ctx, c.cluster, done, c.node.ID); unhealthy != nil {
			err = unhealthy
		}
		late := time.Now().After(deadline)
		o.final = late || time.Since(healthySince) > stopGrace
		switch evidence := o.evidence(); {
		case err != nil && late:
			return "", err
		case err != nil:
			healthySince = time.Now()
		case evidence != "":
			return evidence, nil
		case o.final:
			return "", errSameProcess
		}
		if err := sleep.For(ctx, time.Second); err != nil {
			return "", err
		}
	}
}

// An observation is what is known of a node at one moment after its restart command.
type observation struct {
	before, now  uuid.UUID // incarnations; zero if not reported
	held, closed bool      // a connection was made before the command; it has closed since
	final        bool      // there is no time left for a new incarnation to appear
}

// evidence returns what shows that the node has restarted; empty if it seems not to have.
func (o observation) evidence() string {
	switch {
	case o.now != o.before:
		return ByIncarnation
	case o.now.IsZero() && !o.held:
		return ByNothing
	case o.now.IsZero() && o.closed:
		return ByConnection
	case o.final && o.closed: // a controller that went back to 0.9.0 leaves its last registration
		return ByConnection
	}
	return ""
}

// A heldConnection is a connection to one node, kept open to see whether the node's process ends.
type heldConnection struct {
	client      *kgo.Client
	timeout     time.Duration // of each request
	disconnects atomic.Int64
	atFirst     int64 // disconnects until the connection was made
}

// holdConnection connects to a node with the security settings of like. It returns nil if that
// fails: a controller's listener may be closed to clients.
func holdConnection(ctx context.Context, like *kgo.Client, address string, timeout time.Duration) *heldConnection {
	const longestIdle = 15 * time.Minute // kgo's limit
	h := &heldConnection{timeout: timeout}
	opts := append(slices.Clone(like.Opts()), kgo.SeedBrokers(address), kgo.ConnIdleTimeout(longestIdle), kgo.WithHooks(h))
	var err error
	if h.client, err = kgo.NewClient(opts...); err != nil {
		return nil
	}
	if !h.responds(ctx) {
		h.client.Close()
		return nil
	}
	h.atFirst = h.disconnects.Load()
	return h
}

// OnBrokerDisconnect implements [kgo.HookBrokerDisconnect]. It counts for the seed only, whose id
// is negative.
func (h *heldConnection) OnBrokerDisconnect(broker kgo.BrokerMetadata, _ net.Conn) {
	if broker.NodeID < 0 {
		h.disconnects.Add(1)
	}
}

func (h *heldConnection) responds(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, h.timeout)
	defer cancel()
	_, err := APIVersions(ctx, h.client, h.client.SeedBrokers()[0])
	return err == nil
}

// closed reports whether the connection has closed. kgo notices that only when it sends a request.
func (h *heldConnection) closed(ctx context.Context) bool {
	return h.disconnects.Load() > h.atFirst || !h.responds(ctx) || h.disconnects.Load() > h.atFirst
}
