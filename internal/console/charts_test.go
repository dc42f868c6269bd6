package console_test

import (
	"net/http"
	"slices"
	"testing"

	"ottla/internal/console/pages"
	"ottla/test/testenv"
)

// TestCharts waits for a real broker's first samples. A team gets the lag only in its own topics.
func TestCharts(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	s := startSecured(t)
	peak := func(c pages.Curve) float32 { return slices.Max(append(c, -1)) }
	for span, points := range map[string]int{"hour": 120, "day": 288, "week": 336} {
		all := await(t, s.admin+"/api/v1/history?span="+span, func(h pages.History) bool { return len(h.Groups) == 2 && peak(h.DiskUse) > 0 && peak(h.Offline) == 0 })
		if len(all.Received) != points || peak(all.Received) <= 0 || all.Groups[0].Name != "billing" || peak(all.Groups[0].Lag) != 2 ||
			!slices.ContainsFunc(all.Topics, func(h pages.TopicHistory) bool { return h.Name == "orders" && peak(h.Written) > 0 }) {
			t.Errorf("the %s: %+v", span, all)
		}
	}
	s.grant("ALLOW DESCRIBE TOPIC orders", "ALLOW DESCRIBE GROUP billing")
	if own := ask[pages.GroupHistory](t, s.vera+"/api/v1/groups/billing/history?span=week"); peak(own.Lag) != 1 {
		t.Errorf("vera sees the lag %v", own.Lag)
	}
	if own := ask[pages.TopicHistory](t, s.vera+"/api/v1/topics/orders/history?span=day"); peak(own.Written) <= 0 || peak(own.Read) != 0 {
		t.Errorf("vera sees the traffic %+v", own)
	}
	await(t, s.vera+"/api/v1/groups/billing", func(g pages.GroupDetail) bool { return peak(g.History) > 0 && peak(g.Partitions[0].History) > 0 })
	if resp, body := get(t, s.admin+"/api/v1/history?span=year"); resp.StatusCode != http.StatusBadRequest {
		t.Errorf("status %d: %s", resp.StatusCode, body)
	}
}
