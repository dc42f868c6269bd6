package broker

import (
	"context"
	"maps"
	"slices"

	"ottla/internal/auth"
	"ottla/internal/metadata"
	"ottla/internal/policy"
	"ottla/internal/protocol"
)

// describeRules tells ottla's own client which topic policies and quotas concern its user. Like a
// list of topics, it leaves out what the user may not see, and refuses nothing.
func (b *Broker) describeRules(ctx context.Context, req *protocol.DescribeRulesRequest) *protocol.DescribeRulesResponse {
	ctx, img := auth.Quietly(ctx), b.view.Image()
	resp := &protocol.DescribeRulesResponse{All: b.authorizer.AllowsCluster(ctx, auth.DescribeConfigs), Quotas: listQuotas(img)}
	settings := map[string]string{}
	maps.Copy(settings, img.Config(metadata.ClusterDefaults))
	if resp.All {
		for _, r := range req.Proposed {
			settings[r.Key] = r.Value
		}
	}
	rules := policy.FromSettings(settings)
	if req.Violations {
		resp.Violations = b.violations(ctx, img, rules)
	}
	if !resp.All {
		resp.Quotas = protocol.QuotasOf(auth.From(ctx).Principal.Name, resp.Quotas)
		topics := []string{req.Topic}
		for t := range img.Topics() {
			topics = append(topics, t.Name)
		}
		rules = rules.Concerning(topics, func(name string) bool { return b.authorizer.AllowsTopic(ctx, auth.Describe, name) })
	}
	resp.Policies = each(rules, func(r policy.Rule) protocol.PolicyRule { return protocol.PolicyRule{Key: r.Key(), Value: r.Allowed} })
	return resp
}

// violations returns [protocol.DescribeRulesResponse].Violations.
func (b *Broker) violations(ctx context.Context, img *metadata.Image, rules policy.Rules) (found []protocol.PolicyViolation) {
	maySee := func(topic string) bool { return b.authorizer.AllowsTopic(ctx, auth.DescribeConfigs, topic) }
	for topic, v := range rules.Violations(img, b.view.Config().Topic(nil), maySee) {
		if found = append(found, protocol.PolicyViolation{Topic: topic, Rule: v.Rule.Key(), Reason: v.Current()}); len(found) == protocol.MaxViolations {
			break
		}
	}
	return found
}

func listQuotas(img *metadata.Image) (quotas []protocol.Quota) {
	for q := range img.ClientQuotas() {
		names := map[string]string{}
		for _, c := range q.Entity {
			if names[c.Type] = "*"; c.Name != nil {
				names[c.Type] = *c.Name
			}
		}
		for _, key := range slices.Sorted(maps.Keys(q.Limits)) {
			quotas = append(quotas, protocol.Quota{User: names["user"], ClientID: names["client-id"], Address: names["ip"], Key: key, Value: q.Limits[key]})
		}
	}
	return quotas
}
