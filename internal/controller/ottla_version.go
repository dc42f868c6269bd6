package controller

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// checkRelease returns an error if a node with these features runs a release of ottla that must not
// run beside this one. A registration alone does not show that the node runs.
func (t *turn) checkRelease(features []metadata.FeatureRange) error {
	if !metadata.RunsOttla(features) {
		return nil
	}
	return protocol.CheckRollingUpgrade(metadata.OttlaSupport(features), t.image().OttlaVersion())
}

// refuseOldBroker returns the error code for the heartbeat of a broker that fails checkRelease, and
// 0 for any other.
//
// If the broker is in service, it has been since before this controller became active. So this node
// was upgraded too early, and found no other controller to tell it so when it started. The node
// stops, since fencing the old brokers instead would take their partitions offline. A fenced broker
// serves nothing, and must not be able to stop an upgraded cluster. It is told to register again,
// which is refused.
func (t *turn) refuseOldBroker(b *metadata.Broker) int16 {
	err := t.checkRelease(b.Features)
	switch {
	case err == nil:
		return 0
	case b.Fenced:
		return kerr.StaleBrokerEpoch.Code
	}
	t.failure = fmt.Errorf("cannot run beside broker %d: %w", b.ID, err)
	return kerr.NotController.Code
}

// raiseRetiredLevel raises a level of ottla.version that an older release has stored to the one
// that it counts as. It waits until each broker of that release has registered again or is fenced.
// Until then one may still run, and this node must be able to go back: see refuseOldBroker.
func (t *turn) raiseRetiredLevel() {
	if !t.image().OttlaVersion().IsRetired() {
		return
	}
	for b := range t.image().UnfencedBrokers() {
		if t.checkRelease(b.Features) != nil {
			return
		}
	}
	t.emit(metadata.OttlaVersionRecord(protocol.OttlaVersion3))
}

// obsoleteControllers returns the registered controllers that have no vote and do not support a
// level of ottla.version. They were removed from the quorum, or belonged to Apache Kafka's. Their
// registrations would keep the level from being in force.
func (t *turn) obsoleteControllers(level protocol.OttlaVersion) (ids []int32) {
	if t.version < protocol.ControllerUnregistrationSince {
		return nil
	}
	for c := range t.image().Controllers() {
		if metadata.OttlaSupport(c.Features) < level && !slices.Contains(t.voters(), c.ID) {
			ids = append(ids, c.ID)
		}
	}
	return ids
}

// dropObsoleteControllers unregisters the obsoleteControllers of the finalized level.
func (t *turn) dropObsoleteControllers() {
	for _, id := range t.obsoleteControllers(t.image().OttlaVersion()) {
		t.emit(&records.UnregisterControllerRecord{ControllerID: id})
	}
}

// nodesBelow returns the nodes that keep a level of ottla.version from being finalized. A voter
// without a registration is one, since its release is unknown.
func (t *turn) nodesBelow(level protocol.OttlaVersion) []int32 {
	below := t.image().NodesWithout(level)
	for _, id := range t.obsoleteControllers(level) {
		if b := t.image().Broker(id); b == nil || metadata.OttlaSupport(b.Features) >= level {
			below = without(below, id)
		}
	}
	for _, id := range t.voters() {
		if t.image().Controller(id) == nil && !slices.Contains(below, id) {
			below = append(below, id)
		}
	}
	slices.Sort(below)
	return below
}
