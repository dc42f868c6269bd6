package controller

import (
	"cmp"
	"math"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/base/humanize"
	"ottla/internal/capacity"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// Every node keeps all metadata in memory, and a broker keeps each of its replicas. The controller
// refuses the requests that would exceed a principal's share of that memory. An image knows what
// each principal holds, so a change is emitted, measured, and taken back if it does not fit.

// These changes of existing objects are accepted beyond any limit, so that a full cluster can still
// shorten a retention or replace a password. Their sizes bound what that can add.
const (
	minorSettingsBytes = 1536 // about a dozen settings; see metadata.SettingsBytes
	minorSaltBytes     = 128
)

// nodeMemory is what the controller knows of the memory of the nodes.
type nodeMemory struct {
	own      protocol.MemoryLimits           // the other controllers are taken to have as much
	brokers  map[int32]protocol.MemoryLimits // by their last heartbeats to this node
	trackers capacity.Trackers               // of this node, which count the refusals
}

func (m *nodeMemory) noteBroker(id int32, limits protocol.MemoryLimits) {
	if m.brokers == nil {
		m.brokers = map[int32]protocol.MemoryLimits{}
	}
	m.brokers[id] = limits
}

// admit calls change, which emits the records that create or change an object, and takes them back
// if they exceed its owner's share. change must have no other effect. A new object becomes the
// requester's. minor exempts the change of one that exists.
func (t *turn) admit(o metadata.Object, minor bool, change func()) error {
	return t.admitFor(t.newOwner(o), o, minor, change)
}

// admitFor is like admit, but a new object becomes that of newOwner.
func (t *turn) admitFor(newOwner string, o metadata.Object, minor bool, change func()) error {
	claim := capacity.Claim{Principal: t.image().Owner(o), Existing: t.image().Has(o)}
	if !claim.Existing {
		claim.Principal = newOwner
	}
	changeAndOwn := func() {
		change()
		if img := t.image(); img.Owner(o) != claim.Principal && img.Has(o) {
			t.emit(metadata.OwnerRecord(o, claim.Principal))
		}
	}
	if minor && claim.Existing {
		changeAndOwn()
		return nil
	}
	return t.withinShare(claim, changeAndOwn)
}

// newOwner returns the requester, if that can be stored as the owner of an object. Clients that
// have not authenticated cannot be told apart, and need no record.
func (t *turn) newOwner(o metadata.Object) string {
	if t.asker == auth.Anonymous || t.asker == (auth.Principal{}) || !t.image().AllOttla() || metadata.OwnerRecord(o, t.asker.String()) == nil {
		return capacity.Unowned
	}
	return t.asker.String()
}

// withinShare is like admit for records that are charged to the claim's principal. It fills in the
// claim's bytes.
func (t *turn) withinShare(claim capacity.Claim, change func()) error {
	before := t.image()
	unchanged := *t
	change()
	pools := metadata.SharedPools()
	for b := range before.Brokers() {
		pools = append(pools, metadata.ReplicaPool(b.ID))
	}
	for _, p := range pools {
		if claim.Bytes = t.image().Held(p, claim.Principal) - before.Held(p, claim.Principal); claim.Bytes <= 0 {
			continue
		}
		node, limit := t.limitOf(p)
		if err := claim.Check(p.Kind, limit, before.Usage(p)); err != nil {
			*t = unchanged
			t.memory.trackers[p.Kind].NoteRefusal(claim.Principal)
			return refuse(kerr.PolicyViolation, "On node %d, %v.", node, err)
		}
	}
	return nil
}

// checkRoomForReplica refuses to reassign a partition to brokers that are full. It ignores the
// shares: an administrator must be able to move the topics of a principal that has filled its own.
func (t *turn) checkRoomForReplica(brokers []int32) error {
	for _, id := range brokers {
		p := metadata.ReplicaPool(id)
		if _, limit := t.limitOf(p); t.image().Used(p)+metadata.ReplicaBytes > limit {
			return refuse(kerr.PolicyViolation, "On node %d, the memory limit for %s is reached, which is %s; choose another broker, or raise %s.",
				id, p.Kind.Noun(), humanize.Bytes(limit), p.Kind.Key())
		}
	}
	return nil
}

// limitOf returns the limit of a pool in bytes, and the node that it is of. A shared pool has that
// of the smallest node.
func (t *turn) limitOf(p metadata.Pool) (node int32, limit int64) {
	own := cmp.Or(t.nodeLimit(t.nodeID, t.memory.own, p.Kind), math.MaxInt64)
	ofBroker := func(id int32) int64 { return t.nodeLimit(id, t.memory.brokers[id], p.Kind) }
	if p.Kind != capacity.Partitions {
		node, limit = t.nodeID, own
		for b := range t.image().Brokers() {
			if other := ofBroker(b.ID); other > 0 && other < limit {
				node, limit = b.ID, other
			}
		}
		return node, limit
	}
	if limit = ofBroker(p.Broker); limit == 0 { // it is down, or of another release: its peers tell
		for b := range t.image().Brokers() {
			limit = max(limit, ofBroker(b.ID))
		}
	}
	return p.Broker, cmp.Or(limit, own)
}

// nodeLimit returns a node's limit in bytes: a dynamic one, which counts before the node has heard
// of it, or else its static one. 0 is unknown.
func (t *turn) nodeLimit(id int32, static protocol.MemoryLimits, kind capacity.Kind) int64 {
	if text, ok := t.image().ConfigValue(kind.Key(), metadata.BrokerResource(id), metadata.ClusterDefaults); ok {
		if limit, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64); err == nil && limit > 0 {
			return limit
		}
	}
	switch kind {
	case capacity.Topics:
		return static.Topics
	case capacity.Partitions:
		return static.Partitions
	case capacity.ACLs:
		return static.ACLs
	default:
		return static.Users
	}
}
