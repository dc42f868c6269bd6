package broker

import (
	"context"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
	"ottla/internal/quorum"
)

// controllerRegistrationRetry is how long a controller waits for its registration to appear in the
// metadata before it sends it again.
const controllerRegistrationRetry = time.Second

// registerController registers this node's controller with the active one (KIP-919), and ends when
// the metadata has the registration. By it the cluster knows which release the controller runs.
func (n *Node) registerController(ctx context.Context) error {
	req := n.controller.Registration()
	for len(req.Listeners) > 0 {
		img, changed := n.images.current()
		if c := img.Controller(n.nodeID); c != nil && c.Incarnation == req.IncarnationID {
			break
		}
		leader, _ := n.quorum.Leader()
		if img.MetadataVersion() < protocol.ControllerRegistrationSince || leader < 0 || leader == n.nodeID { // the active one registers itself
			select {
			case <-changed:
				continue
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if _, err := n.controllers.attempt(ctx, forHeartbeats, req); err != nil {
			n.logger.Debug("the controller's registration failed", "error", err)
		}
		if err := sleep.For(ctx, controllerRegistrationRetry); err != nil {
			return err
		}
	}
	return nil
}

// voterIDs returns the node ids of the controllers that vote.
func (n *Node) voterIDs() []int32 {
	return each(n.voter.Voters(), func(r quorum.Replica) int32 { return r.NodeID })
}
