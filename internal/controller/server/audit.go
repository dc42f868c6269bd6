package server

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/protocol"
	"ottla/internal/quorum"
)

// codeOfLines returns the error code for the entries or events that another node has sent.
func codeOfLines(err error) int16 {
	if err != nil {
		return kerr.CorruptMessage.Code
	}
	return 0
}

// describeAudit returns the entries that the client may see. Every controller has them.
func (s *Server) describeAudit(ctx context.Context, req *protocol.DescribeAuditRequest) *protocol.DescribeAuditResponse {
	var filter audit.Filter
	if len(req.Filter) > 0 && json.Unmarshal(req.Filter, &filter) != nil {
		return &protocol.DescribeAuditResponse{ErrorCode: kerr.InvalidRequest.Code}
	}
	if s.authorizer.Loading() && !s.authorizer.IsSuperUser(ctx) { // the list would be empty
		return &protocol.DescribeAuditResponse{ErrorCode: kerr.NotController.Code}
	}
	ctx = auth.Quietly(ctx)
	entries, more := s.o.Audit.Select(filter, func(op auth.Operation, resource auth.ResourceType, name string) bool {
		return s.authorizer.Allows(ctx, op, resource, name)
	}, int(req.Limit))
	encoded, err := json.Marshal(entries)
	if err != nil {
		return &protocol.DescribeAuditResponse{ErrorCode: kerr.UnknownServerError.Code}
	}
	return &protocol.DescribeAuditResponse{Entries: encoded, More: more}
}

// auditVoters is called before a change of the voters, which causes no metadata record. It returns
// the function that records the change, given the error code of the request.
func (s *Server) auditVoters(ctx context.Context, action string, voter quorum.Replica) (record func(code int16)) {
	voters := func() *string { return new(strings.Trim(fmt.Sprint(s.voterIDs()), "[]")) }
	e, before := audit.New(action, audit.Controller, fmt.Sprint(voter.NodeID)), voters()
	_, wasActive := s.controller.Active()
	return func(code int16) {
		// The next leader may commit what a deposed one has proposed. To remove itself, a leader
		// only hands over.
		isDeposed := code == kerr.NotController.Code && wasActive && voter.NodeID != s.view.NodeID
		if e.Unconfirmed = isDeposed || code == kerr.RequestTimedOut.Code; code == 0 || e.Unconfirmed {
			e.Add("voters", before, voters())
			s.o.Audit.Record(ctx, e)
		}
	}
}
