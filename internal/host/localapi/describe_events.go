package localapi

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/audit/timeline"
	"ottla/internal/audit/trail"
	"ottla/internal/auth"
	"ottla/internal/host/security"
	"ottla/internal/protocol"
)

// DescribeEvents returns the events that this node has and the client may see.
func DescribeEvents(ctx context.Context, events *trail.Events, a *security.Authorizer, req *protocol.DescribeEventsRequest) *protocol.DescribeEventsResponse {
	var filter timeline.Filter
	if len(req.Filter) > 0 && json.Unmarshal(req.Filter, &filter) != nil || len(filter.Kinds) > maxKinds {
		return &protocol.DescribeEventsResponse{ErrorCode: kerr.InvalidRequest.Code}
	}
	if a.Loading() && !a.IsSuperUser(ctx) { // the list would be empty
		return &protocol.DescribeEventsResponse{ErrorCode: kerr.NotController.Code}
	}
	ctx = auth.Quietly(ctx)
	page := events.Select(filter, timeline.Reader{
		May: func(op auth.Operation, resource auth.ResourceType, name string) bool {
			return a.Allows(ctx, op, resource, name)
		},
		SeesAll: a.AllowsAll(ctx, auth.Describe, auth.Topic) && a.AllowsAll(ctx, auth.Describe, auth.Group),
	}, int(req.Limit))
	encoded, err := json.Marshal(page.Events)
	if err != nil {
		return &protocol.DescribeEventsResponse{ErrorCode: kerr.UnknownServerError.Code}
	}
	return &protocol.DescribeEventsResponse{Events: encoded, More: page.More}
}

// maxKinds bounds the work of a filter. It may have kinds of a later release.
const maxKinds = 100
