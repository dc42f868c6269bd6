package group

import (
	"slices"

	"ottla/internal/protocol/records"
)

// value returns the record of the group, with each member's assignment.
func (g *classicGroup) value(assignment func(*classicMember) []byte) *records.GroupMetadataValue {
	v := records.NewGroupMetadataValue()
	if g.protocolType != nil {
		v.ProtocolType = *g.protocolType
	}
	v.Generation, v.Protocol, v.Leader, v.CurrentStateTimestamp = g.generation, g.protocol, g.leader, g.stateSince
	for _, mem := range g.order {
		r := records.NewMemberMetadata()
		r.MemberID, r.GroupInstanceID, r.ClientID, r.ClientHost = mem.id, mem.instanceID, mem.clientID, mem.clientHost
		r.RebalanceTimeout, r.SessionTimeout = mem.rebalanceTimeoutMs, mem.sessionTimeoutMs
		if g.protocol != nil {
			r.Subscription = mem.metadata(*g.protocol)
		}
		r.Assignment = assignment(mem)
		v.Members = append(v.Members, r)
	}
	return v
}

// groupMetadataVersion is what Apache 4.4 writes.
const groupMetadataVersion = 3

// write writes the group as it is.
func (g *classicGroup) write() {
	g.m.write(&records.GroupMetadataKey{Group: g.id}, g.value(kept), groupMetadataVersion)
}

// persist writes the group with new assignments. It returns false if no record can hold them.
func (g *classicGroup) persist(assignment func(*classicMember) []byte) bool {
	value := g.value(assignment)
	if len(records.AppendValue(nil, value, groupMetadataVersion)) > g.m.settings.MaxRecordBytes {
		return false
	}
	g.m.write(&records.GroupMetadataKey{Group: g.id}, value, groupMetadataVersion)
	return true
}

// kept returns the assignment that a member has already.
func kept(mem *classicMember) []byte { return mem.assignment }

// replayClassic brings a classic group to the state in its record. A record does not know requests
// that wait, nor protocols that were not chosen: those stay as they are. All else about a member
// that the group has already is what the record says.
func (m *Machine) replayClassic(id string, v *records.GroupMetadataValue) {
	g := m.classic(id)
	if v == nil {
		if g != nil {
			m.forget(id)
		}
		return
	}
	if g == nil {
		m.forget(id)
		g = m.newClassicGroup(id, v.CurrentStateTimestamp)
		m.active[id] = g
	}
	g.assignedBytes = 0
	present := make(map[string]bool, len(v.Members))
	for i := range v.Members {
		r := &v.Members[i]
		present[r.MemberID] = true
		mem := g.members[r.MemberID]
		if mem == nil {
			mem = loadedMember(v, r)
			g.add(mem)
		}
		mem.assignment = r.Assignment
		g.assignedBytes += int64(len(r.Assignment))
	}
	for _, mem := range slices.Clone(g.order) {
		if !present[mem.id] {
			g.remove(mem.id)
		}
	}
	g.generation, g.protocol, g.leader, g.stateSince = v.Generation, v.Protocol, v.Leader, v.CurrentStateTimestamp
	g.protocolType = nil
	if v.ProtocolType != "" {
		g.protocolType = new(v.ProtocolType) // a pointer into v would keep all its subscriptions
	}
	g.state = stateStable
	switch {
	case len(v.Members) == 0:
		g.state = stateEmpty
	case g.protocol == nil:
		g.protocol = new(string) // no coordinator writes that; loadedMember uses the same name
	}
	g.findSubscribed()
}

// loadedMember returns a member as its record knows it. Of its protocols that is the chosen one.
func loadedMember(v *records.GroupMetadataValue, r *records.MemberMetadata) *classicMember {
	mem := &classicMember{
		id: r.MemberID, instanceID: r.GroupInstanceID, clientID: r.ClientID, clientHost: r.ClientHost,
		rebalanceTimeoutMs: r.RebalanceTimeout, sessionTimeoutMs: r.SessionTimeout,
	}
	if r.RebalanceTimeout == -1 { // records of version 0
		mem.rebalanceTimeoutMs = r.SessionTimeout
	}
	name := ""
	if v.Protocol != nil {
		name = *v.Protocol
	}
	mem.protocols = []classicProtocol{newClassicProtocol(name, r.Subscription)}
	return mem
}
