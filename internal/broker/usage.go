package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/host/localapi"
	"ottla/internal/observe/usage"
	"ottla/internal/protocol"
	"ottla/internal/transport"
)

// countRequest accounts for a request, unless it is part of replication, or precedes the
// authentication: a secured cluster would seem to have an anonymous user.
func (b *Broker) countRequest(ctx context.Context, r *transport.Request) {
	switch {
	case r.Conn.MarkedNode() && isOfFollower(r.Body):
	case r.Header.Key == int16(kmsg.ApiVersions) && r.Conn.Listener().Logins != nil && auth.From(ctx).Principal == auth.Anonymous:
	default:
		r.Conn.Usage().Request(b.Usage, usage.Client(localapi.ChargedClient(ctx)))
	}
}

// countBytes accounts for the records of a complete response.
func (f *fetching) countBytes() {
	switch {
	case f.bytes == 0:
	case f.replica < 0:
		f.r.Conn.Usage().Fetched(f.bytes, usage.Locate(f.broker.rack, f.req.Rack))
	default:
		at := usage.UnknownRack
		if follower := f.img.Broker(f.replica); follower != nil {
			at = usage.Locate(f.broker.rack, follower.RackName())
		}
		f.broker.Usage.Replicated(f.bytes, at)
	}
}

// describeUsage tells ottla's own client who causes the load of this broker.
func (b *Broker) describeUsage(ctx context.Context, req *protocol.DescribeUsageRequest) *protocol.DescribeUsageResponse {
	if !b.authorizer.AllowsCluster(ctx, auth.Describe) {
		return errcode.Response[*protocol.DescribeUsageResponse](req, kerr.ClusterAuthorizationFailed)
	}
	s := b.Usage.Snapshot()
	return &protocol.DescribeUsageResponse{WindowMs: max(s.Window, time.Second).Milliseconds(), All: recentLoad(s.All), Followers: recentLoad(s.Followers),
		Users: each(s.Users, recentLoad), Clients: each(s.Clients, recentLoad)}
}

func recentLoad(e usage.Entry) protocol.UsageEntry {
	c := e.Recent
	return protocol.UsageEntry{User: e.User, ClientID: e.ID, Requests: c.Requests, Produced: c.Produced, Fetched: c.Fetched.Sum(),
		SameRack: c.Fetched[usage.SameRack], OtherRack: c.Fetched[usage.OtherRack], ThrottledMs: c.Throttled.Milliseconds()}
}
