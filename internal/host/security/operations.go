package security

import (
	"context"
	"fmt"

	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/protocol/records"
)

// Allows reports whether the session in ctx may do op to a resource.
func (a *Authorizer) Allows(ctx context.Context, op auth.Operation, resource auth.ResourceType, name string) bool {
	return a.Decide(ctx, op, resource, name)
}

// AllowsTopic does what Allows does, for a topic.
func (a *Authorizer) AllowsTopic(ctx context.Context, op auth.Operation, topic string) bool {
	return a.Allows(ctx, op, auth.Topic, topic)
}

// AllowsCluster does what Allows does, for the cluster.
func (a *Authorizer) AllowsCluster(ctx context.Context, op auth.Operation) bool {
	return a.Allows(ctx, op, auth.Cluster, auth.ClusterName)
}

// IsSuperUser reports whether super.users names the principal of the session in ctx. Unlike a
// permission, that is not granted to everybody while ACLs are disabled.
func (a *Authorizer) IsSuperUser(ctx context.Context) bool {
	return acl.NewRules(a.view.Static.String("super.users"), false).IsSuper(auth.From(ctx).Principal)
}

// MayWriteRemoteMetadata reports whether the session in ctx, which has the right to write to
// __remote_log_metadata, is meant to. The records there decide which segments of any topic are read
// and deleted. So it has to be a node, or an ACL has to name the topic. Apache takes a wildcard.
func (a *Authorizer) MayWriteRemoteMetadata(ctx context.Context) bool {
	s := auth.From(ctx)
	q := acl.Request{Principal: s.Principal, Groups: s.Groups, Host: s.Host, Operation: auth.Write, Resource: auth.Topic, Name: records.RemoteTopic}
	return a.view.Image().Permissions().AllowsByName(&q) || a.AllowsCluster(ctx, auth.ClusterAction)
}

// Operations returns the operations that the session in ctx may do to a resource. The
// codes of the operations are the numbers of the bits.
func (a *Authorizer) Operations(ctx context.Context, resource auth.ResourceType, name string, all ...auth.Operation) (bits int32) {
	if a.Enabled() {
		ctx = auth.Quietly(ctx)
	}
	for _, op := range all {
		if a.Allows(ctx, op, resource, name) {
			bits |= 1 << op
		}
	}
	return bits
}

// ClusterOperations does the same for the cluster. It returns 0 if the session may not
// describe the cluster.
func (a *Authorizer) ClusterOperations(ctx context.Context) int32 {
	if !a.AllowsCluster(auth.Quietly(ctx), auth.Describe) {
		return 0
	}
	return a.Operations(ctx, auth.Cluster, auth.ClusterName, clusterOperations...)
}

// TopicOperations does the same for a topic.
func (a *Authorizer) TopicOperations(ctx context.Context, topic string) int32 {
	return a.Operations(ctx, auth.Topic, topic, topicOperations...)
}

// All operations on a topic and on the cluster (AclEntry.supportedOperations).
var (
	topicOperations = []auth.Operation{auth.Read, auth.Write, auth.Create, auth.Describe, auth.Delete, auth.Alter,
		auth.DescribeConfigs, auth.AlterConfigs}
	clusterOperations = []auth.Operation{auth.Create, auth.ClusterAction, auth.DescribeConfigs, auth.AlterConfigs,
		auth.IdempotentWrite, auth.Alter, auth.Describe}
)

// IsNode implements transport.Listener.IsNode. Until the ACLs are loaded every session passes, or a
// node that connects early would count as a client for as long as its connection lasts.
func (a *Authorizer) IsNode(who *auth.Session) bool {
	ctx := auth.Quietly(auth.With(context.Background(), who))
	return !a.Enabled() || a.Loading() || a.AllowsCluster(ctx, auth.ClusterAction)
}

// LogRefusal logs that the session in ctx was denied what Apache Kafka would allow. The line counts
// towards the limit of those for denials.
func (a *Authorizer) LogRefusal(ctx context.Context, message, remedy string) {
	s := auth.From(ctx)
	a.audit.write(message, "principal", s.Principal.String(), "host", s.Host, "clientId", fmt.Sprintf("%.*s", auditName, s.ClientID), "remedy", remedy)
}
