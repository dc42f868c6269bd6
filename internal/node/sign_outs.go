package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/protocol"
)

// SignOuts are the console sessions that their users have ended, as the metadata has them. It is
// safe for concurrent use.
type SignOuts struct{ node *Node }

// SignOuts returns the cluster's ended console sessions.
func (n *Node) SignOuts() SignOuts { return SignOuts{n} }

// Loaded reports whether the node knows all sign-outs from before its start.
func (s SignOuts) Loaded() bool { return s.node.authorizer.Loaded() }

// Has reports whether a session has ended.
func (s SignOuts) Has(id string, began time.Time) bool {
	return s.node.view.Image().SessionEnded(id, began.UnixMilli())
}

// Add ends a session on all nodes. It fails without an active controller, and unless all nodes
// run ottla.
func (s SignOuts) Add(ctx context.Context, id string, began time.Time, lifetime time.Duration) error {
	if why := s.node.view.Image().WhyNotAllOttla("Sign-outs on all nodes"); why != "" {
		return errors.New(why)
	}
	resp, err := s.node.controllers.Forward(auth.AsNode(ctx), &protocol.EndSessionRequest{SessionID: id, BeganMs: began.UnixMilli(), LifetimeMs: lifetime.Milliseconds()})
	if err == nil {
		err = kerr.ErrorForCode(resp.(*protocol.EndSessionResponse).ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("send the sign-out to the controller: %w", err)
	}
	return nil
}
