package protocol

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Tagged fields about brokers that have just started. Apache Kafka skips them.
const (
	readinessTag  = 10_013 // of a BrokerHeartbeat request
	reachCheckTag = 10_014 // of a DescribeCluster request, and of its response
)

// Readiness says whether clients and followers can be expected to reach a broker that leads. Among
// replicas that may all lead, the controller elects one with the lowest value.
type Readiness int8

// The values of Readiness. They are on the wire.
const (
	// Ready is also the value of a broker that reports none, such as Apache Kafka's.
	Ready Readiness = iota
	// Unchecked says that the first check of the broker's listener is still under way.
	Unchecked
	// WarmingUp says that ottla.leader.warmup.ms has not passed since the broker's start.
	WarmingUp
	// Unreached says that other brokers have tried in vain to reach the broker.
	Unreached
)

// String returns what follows the name of a broker in a sentence.
func (r Readiness) String() string {
	return cmp.Or(map[Readiness]string{
		Ready:     "is ready",
		Unchecked: "has not been checked yet",
		WarmingUp: "has started less than ottla.leader.warmup.ms ago",
	}[r], "has not been reached by another broker since its start")
}

// SetReadiness adds a broker's readiness to its heartbeat, unless that is [Ready].
func SetReadiness(req *kmsg.BrokerHeartbeatRequest, r Readiness) {
	if r != Ready {
		req.UnknownTags.Set(readinessTag, []byte{byte(r)})
	}
}

// ReadinessOf returns what SetReadiness has added: [Ready] if the field is missing or malformed,
// and [Unreached] for a value of a later release.
func ReadinessOf(req *kmsg.BrokerHeartbeatRequest) Readiness {
	if field := FindTag(&req.UnknownTags, readinessTag); len(field) == 1 {
		return Readiness(min(field[0], byte(Unreached)))
	}
	return Ready
}

// A ReachCheck shows broker To that broker From has reached it.
type ReachCheck struct {
	From, To int32
	// CallBack asks To to send a check to From before it responds.
	CallBack bool
}

// A reachResult is the response to a ReachCheck.
type reachResult struct{ Failure string }

// Request returns the request that carries the check. Every broker in KRaft mode responds to it.
func (c ReachCheck) Request() *kmsg.DescribeClusterRequest {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(reachCheckTag, appendOwn(nil, &c))
	return req
}

// ReachCheckOf returns the check that a request carries; false if it is missing or malformed.
func ReachCheckOf(req *kmsg.DescribeClusterRequest) (c ReachCheck, ok bool) {
	field := FindTag(&req.UnknownTags, reachCheckTag)
	ok = field != nil && readOwn(field, &c) == nil
	return c, ok
}

// SetReachResult adds the result of a check to its response. failure is empty after a success.
func SetReachResult(resp *kmsg.DescribeClusterResponse, failure string) {
	resp.UnknownTags.Set(reachCheckTag, appendOwn(nil, &reachResult{failure}))
}

// ReachResultOf returns what SetReachResult has added. ok is false if the broker has not taken part
// in the check.
func ReachResultOf(resp *kmsg.DescribeClusterResponse) (failure string, ok bool) {
	var result reachResult
	field := FindTag(&resp.UnknownTags, reachCheckTag)
	ok = field != nil && readOwn(field, &result) == nil
	return result.Failure, ok
}
