package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// memoryLimitsTag is a tagged field of a BrokerHeartbeat request.
const memoryLimitsTag = 10_012

// MemoryLimits are the bytes that a node has for the state that the controller admits, by its
// static configuration. 0 is unknown.
type MemoryLimits struct {
	Topics, Partitions, ACLs, Users int64
}

// SetMemoryLimits adds a broker's limits to its heartbeat.
func SetMemoryLimits(req *kmsg.BrokerHeartbeatRequest, l MemoryLimits) {
	req.UnknownTags.Set(memoryLimitsTag, appendOwn(nil, &l))
}

// MemoryLimitsOf returns what SetMemoryLimits has added; zero if the field is missing or malformed.
func MemoryLimitsOf(req *kmsg.BrokerHeartbeatRequest) MemoryLimits {
	return readTag[MemoryLimits](&req.UnknownTags, memoryLimitsTag)
}
