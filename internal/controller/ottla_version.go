package controller

import (
	"slices"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// obsoleteControllers returns the registered controllers that have no vote and do not support the
// latest ottla.version. They were removed from the quorum, or belonged to Apache Kafka's. Their
// registrations would keep the level from being in force.
func (t *turn) obsoleteControllers() (ids []int32) {
	if t.version < protocol.ControllerUnregistrationSince {
		return nil
	}
	for c := range t.image().Controllers() {
		if !supports(c.Features, protocol.OttlaVersionLatest) && !slices.Contains(t.voters(), c.ID) {
			ids = append(ids, c.ID)
		}
	}
	return ids
}

// dropObsoleteControllers unregisters the obsoleteControllers, once a level is finalized.
func (t *turn) dropObsoleteControllers() {
	if t.image().OttlaVersion() == 0 {
		return
	}
	for _, id := range t.obsoleteControllers() {
		t.emit(&records.UnregisterControllerRecord{ControllerID: id})
	}
}

// nodesBelow returns the nodes that keep a level of ottla.version from being finalized. A voter
// without a registration is one: earlier releases register only when they become active.
func (t *turn) nodesBelow(level protocol.OttlaVersion) []int32 {
	below := t.image().NodesBelow(level)
	for _, id := range t.obsoleteControllers() {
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
