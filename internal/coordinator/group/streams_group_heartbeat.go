package group

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordinator/streams"
	"ottla/internal/observe/rebalance"
	"ottla/internal/protocol/records"
)

// A streamsBeat is a heartbeat while it is handled.
type streamsBeat struct {
	*kmsg.StreamsGroupHeartbeatRequest
	op   Op
	owns streams.Tasks // what the member says that it has; nil if it does not say
	resp *kmsg.StreamsGroupHeartbeatResponse
}

// streamsGroupHeartbeat is the request by which a thread of Kafka Streams joins, says what it has,
// and leaves (KIP-1071). The answer says what it should have. A refused one writes nothing.
func (m *Machine) streamsGroupHeartbeat(op Op, req *kmsg.StreamsGroupHeartbeatRequest) *kmsg.StreamsGroupHeartbeatResponse {
	b := &streamsBeat{StreamsGroupHeartbeatRequest: req, op: op, resp: req.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)}
	b.resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{} // null would mean: as before
	err := cmp.Or(checkIDs(req.Group, &req.MemberID, req.InstanceID, req.RackID), m.checkStreamsHeartbeat(req))
	if err == nil {
		if b.owns = ownedTasks(req); req.MemberEpoch == 0 {
			err = m.joinStreams(b)
		} else {
			err = m.heartbeatStreams(b)
		}
	}
	b.resp.ErrorCode, b.resp.ErrorMessage = err.wire()
	return b.resp
}

// checkStreamsHeartbeat refuses requests that are wrong for any group, and what no record could
// hold.
func (m *Machine) checkStreamsHeartbeat(req *kmsg.StreamsGroupHeartbeatRequest) *refusalError {
	joins, lists, tagBytes, taskBytes := req.MemberEpoch == 0, req.ActiveTasks != nil, 0, 0
	for _, tag := range req.ClientTags {
		tagBytes += len(tag.Key) + len(tag.Value) + 7
	}
	for _, t := range slices.Concat(req.ActiveTasks, req.StandbyTasks, req.WarmupTasks) {
		taskBytes += 4 * len(t.Partitions)
	}
	switch {
	case req.MemberEpoch < leaveStaticEpoch:
		return invalidRequest("MemberEpoch is invalid.")
	case req.MemberEpoch == leaveStaticEpoch && req.InstanceID == nil:
		return invalidRequest("InstanceId can't be null.")
	case lists != (req.StandbyTasks != nil) || lists != (req.WarmupTasks != nil):
		return invalidRequest("ActiveTasks, StandbyTasks and WarmupTasks come together or not at all.")
	case joins != (req.Topology != nil):
		return invalidRequest("A member sends its Topology when it joins, and only then.")
	case joins && req.RebalanceTimeoutMillis == -1:
		return invalidRequest("A member that joins has to send RebalanceTimeoutMs.")
	case joins && (!lists || taskBytes > 0):
		return invalidRequest("A member that joins has to send empty lists of tasks.")
	case taskBytes > m.settings.MaxRecordBytes:
		return m.tooLarge(kerr.InvalidRequest, "list of tasks", taskBytes)
	case tagBytes > m.settings.MaxRecordBytes:
		return m.tooLarge(kerr.InvalidRequest, "list of client tags", tagBytes)
	}
	return nil
}

// ownedTasks returns what a member says that it has; nil if it does not say. A task that it lists
// as active counts as active, whatever else it says.
func ownedTasks(req *kmsg.StreamsGroupHeartbeatRequest) streams.Tasks {
	if req.ActiveTasks == nil {
		return nil
	}
	owns := streams.Tasks{}
	for i, list := range slices.Backward([][]kmsg.TaskIDs{req.ActiveTasks, req.StandbyTasks, req.WarmupTasks}) {
		for _, t := range list {
			owns.Add(roles[i], t.SubtopologyID, t.Partitions)
		}
	}
	return owns
}

// joinStreams lets a member in. The first one brings the topology.
func (m *Machine) joinStreams(b *streamsBeat) *refusalError {
	topology, err := m.readTopology(b.Topology)
	if err != nil {
		return err
	}
	if err := m.admitStreams(b, topologyBytes(topology.Record)); err != nil {
		return err
	}
	g, err := m.streamsToJoin(b.Group)
	if err != nil {
		return err
	}
	// A member with an older topology works with the group's, and is told so.
	isNew := g.topology == nil || topology.Record.Epoch >= g.topology.Record.Epoch && !topology.Equal(g.topology)
	if err := g.checkJoin(b, isNew); err != nil {
		return err
	}
	if isNew {
		m.write(&records.StreamsGroupTopologyKey{GroupID: g.id}, topology.Record, 0)
	}
	if delay := g.look().initialDelay; len(g.members) == 0 && delay > 0 {
		g.setTimer(gatherTimer, "", delay)
	}
	if old := g.holderOf(b.InstanceID); old != nil && old.id != b.MemberID {
		g.replaceStatic(old, b.MemberID)
	}
	g.serve(b)
	return nil
}

// streamsToJoin returns the streams group with an id, and makes it if need be. A classic group
// without members gives way, and leaves its offsets to it.
func (m *Machine) streamsToJoin(id string) (*streamsGroup, *refusalError) {
	switch g := m.group(id).(type) {
	case nil:
		return m.makeStreams(id), nil
	case *classicGroup:
		if g.hasMembers() {
			return nil, refuse(kerr.GroupIDNotFound, "Group %s is not a streams group. It can become one once its members with the classic protocol have left.", id)
		}
		g.delete()
		return m.makeStreams(id), nil
	}
	return m.findStreams(id)
}

// holderOf returns the member that has an instance id, or nil.
func (g *streamsGroup) holderOf(instance *string) *streamsMember {
	if instance == nil {
		return nil
	}
	return g.members[g.static[*instance]]
}

// checkJoin refuses a member for which the group has no place. A group without members takes a new
// topology. (Apache never does, so an application that has changed loses its offsets there.)
func (g *streamsGroup) checkJoin(b *streamsBeat, newTopology bool) *refusalError {
	mem, holder := g.members[b.MemberID], g.holderOf(b.InstanceID)
	switch most := g.m.settings.StreamsMaxSize; {
	case mem == nil && holder == nil && len(g.members) >= most:
		return refuse(kerr.GroupMaxSizeReached, "The streams group has reached its maximum capacity of %d members.", most)
	case holder != nil && holder != mem && (holder.epoch != leaveStaticEpoch || mem != nil):
		return unreleasedInstance(b.MemberID, *b.InstanceID, holder.id)
	case newTopology && g.topology != nil && len(g.members) > 0:
		return refuse(kerr.InvalidRequest, "The members of group %s run another topology. Stop all of them, and wait until the group is empty.", g.id)
	}
	return nil
}

// replaceStatic moves all that a static member has to its new id.
func (g *streamsGroup) replaceStatic(old *streamsMember, id string) {
	target, h := g.target[old.id], old.holding
	h.epoch, h.previousEpoch = 0, 0
	g.deleteMember(old.id)
	g.writeMember(id, old.StreamsGroupMemberMetadataValue)
	g.writeTarget(id, target)
	g.writeCurrent(id, h)
}

// heartbeatStreams handles the heartbeat of a member that has joined before.
func (m *Machine) heartbeatStreams(b *streamsBeat) *refusalError {
	g, err := m.findStreams(b.Group)
	if err == nil && b.InstanceID != nil {
		err = checkInstance(b.MemberID, *b.InstanceID, g.static[*b.InstanceID])
	}
	if err != nil {
		return err
	}
	mem := g.members[b.MemberID]
	if mem == nil || g.topology == nil {
		return unknownMember(b.Group, b.MemberID)
	}
	if b.MemberEpoch < 0 {
		g.release(mem, b)
		return nil
	}
	if err := cmp.Or(mem.checkEpoch(b), g.checkTasks(mem, b.owns)); err != nil {
		return err
	}
	if err := m.admitStreams(b, 0); err != nil {
		return err
	}
	if m.writable {
		g.serve(b)
		return nil
	}
	g.hear(b)
	if b.owns != nil && len(mem.revoking) > 0 || !sameMetadata(mem.updated(b), mem.StreamsGroupMemberMetadataValue) {
		return unwritable() // it is to say that again
	}
	g.answer(b, mem.assigned)
	return nil
}

// checkEpoch fences a member that is not in the epoch that the coordinator knows. A member that did
// not get the last answer passes, if it has nothing but what is assigned to it.
func (mem *streamsMember) checkEpoch(b *streamsBeat) *refusalError {
	if b.MemberEpoch == mem.epoch {
		return nil
	}
	passes := b.MemberEpoch < mem.epoch && b.MemberEpoch == mem.previousEpoch && b.owns != nil
	for t, role := range b.owns {
		passes = passes && mem.allows(t, role)
	}
	if !passes {
		return fencedEpoch("streams", b.MemberEpoch, mem.epoch)
	}
	return nil
}

// checkTasks refuses a member with a task that does not exist, unless it was given that task.
func (g *streamsGroup) checkTasks(mem *streamsMember, owns streams.Tasks) *refusalError {
	view := g.look()
	for t := range owns {
		if view.Problem == nil && !view.Has(t) && !slices.Contains(g.holders[t], mem.id) {
			return invalidRequest("The member has a task that is not in the topology of its group.")
		}
	}
	return nil
}

// release lets a member leave. It keeps the tasks of a static member that will be back.
func (g *streamsGroup) release(mem *streamsMember, b *streamsBeat) {
	b.resp.MemberID, b.resp.MemberEpoch = mem.id, b.MemberEpoch
	if b.ShutdownApplication {
		g.shutdownBy = cmp.Or(g.shutdownBy, mem.id)
	}
	if b.MemberEpoch == leaveEpoch {
		g.fence(mem.id, rebalance.Left)
		return
	}
	g.stopTimer(rebalanceTimer, mem.id)
	g.writeCurrent(mem.id, holding{epoch: leaveStaticEpoch, previousEpoch: mem.previousEpoch, state: mem.state, assigned: mem.assigned})
	g.endShutdown()
}

// serve takes in what a member says, moves the group and the member on, and answers.
func (g *streamsGroup) serve(b *streamsBeat) {
	id, isNew := b.MemberID, g.members[b.MemberID] == nil
	before := g.member(id)
	was, next := before.StreamsGroupMemberMetadataValue, before.updated(b)
	if isNew || !sameMetadata(next, was) {
		g.writeMember(id, next)
	}
	g.hear(b)
	isMoved := isNew || !samePlace(next, was)
	isWarm := !isMoved && g.hasWarmedUp(id)
	if isMoved { // only a restart changes a member's process, rack, tags or topology
		g.noteCause(rebalance.Joined, g.asCause(g.members[id]), nil)
	} else if isWarm {
		g.noteOwnCause("a warm-up task has caught up")
	}
	g.updateEpoch(isMoved || isWarm)
	g.computeTarget()
	from := before.holding
	if b.MemberEpoch == 0 && next.ProcessID != was.ProcessID {
		from = holding{} // another member of its new process may have one of its tasks
	}
	g.reconcile(g.members[id], from, b.owns)
	g.createTopics(b.op)
	g.answer(b, before.assigned)
}

// updated returns what is known of a member after a heartbeat. What that leaves out stays.
func (mem *streamsMember) updated(b *streamsBeat) records.StreamsGroupMemberMetadataValue {
	v := mem.StreamsGroupMemberMetadataValue
	v.ClientID, v.ClientHost = b.op.ClientID, b.op.ClientHost
	v.InstanceID, v.RackID, v.ProcessID = cmp.Or(b.InstanceID, v.InstanceID), cmp.Or(b.RackID, v.RackID), *cmp.Or(b.ProcessID, &v.ProcessID)
	if b.RebalanceTimeoutMillis != -1 {
		v.RebalanceTimeoutMs = b.RebalanceTimeoutMillis
	}
	if b.Topology != nil {
		v.TopologyEpoch, v.UserEndpoint = b.Topology.Epoch, nil
	}
	if e := b.UserEndpoint; e != nil {
		v.UserEndpoint = &records.StreamsGroupMemberMetadataEndpoint{Host: e.Host, Port: e.Port}
	}
	if b.ClientTags != nil {
		v.ClientTags = nil
		for _, tag := range b.ClientTags {
			v.ClientTags = append(v.ClientTags, records.KeyValue{Key: tag.Key, Value: tag.Value})
		}
		// Apache cannot load a record that has a key twice.
		slices.SortStableFunc(v.ClientTags, func(a, b records.KeyValue) int { return cmp.Compare(a.Key, b.Key) })
		v.ClientTags = slices.CompactFunc(v.ClientTags, func(a, b records.KeyValue) bool { return a.Key == b.Key })
	}
	return v
}

// samePlace reports whether two members are alike in all that an assignor may go by.
func samePlace(a, b records.StreamsGroupMemberMetadataValue) bool {
	return a.ProcessID == b.ProcessID && a.TopologyEpoch == b.TopologyEpoch && same(a.RackID, b.RackID) && slices.Equal(a.ClientTags, b.ClientTags)
}

func sameMetadata(a, b records.StreamsGroupMemberMetadataValue) bool {
	return samePlace(a, b) && same(a.InstanceID, b.InstanceID) && a.ClientID == b.ClientID && a.ClientHost == b.ClientHost &&
		a.RebalanceTimeoutMs == b.RebalanceTimeoutMs && same(a.UserEndpoint, b.UserEndpoint)
}

// hear starts a member's session again, and notes what it says that needs no record.
func (g *streamsGroup) hear(b *streamsBeat) {
	g.setTimer(sessionTimer, b.MemberID, g.timing().sessionTimeout)
	if b.ShutdownApplication {
		g.shutdownBy = cmp.Or(g.shutdownBy, b.MemberID)
	}
	p := g.progress[b.MemberID]
	p.Silent = b.Version == 0
	if b.TaskOffsets != nil {
		p.Offsets = g.readOffsets(b.TaskOffsets)
	}
	if b.TaskEndOffsets != nil {
		p.EndOffsets = g.readOffsets(b.TaskEndOffsets)
	}
	g.progress[b.MemberID] = p
}

// readOffsets keeps only the offsets of tasks that exist, which bounds their memory.
func (g *streamsGroup) readOffsets(list []kmsg.TaskOffset) map[streams.Task]int64 {
	view, offsets := g.look(), map[streams.Task]int64{}
	for _, o := range list {
		if t := (streams.Task{Subtopology: o.SubtopologyID, Partition: o.Partition}); view.Has(t) {
			offsets[t] = o.Offset
		}
	}
	return offsets
}

// answer fills in the answer. It has the member's tasks if they differ from those before.
func (g *streamsGroup) answer(b *streamsBeat, before streams.Tasks) {
	view, mem, resp := g.look(), g.members[b.MemberID], b.resp
	resp.MemberID, resp.MemberEpoch = mem.id, mem.epoch
	resp.HeartbeatIntervalMillis = int32(g.timing().heartbeatInterval.Milliseconds())
	if b.Version >= 1 {
		resp.TaskOffsetIntervalMillis, resp.AcceptableRecoveryLag = view.offsetIntervalMs, view.AcceptableLag
		resp.TopologyDescriptionRequired = g.askForDescription(mem)
	}
	if b.MemberEpoch == 0 || !maps.Equal(mem.assigned, before) || g.mayHaveMissed(b) {
		g.toldWithEpoch[mem.id] = b.MemberEpoch != mem.epoch
		a := listTasks(mem.assigned)
		resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks = a.ActiveTasks, a.StandbyTasks, a.WarmupTasks
	}
	e := g.currentEndpoints()
	if resp.EndpointInformationEpoch = e.epoch; b.EndpointInformationEpoch != e.epoch {
		resp.PartitionsByUserEndpoint = e.members
	}
	g.addStatus(resp, mem)
}

// mayHaveMissed reports whether the last answer with a member's tasks may have been lost. It has
// arrived if the member has those tasks, or knows an epoch that came with them. (Apache does not
// repeat such an answer.)
func (g *streamsGroup) mayHaveMissed(b *streamsBeat) bool {
	mem := g.members[b.MemberID]
	if b.owns == nil || g.toldWithEpoch[mem.id] && b.MemberEpoch == mem.epoch {
		return false
	}
	return !maps.Equal(mem.assigned, b.owns)
}

// addStatus says what keeps the member or its group from working as it should.
func (g *streamsGroup) addStatus(resp *kmsg.StreamsGroupHeartbeatResponse, mem *streamsMember) {
	view := g.look()
	add := func(code int8, format string, args ...any) {
		resp.Status = append(resp.Status, kmsg.StreamsGroupHeartbeatResponseStatus{StatusCode: code, StatusDetail: fmt.Sprintf(format, args...)})
	}
	if epoch := g.topology.Record.Epoch; mem.TopologyEpoch < epoch {
		add(streams.StaleTopology, "The member runs epoch %d of the topology, and the group epoch %d.", mem.TopologyEpoch, epoch)
	}
	if g.isGathering() {
		add(streams.AssignmentDelayed, "The group waits for more members, for streams.initial.rebalance.delay.ms.")
	} else if g.epoch > g.assignmentEpoch {
		add(streams.AssignmentDelayed, "The next assignment waits for streams.assignment.interval.ms.")
	}
	if p := view.Problem; len(view.Missing) > 0 && g.creation.failure != "" {
		add(p.Code, "%s; %.1000s", p.Detail, g.creation.failure)
	} else if p != nil {
		add(p.Code, "%s", p.Detail)
	}
	if g.shutdownBy != "" {
		add(streams.ShutdownApplication, "Member %.1000s has asked the whole application to shut down. Its log says why.", g.shutdownBy)
	}
	if i := slices.IndexFunc(view.tags, func(key string) bool { return mem.tag(key) == "" }); i >= 0 && resp.Version >= 1 {
		add(streams.MissingClientTags, "The group spreads standby tasks by a tag that the member lacks. Set client.tag.%s in the application.", view.tags[i])
	}
}

// listTasks returns tasks as answers list them. No list is nil.
func listTasks(tasks streams.Tasks) (a kmsg.StreamsAssignment) {
	for i, list := range [...]*[]kmsg.TaskIDs{&a.ActiveTasks, &a.StandbyTasks, &a.WarmupTasks} {
		*list = []kmsg.TaskIDs{}
		for id, partitions := range tasks.In(roles[i]) {
			*list = append(*list, kmsg.TaskIDs{SubtopologyID: id, Partitions: partitions})
		}
	}
	return a
}
