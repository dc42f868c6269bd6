package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"ottla/internal/node/bootstrap"
	"ottla/internal/protocol"
	"ottla/internal/protocol/handshake"
)

// releaseTimeout is how long a starting node waits for the controllers to report their releases.
const releaseTimeout = time.Second

// checkControllerReleases fails if a running controller shows that this node was upgraded too
// early: see [protocol.CheckRollingUpgrade]. It asks the controllers themselves, because the
// registrations in the metadata outlast a stop of all nodes. A controller that does not respond
// counts as stopped.
//
// It runs before the node opens its directories, so the old release still finds them as it left
// them. It also runs before the node listens, so nodes that start together do not wait for each
// other.
func (n *Node) checkControllerReleases(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	controllers := bootstrap.ConfiguredControllers(n.view.Static)
	refusals, upToDate := make([]error, len(controllers)), make([]bool, len(controllers))
	var requests sync.WaitGroup
	for i, c := range controllers {
		if c.NodeID == n.view.NodeID {
			continue
		}
		requests.Go(func() {
			address := c.Endpoints[0].String()
			resp, err := n.peers.ControllerAPIVersions(ctx, address)
			if err != nil || !handshake.IsOttlaController(resp) {
				return
			}
			supported, finalized := handshake.OttlaLevels(resp)
			// A level never falls, so the others can only lag, or be unable to rejoin the cluster.
			if upToDate[i] = finalized >= protocol.OttlaVersion3; upToDate[i] {
				cancel()
			} else if err := protocol.CheckRollingUpgrade(supported, finalized); err != nil {
				refusals[i] = fmt.Errorf("cannot run beside the controller at %s: %w", address, err)
			}
		})
	}
	requests.Wait()
	if slices.Contains(upToDate, true) {
		return nil
	}
	return cmp.Or(refusals...)
}
