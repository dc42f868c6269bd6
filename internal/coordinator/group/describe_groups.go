package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// describeGroups describes classic groups. Any other group is Dead, and since version 6 an error
// too.
func (m *Machine) describeGroups(req *kmsg.DescribeGroupsRequest) *kmsg.DescribeGroupsResponse {
	resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
	for _, id := range req.Groups {
		d := kmsg.NewDescribeGroupsResponseGroup()
		d.Group, d.Members = id, []kmsg.DescribeGroupsResponseGroupMember{}
		switch g := m.group(id).(type) {
		case nil:
			notClassic(&d, req.Version, "Group "+id+" not found.")
		case *classicGroup:
			g.describe(&d)
		default:
			notClassic(&d, req.Version, "Group "+id+" is not a classic group.")
		}
		resp.Groups = append(resp.Groups, d)
	}
	return resp
}

func notClassic(d *kmsg.DescribeGroupsResponseGroup, version int16, message string) {
	d.State = "Dead"
	if version >= 6 {
		d.ErrorCode, d.ErrorMessage = kerr.GroupIDNotFound.Code, &message
	}
}

// describe fills in the group. Only a stable group shows its protocol, metadata and assignments.
func (g *classicGroup) describe(d *kmsg.DescribeGroupsResponseGroup) {
	d.State = g.state.String()
	if g.protocolType != nil {
		d.ProtocolType = *g.protocolType
	}
	stable := g.state == stateStable
	if stable && g.protocol != nil {
		d.Protocol = *g.protocol
	}
	for _, mem := range g.order {
		r := kmsg.DescribeGroupsResponseGroupMember{
			MemberID: mem.id, InstanceID: mem.instanceID, ClientID: mem.clientID, ClientHost: mem.clientHost,
		}
		if stable {
			r.ProtocolMetadata, r.MemberAssignment = mem.metadata(d.Protocol), mem.assignment
		}
		d.Members = append(d.Members, r)
	}
}
