package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/host/localapi"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// eventsWait is how long a request for events waits for the active controller.
const eventsWait = 2 * time.Second

// describeEvents asks the active controller. Events are wanted most during an outage, so without
// its response the client gets those that this node has: all, if the node is a controller.
func (f *Forwarder) describeEvents(ctx context.Context, req *protocol.DescribeEventsRequest) kmsg.Response {
	id, _ := f.Controllers.Quorum.Leader()
	c := f.View.Image().Controller(id)
	if id != f.View.NodeID && c != nil && metadata.KeepsEvents(c.Features) && !f.FollowsApache() && f.Authorizer.MayForward(ctx, false) {
		attempt, cancel := context.WithTimeout(ctx, eventsWait)
		defer cancel()
		if resp, err := f.Controllers.Forward(attempt, req); err == nil {
			return resp
		}
	}
	resp := localapi.DescribeEvents(ctx, f.Events, f.Authorizer, req)
	resp.Partial = id != f.View.NodeID
	return resp
}
