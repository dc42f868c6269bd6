package group

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/observe/rebalance"
	"ottla/internal/protocol/records"
)

// shareGroupHeartbeat is the only request of a share group's member to its coordinator. It joins,
// changes its subscription, and leaves. The answer says which partitions it may fetch.
func (m *Machine) shareGroupHeartbeat(op Op, req *kmsg.ShareGroupHeartbeatRequest) *kmsg.ShareGroupHeartbeatResponse {
	resp := req.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	g, err := m.checkShareHeartbeat(req)
	switch {
	case err != nil:
	case req.MemberEpoch == leaveEpoch:
		g.fence(req.MemberID, rebalance.Left)
		resp.MemberID, resp.MemberEpoch = &req.MemberID, leaveEpoch
	default:
		err = g.beat(op, req, resp)
	}
	resp.ErrorCode, resp.ErrorMessage = err.wire()
	return resp
}

// checkShareHeartbeat returns the group of a heartbeat, which may be new, or why it is refused.
func (m *Machine) checkShareHeartbeat(req *kmsg.ShareGroupHeartbeatRequest) (*shareGroup, *refusalError) {
	if err := checkIDs(req.GroupID, &req.MemberID, nil, req.RackID); err != nil {
		return nil, err
	}
	joins := req.MemberEpoch == 0
	switch {
	case len(req.MemberID) > uuidLength:
		return nil, refuse(kerr.InvalidRequest, "MemberId has %d bytes, and may have %d.", len(req.MemberID), uuidLength)
	case req.MemberEpoch < leaveEpoch:
		return nil, invalidRequest("MemberEpoch is invalid.")
	case joins && len(req.SubscribedTopicNames) == 0:
		return nil, invalidRequest("SubscribedTopicNames must be set in first request.")
	}
	if err := m.checkSubscriptionSize(req.SubscribedTopicNames, nil); err != nil {
		return nil, err
	}
	if err := m.admitShare(req); err != nil {
		return nil, err
	}
	g, err := m.findShare(req.GroupID, joins)
	if err != nil {
		return nil, err
	}
	return g, g.checkMember(req.MemberID, req.MemberEpoch)
}

// checkMember refuses a member that the group does not take. One with its previous epoch did not
// get the last answer, and passes.
func (g *shareGroup) checkMember(id string, epoch int32) *refusalError {
	switch mem := g.members[id]; {
	case mem != nil:
		if epoch > 0 && epoch != mem.epoch && epoch != mem.previousEpoch {
			return fencedEpoch("share", epoch, mem.epoch)
		}
	case epoch != 0:
		return unknownMember(g.id, id)
	case len(g.members) >= g.m.settings.ShareMaxSize:
		return refuse(kerr.GroupMaxSizeReached, "Share group %s has %d members, and group.share.max.size allows no more.", g.id, len(g.members))
	case g.changing != nil && !g.hasMembers(): // an administrator may be changing its offsets
		return g.busy()
	}
	return nil
}

// eagerHeartbeat is the longest heartbeat interval of a member that has no partitions and will get
// some soon. (With Apache a new group waits for a whole interval before it reads.)
const eagerHeartbeat = 250 * time.Millisecond

// beat takes the heartbeat of a member that joins or stays.
func (g *shareGroup) beat(op Op, req *kmsg.ShareGroupHeartbeatRequest, resp *kmsg.ShareGroupHeartbeatResponse) *refusalError {
	id, moved := req.MemberID, false
	g.hear(id)
	if g.m.writable {
		before := g.epoch
		g.followTopics(g.updateMember(op, req))
		g.computeTarget()
		moved = g.reconcile(id, g.epoch > before)
	} else if req.SubscribedTopicNames != nil && !slices.Equal(distinct(req.SubscribedTopicNames), g.members[id].SubscribedTopicNames) {
		return unwritable()
	}
	mem, interval := g.members[id], g.timing().heartbeatInterval
	if len(mem.assigned) == 0 && (g.changing != nil || g.epoch > g.assignmentEpoch) {
		interval = min(interval, eagerHeartbeat)
	}
	resp.MemberID, resp.MemberEpoch, resp.HeartbeatIntervalMillis = &id, mem.epoch, int32(interval.Milliseconds())
	if moved || req.SubscribedTopicNames != nil {
		resp.Assignment = new(kmsg.ShareGroupHeartbeatResponseAssignment)
		for _, t := range mem.assigned.topics() {
			resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions,
				kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: t, Partitions: mem.assigned[t]})
		}
	}
	return nil
}

// updateMember writes what is new about a member, and reports whether its subscription changed.
func (g *shareGroup) updateMember(op Op, req *kmsg.ShareGroupHeartbeatRequest) (changed bool) {
	var before records.ShareGroupMemberMetadataValue
	mem := g.members[req.MemberID]
	if mem != nil {
		before = mem.ShareGroupMemberMetadataValue
	}
	next := before
	next.ClientID, next.ClientHost = op.ClientID, op.ClientHost
	if req.RackID != nil {
		next.RackID = req.RackID
	}
	if req.SubscribedTopicNames != nil {
		next.SubscribedTopicNames = distinct(req.SubscribedTopicNames)
	}
	changed = !slices.Equal(before.SubscribedTopicNames, next.SubscribedTopicNames)
	if changed || !same(before.RackID, next.RackID) || before.ClientID != next.ClientID || before.ClientHost != next.ClientHost {
		g.m.write(&records.ShareGroupMemberMetadataKey{GroupID: g.id, MemberID: req.MemberID}, &next, 0)
	}
	if changed {
		g.noteCause(joinOrChange(mem == nil), g.asCause(req.MemberID), nil)
	}
	return changed
}

// followTopics begins a new epoch if a subscription has changed, a topic has, or partitions have
// become ready. It has new partitions initialised.
func (g *shareGroup) followTopics(subscriptionChanged bool) {
	if !subscriptionChanged && g.seen == g.m.imageSeq {
		return
	}
	g.seen = g.m.imageSeq
	if subscriptionChanged || g.m.hashTopics(g.subscribed()) != g.metadataHash || g.epoch <= g.assignmentEpoch && g.hasUnassigned() {
		if !subscriptionChanged && g.m.rebalances.open[g.id] == nil { // else partitions have become ready for that rebalance
			g.noteTopicsChanged()
		}
		g.nextEpoch()
	}
	g.noteSubscriptions(g.subscribed())
	g.initializeSubscribed()
}

// reconcile gives a member its target, and reports whether its partitions have changed. If its
// heartbeat began a new epoch, it loses topics that are gone or no longer subscribed to at once,
// also if the next target is not due yet.
func (g *shareGroup) reconcile(id string, newEpoch bool) (moved bool) {
	mem := g.members[id]
	if mem.epoch == g.assignmentEpoch && !newEpoch {
		return false
	}
	next := maps.Clone(g.target[id])
	maps.DeleteFunc(next, func(topic uuid.UUID, _ []int32) bool {
		_, subscribes := slices.BinarySearch(mem.SubscribedTopicNames, g.topics[topic].name)
		return !subscribes
	})
	moved = !next.equal(mem.assigned)
	if moved || mem.epoch != g.assignmentEpoch {
		g.writeCurrent(id, next)
	}
	return moved
}
