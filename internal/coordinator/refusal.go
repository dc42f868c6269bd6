package coordinator

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/coordinator/runner"
	"ottla/internal/protocol"
)

// An UnconfirmedLog logs that a client is refused, because the replicas have not confirmed the
// coordinator in time. It must not block.
type UnconfirmedLog func(client *auth.Session, err error)

// note logs an error of the runner for the client in ctx, if it is of that kind.
func (l UnconfirmedLog) note(ctx context.Context, err error) {
	if l != nil && errors.Is(err, runner.ErrUnconfirmed) {
		l(auth.From(ctx), err)
	}
}

// codeOf returns the error code for a request that the runner has not answered.
func codeOf(req kmsg.Request, err error) int16 {
	switch key := kmsg.Key(req.Key()); {
	case key == kmsg.OffsetFetch && errors.Is(err, runner.ErrNotReplicated):
		return kerr.NotCoordinator.Code // consumers before 3.9 try again after no other
	case (key == kmsg.ListGroups || key == kmsg.ListTransactions) && errors.Is(err, runner.ErrNotLeader):
		// The broker's metadata may still name it as the leader, so a list without the partition
		// would pass for complete. Clients ask the same broker again after this code.
		return kerr.CoordinatorLoadInProgress.Code
	}
	return runnerCode(err)
}

// runnerCode returns the error code for an error of package runner.
func runnerCode(err error) int16 {
	switch {
	case errors.Is(err, runner.ErrLoading):
		return kerr.CoordinatorLoadInProgress.Code
	case errors.Is(err, runner.ErrNotLeader):
		return kerr.NotCoordinator.Code
	}
	return kerr.CoordinatorNotAvailable.Code
}

// refusal answers a request with an error code.
func refusal(req kmsg.Request, code int16) kmsg.Response {
	switch r := req.(type) {
	case *kmsg.HeartbeatRequest:
		if code == kerr.CoordinatorLoadInProgress.Code {
			return req.ResponseKind() // the member keeps its assignment while the group is loaded
		}
	case *kmsg.StreamsGroupHeartbeatRequest:
		resp := protocol.ErrorAnswer(req, code).(*kmsg.StreamsGroupHeartbeatResponse)
		resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{} // Apache's is not null
		return resp
	case *kmsg.JoinGroupRequest:
		resp := protocol.ErrorAnswer(req, code).(*kmsg.JoinGroupResponse)
		resp.MemberID = r.MemberID
		return resp
	}
	return protocol.ErrorAnswer(req, code)
}
