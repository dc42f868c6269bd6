package view

import (
	"ottla/internal/capacity"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// controllerFactor is how many times a broker's shares a dedicated controller has for the metadata.
// It needs none of the other shares.
const controllerFactor = 4

// ledgerMemory returns the bytes of which each ledger's limit is a share.
func (v *View) ledgerMemory() int64 {
	memory := v.MemoryLimit()
	if v.Static.IsBroker() {
		return memory
	}
	return max(memory, controllerFactor*memory) // which may overflow
}

func staticLimits(l capacity.Ledgers) protocol.MemoryLimits {
	limit := func(kind capacity.Kind) int64 { return l[kind].Usage().Limit }
	return protocol.MemoryLimits{Topics: limit(capacity.Topics), Partitions: limit(capacity.Partitions), ACLs: limit(capacity.ACLs), Users: limit(capacity.Users)}
}

// ChargeMetadata brings the ledgers of the metadata and of this node's replicas up to an image.
func (v *View) ChargeMetadata(img *metadata.Image) {
	for _, p := range append(metadata.SharedPools(), metadata.ReplicaPool(v.NodeID)) {
		v.Ledgers[p.Kind].Replace(img.Usage(p))
	}
}
