package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/observe/rebalance"
)

// leaveGroup removes members. Requests of versions 0 to 2 name one, later ones several. An
// administrator may remove a static member by its instance id alone.
func (m *Machine) leaveGroup(req *kmsg.LeaveGroupRequest) *kmsg.LeaveGroupResponse {
	resp := req.ResponseKind().(*kmsg.LeaveGroupResponse)
	if req.Group == "" {
		resp.ErrorCode = kerr.InvalidGroupID.Code
		return resp
	}
	members := req.Members
	if req.Version < 3 {
		members = []kmsg.LeaveGroupRequestMember{{MemberID: req.MemberID}}
	}
	var codes []int16
	if g := m.group(req.Group); g != nil {
		codes = g.leave(members)
	} else {
		codes = slices.Repeat([]int16{kerr.UnknownMemberID.Code}, len(members))
	}
	if req.Version < 3 {
		resp.ErrorCode = codes[0]
		return resp
	}
	resp.Members = make([]kmsg.LeaveGroupResponseMember, len(members))
	for i, mem := range members {
		resp.Members[i] = kmsg.LeaveGroupResponseMember{MemberID: mem.MemberID, InstanceID: mem.InstanceID, ErrorCode: codes[i]}
	}
	return resp
}

func (g *classicGroup) leave(members []kmsg.LeaveGroupRequestMember) []int16 {
	codes := make([]int16, len(members))
	left := false
	for i, named := range members {
		err := g.leaveOne(named)
		codes[i] = codeOf(err)
		left = left || err == nil
	}
	if left {
		g.afterRemoval()
	}
	return codes
}

func (g *classicGroup) leaveOne(named kmsg.LeaveGroupRequestMember) *kerr.Error {
	if named.MemberID == "" {
		if named.InstanceID == nil {
			return kerr.UnknownMemberID
		}
		id, ok := g.static[*named.InstanceID]
		if !ok {
			return kerr.UnknownMemberID
		}
		g.noteCause(rebalance.Left, g.asCause(g.members[id]), named.Reason)
		g.removeMember(g.members[id])
		return nil
	}
	if g.isPending(named.MemberID) {
		g.removePending(named.MemberID)
		return nil
	}
	mem, err := g.validate(named.MemberID, named.InstanceID)
	if err != nil {
		return err
	}
	g.noteCause(rebalance.Left, g.asCause(mem), named.Reason)
	g.removeMember(mem)
	return nil
}
