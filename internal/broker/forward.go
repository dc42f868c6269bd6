package broker

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/audit/trail"
	"ottla/internal/controller/client"
	"ottla/internal/errcode"
	"ottla/internal/host/security"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/quorum"
)

// A Forwarder passes the requests of a broker's clients to the active controller.
type Forwarder struct {
	View          *view.View
	Controllers   *client.Client
	Authorizer    *security.Authorizer
	FollowsApache func() bool   // reports whether the active controller is Apache Kafka's
	Voter         *quorum.Voter // of this node's own controller; nil if it has none
	Events        *trail.Events
	Logger        *slog.Logger
}

// Forward returns the active controller's answer to a client's request.
func (f *Forwarder) Forward(ctx context.Context, req kmsg.Request) kmsg.Response {
	if req, ok := req.(*protocol.DescribeEventsRequest); ok {
		return f.describeEvents(ctx, req)
	}
	// Apache Kafka's controller logs an error with a stack trace for an API that it does not know.
	if req.Key() == protocol.DescribeBalanceKey && f.FollowsApache() || req.Key() == protocol.DescribeAuditKey && f.lacksAuditTrail() {
		return protocol.ErrorAnswer(req, kerr.UnsupportedVersion.Code)
	}
	if !f.Authorizer.MayForward(ctx, f.FollowsApache()) {
		return protocol.ErrorAnswer(req, kerr.ClusterAuthorizationFailed.Code)
	}
	defer f.readYourWrites(ctx)()
	resp, err := f.Controllers.Forward(ctx, req)
	if err != nil {
		f.Logger.Debug("forward to the controller", "api", protocol.NameForKey(req.Key()), "error", err)
		return protocol.ErrorAnswer(req, errcode.Of(err))
	}
	return resp
}

// lacksAuditTrail reports whether the active controller is known to keep no audit trail.
func (f *Forwarder) lacksAuditTrail() bool {
	id, _ := f.Controllers.Quorum.Leader()
	c := f.View.Image().Controller(id)
	return f.FollowsApache() || id >= 0 && id != f.View.NodeID && (c == nil || !metadata.RunsOttla(c.Features))
}

// applyTimeout bounds the wait of readYourWrites. The change is committed either way.
const applyTimeout = time.Second

// readYourWrites is called before a request goes to the controller. The function that it returns
// waits until this broker has applied what the node's own controller has committed meanwhile. So a
// client of a single node, as in a test, sees its change in its next request. In a cluster that
// holds only on the active controller's node, and Kafka promises it nowhere.
func (f *Forwarder) readYourWrites(ctx context.Context) (await func()) {
	if f.Voter == nil {
		return func() {}
	}
	before := f.Voter.HighWatermark()
	return func() {
		if end := f.Voter.HighWatermark(); end != before {
			ctx, cancel := context.WithTimeout(ctx, applyTimeout)
			defer cancel()
			_ = f.View.Await(ctx, func(img *metadata.Image) bool { return img.Offset >= end-1 })
		}
	}
}
