package console_test

import (
	"net/http"
	"slices"
	"testing"

	cluster "ottla/internal/admin"
	"ottla/internal/console/pages"
)

func TestUsage(t *testing.T) {
	s := startSecured(t)
	await(t, s.admin+"/api/v1/usage", func(page pages.Usage) bool {
		return slices.ContainsFunc(page.Prefixes, func(p cluster.PrefixBytes) bool { return p.Prefix == "salaries" && p.Bytes > 0 }) &&
			slices.ContainsFunc(page.Clients, func(r cluster.ClientRates) bool { return r.ClientID == "kgo" && r.Produced > 0 })
	})
	if own := ask[pages.Usage](t, s.vera+"/api/v1/usage"); own.OnlyUser != "vera" || len(own.Users)+len(own.Clients)+len(own.Prefixes) > 0 {
		t.Errorf("without permissions, vera sees %+v", own)
	}
	s.grant("ALLOW DESCRIBE CLUSTER", "ALLOW DESCRIBE TOPIC orders")
	if seen := ask[pages.Usage](t, s.vera+"/api/v1/usage").Prefixes; len(seen) != 1 || seen[0].Prefix != "orders" {
		t.Errorf("vera sees the prefixes %+v", seen)
	}
}

func TestOwnTopicIsNotDeleted(t *testing.T) {
	s := startSecured(t)
	refused(t, s.admin+"/api/v1/topics/__consumer_offsets/delete", `{"name":"__consumer_offsets"}`, http.StatusBadRequest, "--force")
}
