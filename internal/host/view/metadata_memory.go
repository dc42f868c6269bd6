package view

import (
	"ottla/internal/capacity"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// controllerFactor is how many times a broker's shares a dedicated controller has for the metadata.
// It needs none of the other shares.
const controllerFactor = 4

// trackerMemory returns the bytes of which each tracker's limit is a share.
func (v *View) trackerMemory() int64 {
	memory := v.MemoryLimit()
	if v.Static.IsBroker() {
		return memory
	}
	return max(memory, controllerFactor*memory) // which may overflow
}

func staticLimits(trackers capacity.Trackers) protocol.MemoryLimits {
	limit := func(kind capacity.Kind) int64 { return trackers[kind].Usage().Limit }
	return protocol.MemoryLimits{Topics: limit(capacity.Topics), Partitions: limit(capacity.Partitions), ACLs: limit(capacity.ACLs), Users: limit(capacity.Users)}
}

// ChargeMetadata brings the trackers of the metadata and of this node's replicas up to an image.
func (v *View) ChargeMetadata(img *metadata.Image) {
	for _, p := range append(metadata.SharedPools(), metadata.ReplicaPool(v.NodeID)) {
		v.Trackers[p.Kind].Replace(img.Usage(p))
	}
}
