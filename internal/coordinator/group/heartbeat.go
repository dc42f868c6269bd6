package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// heartbeat keeps a member with the classic protocol alive, and tells it of a rebalance.
func (m *Machine) heartbeat(req *kmsg.HeartbeatRequest) *kmsg.HeartbeatResponse {
	resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
	switch g := m.group(req.Group); {
	case req.Group == "":
		resp.ErrorCode = kerr.InvalidGroupID.Code
	case g == nil:
		resp.ErrorCode = kerr.UnknownMemberID.Code
	default:
		resp.ErrorCode = codeOf(g.heartbeat(req))
	}
	return resp
}

func (g *classicGroup) heartbeat(req *kmsg.HeartbeatRequest) *kerr.Error {
	mem, err := g.validate(req.MemberID, req.InstanceID)
	if err != nil {
		return err
	}
	if req.Generation != g.generation {
		return kerr.IllegalGeneration
	}
	g.hear(mem)
	if g.state == statePreparingRebalance {
		return kerr.RebalanceInProgress
	}
	return nil
}
