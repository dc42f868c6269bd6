package admin

import (
	"context"
	"errors"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
)

// stopGrace is how long the old process may go on in a healthy cluster after the command has ended.
// A command may return before its signal arrives.
const stopGrace = 10 * time.Second

var (
	errSameProcess = errors.New("the command succeeded, but the same process still runs " +
		"(the command must stop the node $OTTLA_NODE_ID on $OTTLA_HOST, and start it again)")
	errNoIncarnation = errors.New("it reports no incarnation, so its restart cannot be verified (restart the nodes of Apache Kafka by hand)")
)

// incarnation returns the id that a node's process chose when it started.
func incarnation(ctx context.Context, c *Cluster, n *RestartedNode) (id uuid.UUID, err error) {
	if n.Broker {
		id, err = c.BrokerIncarnation(ctx, n.ID)
	} else {
		id, err = c.ControllerIncarnation(ctx, n.ID)
	}
	if err == nil && id.IsZero() {
		err = errNoIncarnation
	}
	return id, err
}

// awaitRestart waits until a node has another incarnation than before, and the cluster is healthy.
// It fails after timeout, or with errSameProcess after stopGrace in a healthy cluster.
func awaitRestart(ctx context.Context, c *Cluster, n *RestartedNode, before uuid.UUID, done []RestartedNode, timeout time.Duration) error {
	deadline, healthySince := time.Now().Add(timeout), time.Now()
	for {
		now, err := incarnation(ctx, c, n)
		if unhealthy := checkHealth(ctx, c, done, n.ID); unhealthy != nil {
			err = unhealthy
		}
		switch late := time.Now().After(deadline); {
		case err != nil && late:
			return err
		case err != nil:
			healthySince = time.Now()
		case now != before:
			return nil
		case late || time.Since(healthySince) > stopGrace:
			return errSameProcess
		}
		if err := sleep.For(ctx, time.Second); err != nil {
			return err
		}
	}
}
