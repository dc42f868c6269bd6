package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/host/localapi"
	"ottla/internal/quota"
	"ottla/internal/transport"
)

// charge notes that the sender of a request has used an amount of a kind, and delays it if that was
// more than its quota allows.
func (b *Broker) charge(ctx context.Context, r *transport.Request, kind quota.Kind, amount int) {
	if b.quotas.Rules() == nil || amount == 0 {
		return
	}
	if d := b.quotas.Charge(kind, localapi.ChargedClient(ctx), float64(amount), time.Now()); d > 0 {
		r.Throttle(d)
	}
}

// chargeTime charges the sender of a request for the time that the broker has worked on it. What
// nodes ask of each other is free. Source: Kafka's ClientRequestQuotaManager.
func (b *Broker) chargeTime(ctx context.Context, r *transport.Request, began time.Time) {
	amongNodes := r.Conn.Listener().Internal || r.Conn.MarkedNode() && isOfFollower(r.Body) || r.API.Operation == kmsg.ACLOperationClusterAction
	if amongNodes && b.authorizer.AllowsCluster(auth.Quietly(ctx), auth.ClusterAction) {
		return
	}
	now := time.Now()
	if d := b.quotas.Charge(quota.Request, localapi.ChargedClient(ctx), 100*now.Sub(began).Seconds(), now); d > 0 {
		r.Throttle(d)
	}
}

// isOfFollower reports whether a request is one that followers send all the time. ApiVersions ends
// their fetches.
func isOfFollower(req kmsg.Request) bool {
	switch req := req.(type) {
	case *kmsg.FetchRequest:
		return fetchReplica(req) >= 0
	case *kmsg.ApiVersionsRequest:
		return true
	}
	return false
}

// recordBytes returns how many bytes of records a Produce has.
func recordBytes(req *kmsg.ProduceRequest) (total int) {
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			total += len(req.Topics[i].Partitions[j].Records)
		}
	}
	return total
}
