package broker

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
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
		meter := r.Conn.Usage()
		meter.Request(b.Usage, usage.Client(localapi.ChargedClient(ctx)))
		if r.API.IsLegacy(r.Header.Version) {
			meter.Legacy(usage.Legacy{API: r.API.Name, Version: r.Header.Version})
		}
		if r.Conn.UsesLegacyScram() {
			meter.Legacy(usage.LegacyScram)
		}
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

// describeUsage tells ottla's own client who causes the load of this broker. A user who may not
// describe the cluster gets its own load.
func (b *Broker) describeUsage(ctx context.Context, _ *protocol.DescribeUsageRequest) *protocol.DescribeUsageResponse {
	s := b.Usage.Snapshot()
	resp := &protocol.DescribeUsageResponse{WindowMs: max(s.Window, time.Second).Milliseconds(), Users: each(s.Users, recentLoad), Clients: each(s.Clients, recentLoad)}
	for _, u := range s.Legacy {
		resp.Legacy = append(resp.Legacy, protocol.LegacyUse{User: u.User, ClientID: u.ID, Uses: u.Legacy.String(), Requests: u.Requests, LastMs: u.Last.UnixMilli()})
	}
	if b.authorizer.AllowsCluster(auth.Quietly(ctx), auth.Describe) {
		resp.All, resp.Followers = recentLoad(s.All), recentLoad(s.Followers)
		return resp
	}
	user := localapi.ChargedClient(ctx).User
	ofOthers := func(e protocol.UsageEntry) bool { return e.User != user }
	resp.OnlyUser, resp.Users, resp.Clients = user, slices.DeleteFunc(resp.Users, ofOthers), slices.DeleteFunc(resp.Clients, ofOthers)
	resp.Legacy = slices.DeleteFunc(resp.Legacy, func(u protocol.LegacyUse) bool { return u.User != user })
	if len(resp.Users) > 0 {
		resp.All = resp.Users[0]
	}
	return resp
}

func recentLoad(e usage.Entry) protocol.UsageEntry {
	c := e.Recent
	return protocol.UsageEntry{User: e.User, ClientID: e.ID, Requests: c.Requests, Produced: c.Produced, Fetched: c.Fetched.Sum(),
		SameRack: c.Fetched[usage.SameRack], OtherRack: c.Fetched[usage.OtherRack], ThrottledMs: c.Throttled.Milliseconds()}
}
