package controller

import (
	"slices"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// obsoleteControllers returns the registered controllers that have no vote and do not support a
// level of ottla.version. They were removed from the quorum, or belonged to Apache Kafka's. Their
// registrations would keep the level from being in force.
func (t *turn) obsoleteControllers(level protocol.OttlaVersion) (ids []int32) {
	if t.version < protocol.ControllerUnregistrationSince {
		return nil
	}
	for c := range t.image().Controllers() {
		if !supports(c.Features, level) && !slices.Contains(t.voters(), c.ID) {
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
// without a registration is one: earlier releases register only when they become active.
func (t *turn) nodesBelow(level protocol.OttlaVersion) []int32 {
	below := t.image().NodesBelow(level)
	for _, id := range t.obsoleteControllers(level) {
		if b := t.image().Broker(id); b == nil || supports(b.Features, level) {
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

func supports(features []metadata.FeatureRange, level protocol.OttlaVersion) bool {
	highest, _ := metadata.OttlaSupport(features)
	return highest >= level
}
