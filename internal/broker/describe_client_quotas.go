package broker

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/metadata"
)

// describeClientQuotas lists the quotas whose entities match all components of a filter. Source:
// Kafka's ClientQuotasImage.describe.
func (b *Broker) describeClientQuotas(ctx context.Context, req *kmsg.DescribeClientQuotasRequest) *kmsg.DescribeClientQuotasResponse {
	resp := req.ResponseKind().(*kmsg.DescribeClientQuotasResponse)
	if !b.authorizer.AllowsCluster(ctx, auth.DescribeConfigs) {
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return resp
	}
	if problem := checkQuotaFilter(req.Components); problem != "" {
		resp.ErrorCode, resp.ErrorMessage = kerr.InvalidRequest.Code, &problem
		return resp
	}
	resp.Entries = []kmsg.DescribeClientQuotasResponseEntry{}
	for q := range b.view.Image().ClientQuotas() {
		if !quotaMatches(q.Entity, req) {
			continue
		}
		entry := kmsg.NewDescribeClientQuotasResponseEntry()
		for _, c := range q.Entity {
			e := kmsg.NewDescribeClientQuotasResponseEntryEntity()
			e.Type, e.Name = c.Type, c.Name
			entry.Entity = append(entry.Entity, e)
		}
		for _, key := range slices.Sorted(maps.Keys(q.Limits)) {
			v := kmsg.NewDescribeClientQuotasResponseEntryValue()
			v.Key, v.Value = key, q.Limits[key]
			entry.Values = append(entry.Values, v)
		}
		resp.Entries = append(resp.Entries, entry)
	}
	return resp
}

// checkQuotaFilter returns what is wrong with a filter; empty if nothing is.
func checkQuotaFilter(components []kmsg.DescribeClientQuotasRequestComponent) string {
	seen := map[string]bool{}
	for _, c := range components {
		switch {
		case c.EntityType == "":
			return "Unexpected empty entity type."
		case c.EntityType != "user" && c.EntityType != "client-id" && c.EntityType != "ip":
			return fmt.Sprintf("Custom entity type '%s' not supported", c.EntityType)
		case seen[c.EntityType]:
			return fmt.Sprintf("Entity type %s cannot appear more than once in the filter.", c.EntityType)
		case c.MatchType < kmsg.QuotasMatchTypeExact || c.MatchType > kmsg.QuotasMatchTypeAny:
			return fmt.Sprintf("Unknown match type %d", c.MatchType)
		}
		seen[c.EntityType] = true
	}
	if seen["ip"] && len(seen) > 1 {
		return "Invalid entity filter component combination, IP filter component should not be used with user or clientId filter component."
	}
	return ""
}

func quotaMatches(entity metadata.QuotaEntity, req *kmsg.DescribeClientQuotasRequest) bool {
	if req.Strict && len(entity) != len(req.Components) {
		return false
	}
	for _, c := range req.Components {
		i := slices.IndexFunc(entity, func(e metadata.QuotaComponent) bool { return e.Type == c.EntityType })
		if i < 0 {
			return false
		}
		name := entity[i].Name
		switch c.MatchType {
		case kmsg.QuotasMatchTypeExact:
			if name == nil || c.Match == nil || *name != *c.Match {
				return false
			}
		case kmsg.QuotasMatchTypeDefault:
			if name != nil {
				return false
			}
		}
	}
	return true
}
