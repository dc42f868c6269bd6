// Package localapi has the handlers that a node's broker and its controller share. They respond
// from the node's own view, on both kinds of listeners: ApiVersions, DescribeAcls, DescribeConfigs,
// and the changes of configuration that concern only this node.
package localapi

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/host/logging"
	"ottla/internal/host/security"
	"ottla/internal/host/view"
	"ottla/internal/quota"
	"ottla/internal/transport"
)

// Handlers respond for one node. Many goroutines use them.
type Handlers struct {
	view       *view.View
	authorizer *security.Authorizer
	certs      *security.Certificates
	loggers    *logging.Loggers
	logger     *slog.Logger
	audit      audit.Recorder
}

// New returns the handlers of a node.
func New(v *view.View, authorizer *security.Authorizer, certs *security.Certificates, loggers *logging.Loggers, record audit.Recorder) *Handlers {
	return &Handlers{view: v, authorizer: authorizer, certs: certs, loggers: loggers, logger: loggers.Named("broker"), audit: record}
}

// Throttled delays the sender of a request for as long as the controller's response says, and
// returns that response.
func Throttled(r *transport.Request, resp kmsg.Response) kmsg.Response {
	if t, ok := resp.(kmsg.ThrottleResponse); ok {
		if millis, _ := t.Throttle(); millis > 0 {
			r.Throttle(time.Duration(millis) * time.Millisecond)
		}
	}
	return resp
}

// ChargedClient returns the client whose quota a request counts against.
func ChargedClient(ctx context.Context) quota.Client {
	s := auth.From(ctx)
	return quota.Client{User: s.Principal.Name, ID: s.ClientID}
}
