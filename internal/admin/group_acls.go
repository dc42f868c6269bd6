package admin

import (
	"context"
	"strings"

	"ottla/internal/auth"
	"ottla/internal/observe/health"
)

// ignoredGroupACLs returns the problem of ACLs for groups, which Apache Kafka's brokers have and
// do not report. There is none if the ACLs cannot be listed, as without an authorizer.
func (c *Cluster) ignoredGroupACLs(ctx context.Context) []health.Problem {
	acls, err := c.ACLs(ctx, ACLFilter{})
	if err != nil {
		return nil
	}
	var groups []string
	for _, l := range acls {
		if name, ok := strings.CutPrefix(l.Principal, auth.GroupType+":"); ok {
			groups = append(groups, name)
		}
	}
	return health.IgnoredGroupACLs(groups)
}
