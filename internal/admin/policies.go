package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
	"ottla/internal/policy"
	"ottla/internal/protocol"
)

// Policies returns the rules of the cluster's topic policies. It needs DescribeConfigs on the
// cluster.
func Policies(ctx context.Context, c *Cluster) (policy.Rules, error) {
	settings, err := c.Settings(ctx, Resource{Kind: kmsg.ConfigResourceTypeBroker}, nil)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for _, s := range settings {
		if s.Value == nil && config.IsPolicyKey(s.Key) {
			return nil, errors.New("list the topic policies: the broker is Apache Kafka's, and hides their rules")
		}
		values[s.Key] = deref(s.Value)
	}
	return policy.FromSettings(values), nil
}

// AlterPolicies sets and removes rules of topic policies, all or none. With dryRun the cluster only
// validates that. It needs AlterConfigs on the cluster.
func AlterPolicies(ctx context.Context, c *Cluster, set, remove policy.Rules, dryRun bool) error {
	if len(set) > 0 {
		if err := checkPoliciesEnforced(ctx, c); err != nil {
			return err
		}
	}
	values, drop := map[string]string{}, []string{}
	for _, r := range set {
		values[r.Key()] = r.Allowed
	}
	for _, r := range remove {
		drop = append(drop, r.Key())
	}
	_, _, err := c.Alter(ctx, Resource{Kind: kmsg.ConfigResourceTypeBroker}, values, drop, dryRun)
	return err
}

// checkPoliciesEnforced fails for a cluster whose controller may take a rule for a plug-in's
// setting, and store it without effect.
func checkPoliciesEnforced(ctx context.Context, c *Cluster) error {
	features, err := Features(ctx, c)
	enforces := func(f Feature) bool {
		return f.Name == protocol.FeatureOttla && f.Finalized > 0
	}
	if err != nil || slices.ContainsFunc(features, enforces) {
		return err
	}
	return fmt.Errorf("topic policies need a level of %s above 0 (once all nodes run ottla: ottla cluster upgrade)", protocol.FeatureOttla)
}
