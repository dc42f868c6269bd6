package server

import (
	"context"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/controller/client"
	"ottla/internal/protocol"
)

// controllerRegistrationRetry is how long a controller waits for its registration to appear in the
// metadata before it sends it again.
const controllerRegistrationRetry = time.Second

// Register registers this node's controller with the active one (KIP-919), and ends when
// the metadata has the registration. By it the cluster knows which release the controller runs.
func (s *Server) Register(ctx context.Context, controllers *client.Client) error {
	req := s.controller.Registration()
	for len(req.Listeners) > 0 {
		img, changed := s.view.Watch()
		if c := img.Controller(s.view.NodeID); c != nil && c.Incarnation == req.IncarnationID {
			break
		}
		leader, _ := s.voter.Leader()
		if img.MetadataVersion() < protocol.ControllerRegistrationSince || leader < 0 || leader == s.view.NodeID { // the active one registers itself
			select {
			case <-changed:
				continue
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if _, err := controllers.Attempt(ctx, client.ForHeartbeats, req); err != nil {
			s.logger.Debug("the controller's registration failed", "error", err)
		}
		if err := sleep.For(ctx, controllerRegistrationRetry); err != nil {
			return err
		}
	}
	return nil
}

// voterIDs returns the node ids of the controllers that vote.
func (s *Server) voterIDs() (ids []int32) {
	for _, r := range s.voter.Voters() {
		ids = append(ids, r.NodeID)
	}
	return ids
}
