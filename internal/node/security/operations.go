package broker

import (
	"context"

	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/protocol/records"
)

// Every handler calls authorize before it acts. Without ACLs everything is allowed.

// authorize reports whether the session in ctx may do op to a resource.
func (n *Node) authorize(ctx context.Context, op auth.Operation, resource auth.ResourceType, name string) bool {
	return n.authorizer(ctx, op, resource, name)
}

// authorizeTopic does what authorize does, for a topic.
func (n *Node) authorizeTopic(ctx context.Context, op auth.Operation, topic string) bool {
	return n.authorize(ctx, op, auth.Topic, topic)
}

// authorizeCluster does what authorize does, for the cluster.
func (n *Node) authorizeCluster(ctx context.Context, op auth.Operation) bool {
	return n.authorize(ctx, op, auth.Cluster, auth.ClusterName)
}

// mayWriteRemoteMetadata reports whether the session in ctx, which has the right to write to
// __remote_log_metadata, is meant to. The records there decide which segments of any topic are read
// and deleted. So it has to be a node, or an ACL has to name the topic. Apache takes a wildcard.
func (n *Node) mayWriteRemoteMetadata(ctx context.Context) bool {
	s := auth.From(ctx)
	q := acl.Request{Principal: s.Principal, Host: s.Host, Operation: auth.Write, Resource: auth.Topic, Name: records.RemoteTopic}
	return n.image().Permissions().AllowsByName(&q) || n.authorizeCluster(ctx, auth.ClusterAction)
}

// authorizeAny reports whether the session in ctx may do op to any resource of a type.
func (n *Node) authorizeAny(ctx context.Context, op auth.Operation, resource auth.ResourceType) bool {
	return n.guard == nil || n.guard.authorizeAny(ctx, op, resource)
}

// authorizedOperations returns the operations that the session in ctx may do to a resource. The
// codes of the operations are the numbers of the bits.
func (n *Node) authorizedOperations(ctx context.Context, resource auth.ResourceType, name string, all ...auth.Operation) (bits int32) {
	if n.guard != nil {
		ctx = auth.Quietly(ctx)
	}
	for _, op := range all {
		if n.authorize(ctx, op, resource, name) {
			bits |= 1 << op
		}
	}
	return bits
}

// authorizedClusterOperations does the same for the cluster. It returns 0 if the session may not
// describe the cluster.
func (n *Node) authorizedClusterOperations(ctx context.Context) int32 {
	if !n.authorizeCluster(ctx, auth.Describe) {
		return 0
	}
	return n.authorizedOperations(ctx, auth.Cluster, auth.ClusterName, clusterOperations...)
}

// All operations on a topic and on the cluster (AclEntry.supportedOperations).
var (
	topicOperations = []auth.Operation{auth.Read, auth.Write, auth.Create, auth.Describe, auth.Delete, auth.Alter,
		auth.DescribeConfigs, auth.AlterConfigs}
	clusterOperations = []auth.Operation{auth.Create, auth.ClusterAction, auth.DescribeConfigs, auth.AlterConfigs,
		auth.IdempotentWrite, auth.Alter, auth.Describe}
)

// operationsNotAsked is sent if the client did not ask for its authorized operations.
const operationsNotAsked int32 = -1 << 31
