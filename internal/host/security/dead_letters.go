package security

import (
	"context"

	"ottla/internal/auth"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol/records"
)

// allowsDeadLetters decides about a built-in dead-letter topic by the ACLs of the topic that its
// jobs came from. ACLs that match its own name do not count: a wildcard would otherwise reveal the
// jobs to a principal that is denied their topic.
func (a *Authorizer) allowsDeadLetters(ctx context.Context, op auth.Operation, topic string, sourceID uuid.UUID) bool {
	source := a.view.Image().Topic(sourceID)
	onlyForNodes := op == auth.Write || op == auth.Create || op == auth.Alter
	if source == nil || onlyForNodes {
		return a.decideByACLs(ctx, auth.ClusterAction, auth.Cluster, auth.ClusterName)
	}
	// A replay deletes the letters that it has passed. A worker of the group may do that, as it
	// could have accepted those jobs.
	if group, ok := records.DeadLetterGroup(topic); ok && op == auth.Delete {
		quiet := auth.Quietly(ctx)
		if a.decideByACLs(quiet, auth.Read, auth.Group, group) && a.decideByACLs(quiet, auth.Read, auth.Topic, source.Name) {
			return true
		}
	}
	return a.decideByACLs(ctx, op, auth.Topic, source.Name)
}
