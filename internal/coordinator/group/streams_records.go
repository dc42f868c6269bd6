package group

import (
	"slices"

	"ottla/internal/coordinator/streams"
	"ottla/internal/protocol/records"
)

// replayStreams applies a record if it is one of a streams group.
func (m *Machine) replayStreams(key, value records.Message) {
	switch k := key.(type) {
	case *records.StreamsGroupMetadataKey:
		if g := m.streamsOf(k.GroupID, value); value != nil {
			g.record = *as[records.StreamsGroupMetadataValue](value)
			g.epoch, g.epochMs, g.metadataHash = g.record.Epoch, m.nowMs(), g.record.MetadataHash
		} else if g != nil {
			m.forget(k.GroupID)
		}
	case *records.StreamsGroupTopologyKey:
		if g := m.streamsOf(k.GroupID, value); g != nil {
			g.topology, g.view, g.description, g.topologyBytes = nil, nil, description{}, 0
			if value != nil {
				g.topology = streams.NewTopology(as[records.StreamsGroupTopologyValue](value))
				g.topologyBytes = topologyBytes(g.topology.Record)
			}
		}
	case *records.StreamsGroupMemberMetadataKey:
		if g := m.streamsOf(k.GroupID, value); g != nil {
			g.replayMember(k.MemberID, as[records.StreamsGroupMemberMetadataValue](value))
		}
	case *records.StreamsGroupTargetAssignmentMetadataKey:
		if g := m.streamsOf(k.GroupID, value); g != nil {
			g.assignmentEpoch, g.assignmentMs = -1, 0
			if v := as[records.StreamsGroupTargetAssignmentMetadataValue](value); v != nil {
				g.assignmentEpoch, g.assignmentMs = v.AssignmentEpoch, v.AssignmentTimestamp
			}
		}
	case *records.StreamsGroupTargetAssignmentMemberKey:
		if g := m.streamsOf(k.GroupID, value); g != nil {
			g.replayTarget(k.MemberID, as[records.StreamsGroupTargetAssignmentMemberValue](value))
		}
	case *records.StreamsGroupCurrentMemberAssignmentKey:
		if g := m.streamsOf(k.GroupID, value); g != nil {
			g.replayCurrent(k.MemberID, as[records.StreamsGroupCurrentMemberAssignmentValue](value))
		}
	}
}

// streamsOf returns the group that a record belongs to, like consumerOf.
func (m *Machine) streamsOf(id string, value records.Message) *streamsGroup {
	if g, ok := m.group(id).(*streamsGroup); ok || value == nil {
		return g
	}
	return m.makeStreams(id)
}

// member returns a copy of a member, or a new one that is not in the group.
func (g *streamsGroup) member(id string) *streamsMember {
	mem := newStreamsMember(id)
	if old := g.members[id]; old != nil {
		*mem = *old
	}
	return mem
}

func (g *streamsGroup) replayMember(id string, v *records.StreamsGroupMemberMetadataValue) {
	mem := g.member(id)
	if mem.InstanceID != nil && g.static[*mem.InstanceID] == id {
		delete(g.static, *mem.InstanceID)
	}
	if v == nil {
		g.replayCurrent(id, nil)
		delete(g.members, id)
		return
	}
	mem.StreamsGroupMemberMetadataValue = *v
	g.members[id], g.endpoints = mem, nil
	if v.InstanceID != nil {
		g.static[*v.InstanceID] = id
	}
}

// The lists of tasks in records.
type (
	targetTasks  = records.StreamsGroupTargetAssignmentMemberTaskIds
	currentTasks = records.StreamsGroupCurrentMemberAssignmentTaskIds
)

// roles are in the order in which records and requests list tasks.
var roles = [...]streams.Role{streams.Active, streams.Standby, streams.Warmup}

func (g *streamsGroup) replayTarget(id string, v *records.StreamsGroupTargetAssignmentMemberValue) {
	if v == nil {
		delete(g.target, id)
		return
	}
	g.target[id] = streams.Tasks{}
	for i, list := range [...][]targetTasks{v.ActiveTasks, v.StandbyTasks, v.WarmupTasks} {
		for _, t := range list {
			g.target[id].Add(roles[i], t.SubtopologyID, t.Partitions)
		}
	}
}

// streamsStateBase is the number of memberStable in the records of streams groups. The other states
// follow in the same order as for consumers.
const streamsStateBase = 1

func (g *streamsGroup) replayCurrent(id string, v *records.StreamsGroupCurrentMemberAssignmentValue) {
	if v == nil && g.members[id] == nil {
		return
	}
	mem := g.member(id)
	for t := range mem.held {
		if g.holders[t] = slices.DeleteFunc(g.holders[t], func(holder string) bool { return holder == id }); len(g.holders[t]) == 0 {
			delete(g.holders, t)
		}
	}
	mem.holding = holding{previousEpoch: -1, since: map[streams.Task]int32{}}
	if v != nil {
		mem.epoch, mem.previousEpoch, mem.state = v.MemberEpoch, v.PreviousMemberEpoch, memberState(v.State-streamsStateBase)
		mem.assigned = mem.readTasks(v.ActiveTasks, v.StandbyTasks, v.WarmupTasks)
		mem.revoking = mem.readTasks(v.ActiveTasksPendingRevocation, v.StandbyTasksPendingRevocation, v.WarmupTasksPendingRevocation)
	}
	g.members[id], g.endpoints = mem, nil
	for t := range mem.held {
		g.holders[t] = append(g.holders[t], id)
	}
}

// readTasks returns the tasks of a record, and notes since when the member has the active ones. If
// the record does not say, that is the member's epoch.
func (h *holding) readTasks(active, standby, warmup []currentTasks) streams.Tasks {
	tasks := streams.Tasks{}
	for i, list := range [...][]currentTasks{active, standby, warmup} {
		for _, t := range list {
			tasks.Add(roles[i], t.SubtopologyID, t.Partitions)
		}
	}
	for _, t := range active {
		for i, p := range t.Partitions {
			since := max(h.epoch, 0)
			if len(t.AssignmentEpochs) == len(t.Partitions) {
				since = t.AssignmentEpochs[i]
			}
			h.since[streams.Task{Subtopology: t.SubtopologyID, Partition: p}] = since
		}
	}
	return tasks
}

// nextEpoch begins a new epoch of the group, with what else the record says.
func (g *streamsGroup) nextEpoch(v records.StreamsGroupMetadataValue) {
	v.Epoch = g.epoch + 1
	g.m.write(&records.StreamsGroupMetadataKey{GroupID: g.id}, &v, 0)
}

// writeMember writes what a member says of itself.
func (g *streamsGroup) writeMember(id string, v records.StreamsGroupMemberMetadataValue) {
	g.m.write(&records.StreamsGroupMemberMetadataKey{GroupID: g.id, MemberID: id}, &v, 0)
}

// writeCurrent writes the epoch of a member and the tasks that it has.
func (g *streamsGroup) writeCurrent(id string, h holding) {
	v := &records.StreamsGroupCurrentMemberAssignmentValue{MemberEpoch: h.epoch, PreviousMemberEpoch: h.previousEpoch, State: int8(h.state) + streamsStateBase}
	v.ActiveTasks, v.ActiveTasksPendingRevocation = h.list(h.assigned, streams.Active), h.list(h.revoking, streams.Active)
	v.StandbyTasks, v.StandbyTasksPendingRevocation = h.list(h.assigned, streams.Standby), h.list(h.revoking, streams.Standby)
	v.WarmupTasks, v.WarmupTasksPendingRevocation = h.list(h.assigned, streams.Warmup), h.list(h.revoking, streams.Warmup)
	g.m.write(&records.StreamsGroupCurrentMemberAssignmentKey{GroupID: g.id, MemberID: id}, v, 0)
}

// list returns the tasks of one role for a record.
func (h *holding) list(tasks streams.Tasks, role streams.Role) (out []currentTasks) {
	for id, partitions := range tasks.In(role) {
		t := currentTasks{SubtopologyID: id, Partitions: partitions, AssignmentEpochs: []int32{}}
		if role == streams.Active {
			for _, p := range partitions {
				t.AssignmentEpochs = append(t.AssignmentEpochs, h.since[streams.Task{Subtopology: id, Partition: p}])
			}
		}
		out = append(out, t)
	}
	return out
}

// writeTarget writes the tasks that a member is to have.
func (g *streamsGroup) writeTarget(id string, tasks streams.Tasks) {
	v := &records.StreamsGroupTargetAssignmentMemberValue{}
	for i, list := range [...]*[]targetTasks{&v.ActiveTasks, &v.StandbyTasks, &v.WarmupTasks} {
		for subtopology, partitions := range tasks.In(roles[i]) {
			*list = append(*list, targetTasks{SubtopologyID: subtopology, Partitions: partitions})
		}
	}
	g.m.write(&records.StreamsGroupTargetAssignmentMemberKey{GroupID: g.id, MemberID: id}, v, 0)
}

// writeTargetEpoch writes that the target is for the group's epoch, and when it was computed.
func (g *streamsGroup) writeTargetEpoch(atMs int64) {
	g.m.write(&records.StreamsGroupTargetAssignmentMetadataKey{GroupID: g.id},
		&records.StreamsGroupTargetAssignmentMetadataValue{AssignmentEpoch: g.epoch, AssignmentTimestamp: atMs}, 0)
}

// deleteMember writes the tombstones of a member, and drops its soft state.
func (g *streamsGroup) deleteMember(id string) {
	g.stopTimersOf(id)
	delete(g.progress, id)
	delete(g.toldWithEpoch, id)
	g.m.tombstone(&records.StreamsGroupCurrentMemberAssignmentKey{GroupID: g.id, MemberID: id})
	g.m.tombstone(&records.StreamsGroupTargetAssignmentMemberKey{GroupID: g.id, MemberID: id})
	g.m.tombstone(&records.StreamsGroupMemberMetadataKey{GroupID: g.id, MemberID: id})
}
