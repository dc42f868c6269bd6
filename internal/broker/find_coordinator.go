package broker

import (
	"context"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/uuid"
	"ottla/internal/coordinator"
	"ottla/internal/errcode"
	"ottla/internal/protocol/records"
)

// Kinds of coordinators (FindCoordinatorRequest.CoordinatorType).
const (
	groupCoordinator       int8 = 0
	transactionCoordinator int8 = 1
	shareCoordinator       int8 = 2
)

// findCoordinator returns the broker that coordinates a group, a transactional id or a
// share-partition: the leader of its partition of an internal topic. The first request creates that
// topic. Up to version 3 a request has a single key.
func (b *Broker) findCoordinator(ctx context.Context, req *kmsg.FindCoordinatorRequest) *kmsg.FindCoordinatorResponse {
	resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
	keys := req.CoordinatorKeys
	if req.Version < 4 {
		keys = []string{req.CoordinatorKey}
	}
	resp.Coordinators = each(keys, func(key string) kmsg.FindCoordinatorResponseCoordinator {
		c := kmsg.NewFindCoordinatorResponseCoordinator()
		c.Key, c.NodeID, c.Port = key, -1, -1
		e, err := b.coordinatorOf(ctx, req, key)
		if err != nil {
			c.ErrorCode, c.ErrorMessage = errcode.WithMessage(err)
			return c
		}
		c.NodeID, c.Host, c.Port = e.ID, e.Host, int32(e.Port)
		return c
	})
	if req.Version < 4 {
		c := &resp.Coordinators[0]
		resp.ErrorCode, resp.ErrorMessage, resp.NodeID, resp.Host, resp.Port = c.ErrorCode, c.ErrorMessage, c.NodeID, c.Host, c.Port
	}
	return resp
}

func (b *Broker) coordinatorOf(ctx context.Context, req *kmsg.FindCoordinatorRequest, key string) (brokerEndpoint, error) {
	name := records.GroupTopic
	switch req.CoordinatorType {
	case groupCoordinator:
		if !b.authorizer.Allows(ctx, auth.Describe, auth.Group, key) {
			return brokerEndpoint{}, kerr.GroupAuthorizationFailed
		}
	case transactionCoordinator:
		if !b.authorizer.Allows(ctx, auth.Describe, auth.TransactionalID, key) {
			return brokerEndpoint{}, kerr.TransactionalIDAuthorizationFailed
		}
		name = records.TransactionTopic
	case shareCoordinator:
		switch {
		case req.Version < 6:
			return brokerEndpoint{}, kerr.InvalidRequest
		case !b.authorizer.Allows(ctx, auth.ClusterAction, auth.Cluster, auth.ClusterName):
			return brokerEndpoint{}, kerr.ClusterAuthorizationFailed
		case !isShareKey(key):
			return brokerEndpoint{}, kerr.InvalidRequest
		}
		name = records.ShareTopic
	default:
		return brokerEndpoint{}, kerr.InvalidRequest
	}
	t, err := b.Topics.InternalTopic(ctx, name)
	if err != nil {
		return brokerEndpoint{}, err
	}
	p := t.Partition(coordinator.PartitionFor(key, int32(t.PartitionCount())))
	v := listenerView{b, b.view.Image(), auth.From(ctx).Listener}
	for _, e := range v.brokers() {
		if e.ID == p.Leader {
			return e, nil
		}
	}
	return brokerEndpoint{}, kerr.CoordinatorNotAvailable
}

// isShareKey reports whether a key has the form group:topic id:partition (KIP-932).
// Source: SharePartitionKey.
func isShareKey(key string) bool {
	parts := strings.Split(key, ":")
	if len(parts) < 3 {
		return false
	}
	_, idErr := uuid.Parse(parts[len(parts)-2])
	_, partitionErr := strconv.ParseInt(parts[len(parts)-1], 10, 32)
	return idErr == nil && partitionErr == nil
}
