package console_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	cluster "ottla/internal/admin"
	"ottla/internal/console/pages"
	"ottla/internal/policy"
)

func TestPoliciesOfAVisitor(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.grant("ALLOW DESCRIBE TOPIC orders", "ALLOW DESCRIBE_CONFIGS TOPIC orders")
	c := cluster.New(s.client, cluster.Wait)
	rules := policy.FromSettings(map[string]string{policy.Key("", "retention.ms"): "..1d", policy.Key("ord", "replicas"): "1", policy.Key("sal", "replicas"): "1"})
	check(t, cluster.AlterPolicies(t.Context(), c, rules, nil, false))
	for _, user := range []string{"vera", "other"} {
		check(t, c.AlterQuotas(t.Context(), cluster.Quota{User: user}, []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1 << 20}}, false))
	}
	all := await(t, s.admin+"/api/v1/policies", func(page pages.Policies) bool { return len(page.Quotas) == 2 })
	if len(all.Policies) != 3 || len(all.Policies[0].Violations) < 2 {
		t.Errorf("the super user sees %+v", all)
	}
	own := ask[pages.Policies](t, s.vera+"/api/v1/policies")
	if own.Answer.Text != "orders violates a rule." || len(own.Policies) != 2 || own.Policies[0].Text != "..1d" || own.Policies[1].Prefix != "ord" ||
		len(own.Quotas) != 1 || own.Quotas[0].User != "vera" || own.Quotas[0].Text != "1 MiB/s" {
		t.Errorf("vera sees %+v", own)
	}
}
