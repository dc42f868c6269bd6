package admin

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol/handshake"
)

// An Outage is a period in which requests fail repeatedly, because a partition has no leader
// or is about to get another one. It is for callers that see only the errors, and not the
// successes between them. The zero value is ready.
type Outage struct{ began, last time.Time }

// outageEnds is how long after the last error an outage is over.
const outageEnds = 5 * time.Second

// Tolerates records an error, and reports whether the caller should retry: the error is transient,
// and the outage has not lasted longer than timeout.
func (o *Outage) Tolerates(err error, timeout time.Duration) bool {
	now := time.Now()
	if now.Sub(o.last) > outageEnds {
		o.began = now
	}
	o.last = now
	return now.Sub(o.began) <= timeout && IsTransient(err)
}

// IsTransient reports whether an error may end when a partition has its next leader.
func IsTransient(err error) bool {
	for _, moving := range []error{kerr.NotLeaderForPartition, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch, kerr.OffsetNotAvailable} {
		if errors.Is(err, moving) {
			return true
		}
	}
	return IsUnavailable(err) || kgo.IsRetryableBrokerErr(err)
}

// unavailable are Kafka's errors for a broker, leader, coordinator or controller that is missing.
var unavailable = []*kerr.Error{
	kerr.RequestTimedOut, kerr.NetworkException, kerr.BrokerNotAvailable, kerr.LeaderNotAvailable,
	kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress, kerr.NotController,
}

// IsUnavailable reports whether err means that a node was unreachable, or did not respond in time.
// A retry may succeed. If err joins several of Kafka's errors, the first one decides.
func IsUnavailable(err error) bool {
	if errors.Is(err, context.Canceled) {
		return false
	}
	if k, ok := errors.AsType[*kerr.Error](err); ok {
		return slices.Contains(unavailable, k)
	}
	if errors.As(err, new(*handshake.ThrottledError)) {
		return true
	}
	var network *net.OpError
	return errors.As(err, &network) && network.Op != "listen" || errors.Is(err, context.DeadlineExceeded)
}
