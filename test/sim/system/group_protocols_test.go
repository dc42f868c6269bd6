//go:build slow

package system

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The two protocols by which a member of a consumer group gets its partitions.

const memberSessionMillis = int32(memberSession / time.Millisecond)

// The member epochs of KIP-848 that ask to join and to leave.
const (
	joinEpoch        = 0
	leaveEpoch       = -1
	leaveStaticEpoch = -2
)

// callGroup sends a request to the coordinator of a member's group.
func callGroup[R kmsg.Response](m *member, req kmsg.Request) (R, error) {
	resp, err := callCoordinator[R](m.client, groupCoordinator, m.group.name, req)
	return resp, finalIfRefused(err)
}

// consumerHeartbeat sends one heartbeat of KIP-848, and takes the assignment in its response. A
// member that is refused gives up its partitions, and joins under a new id.
func (m *member) consumerHeartbeat() error {
	if m.epoch == joinEpoch {
		m.id = fmt.Sprintf("member-%d-%d", m.number, time.Since(m.began).Milliseconds())
	}
	req := &kmsg.ConsumerGroupHeartbeatRequest{Group: m.group.name, MemberID: m.id, InstanceID: m.instance, MemberEpoch: m.epoch, RebalanceTimeoutMillis: -1}
	if !m.upToDate {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames = memberSessionMillis, m.group.topics
		req.Topics = append([]kmsg.ConsumerGroupHeartbeatRequestTopic{}, m.assignment...) // nil would mean unchanged
	}
	resp, err := callGroup[*kmsg.ConsumerGroupHeartbeatResponse](m, req)
	if m.upToDate = err == nil; isRefusal(err) {
		m.epoch, m.assignment = joinEpoch, nil
		clear(m.owned)
	}
	if err != nil {
		return err
	}
	if m.epoch = resp.MemberEpoch; resp.Assignment == nil {
		return nil
	}
	m.assignment = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for _, t := range resp.Assignment.Topics {
		m.assignment = append(m.assignment, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
	}
	m.upToDate = reflect.DeepEqual(m.assignment, req.Topics)
	m.own(func(p *partition) bool {
		return slices.ContainsFunc(m.assignment, func(t kmsg.ConsumerGroupHeartbeatRequestTopic) bool {
			return t.TopicID == p.topicID && slices.Contains(t.Partitions, p.index)
		})
	})
	return nil
}

// classicHeartbeat sends a heartbeat. If the coordinator refuses it, the member gives up all its
// partitions, and takes part in the rebalance.
func (m *member) classicHeartbeat() error {
	if m.upToDate {
		_, err := callGroup[kmsg.Response](m, &kmsg.HeartbeatRequest{Group: m.group.name, MemberID: m.id, InstanceID: m.instance, Generation: m.epoch})
		if !isRefusal(err) {
			return err
		}
		m.commitOwned() // as consumers do before they revoke
		clear(m.owned)
	}
	err := m.rebalance()
	if errors.Is(err, kerr.MemberIDRequired) {
		err = m.rebalance()
	}
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.FencedInstanceID) {
		m.id = ""
	}
	m.upToDate = err == nil
	return err
}

// rebalance sends JoinGroup and SyncGroup.
func (m *member) rebalance() error {
	subscription := kmsg.ConsumerMemberMetadata{Version: 1, Topics: m.group.topics}
	joined, err := callGroup[*kmsg.JoinGroupResponse](m, &kmsg.JoinGroupRequest{Group: m.group.name, MemberID: m.id, InstanceID: m.instance,
		SessionTimeoutMillis: memberSessionMillis, RebalanceTimeoutMillis: memberSessionMillis,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}})
	if errors.Is(err, kerr.MemberIDRequired) {
		m.id = joined.MemberID
	}
	if err != nil {
		return err
	}
	m.id, m.epoch = joined.MemberID, joined.Generation
	synced, err := callGroup[*kmsg.SyncGroupResponse](m, &kmsg.SyncGroupRequest{Group: m.group.name, MemberID: m.id, InstanceID: m.instance,
		Generation: m.epoch, ProtocolType: joined.ProtocolType, Protocol: joined.Protocol, GroupAssignment: m.assign(joined.Members)})
	if err != nil {
		return err
	}
	var got kmsg.ConsumerMemberAssignment
	if err := got.ReadFrom(synced.MemberAssignment); err != nil && len(synced.MemberAssignment) > 0 {
		m.fail("assignment", "%s gets the assignment %x: %v", m.id, synced.MemberAssignment, err)
	}
	m.own(func(p *partition) bool {
		return slices.ContainsFunc(got.Topics, func(t kmsg.ConsumerMemberAssignmentTopic) bool {
			return t.Topic == p.topicName && slices.Contains(t.Partitions, p.index)
		})
	})
	return nil
}

// assign gives each partition to a random member. Only the leader of a group is told the members.
func (m *member) assign(members []kmsg.JoinGroupResponseMember) (all []kmsg.SyncGroupRequestGroupAssignment) {
	if len(members) == 0 {
		return nil
	}
	assignments := make([]kmsg.ConsumerMemberAssignment, len(members))
	for _, o := range m.group.offsets {
		a, p := &assignments[m.rng.IntN(len(members))], o.partition
		if len(a.Topics) == 0 || a.Topics[len(a.Topics)-1].Topic != p.topicName {
			a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: p.topicName})
		}
		last := &a.Topics[len(a.Topics)-1]
		last.Partitions = append(last.Partitions, p.index)
	}
	for i, to := range members {
		all = append(all, kmsg.SyncGroupRequestGroupAssignment{MemberID: to.MemberID, MemberAssignment: assignments[i].AppendTo(nil)})
	}
	return all
}

// leave asks once to leave the group. The member remembers its partitions.
func (m *member) leave() error {
	var req kmsg.Request
	switch {
	case m.classic:
		req = &kmsg.LeaveGroupRequest{Group: m.group.name, Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id, InstanceID: m.instance}}}
	case m.instance != nil:
		req = &kmsg.ConsumerGroupHeartbeatRequest{Group: m.group.name, MemberID: m.id, InstanceID: m.instance, MemberEpoch: leaveStaticEpoch, RebalanceTimeoutMillis: -1}
	default:
		req = &kmsg.ConsumerGroupHeartbeatRequest{Group: m.group.name, MemberID: m.id, MemberEpoch: leaveEpoch, RebalanceTimeoutMillis: -1}
	}
	_, err := callGroup[kmsg.Response](m, req)
	return err
}
