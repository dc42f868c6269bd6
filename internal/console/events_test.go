package console_test

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"ottla/internal/audit/timeline"
	"ottla/internal/console/pages"
)

func TestEventsOfATeam(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.grant("ALLOW DESCRIBE TOPIC shop")
	for _, name := range []string{"shop", "payroll"} {
		made[any](t, s.admin+"/api/v1/topics", `{"name":"`+name+`","partitions":1}`)
	}
	summaries := func(url string) (all string) {
		for _, e := range ask[pages.Events](t, url).Events {
			all += e.Summary + "\n"
		}
		return all
	}
	if got := summaries(s.vera + "/api/v1/events"); !strings.Contains(got, "create topic shop") || strings.Contains(got, "payroll") || strings.Contains(got, "Node") {
		t.Errorf("a team sees\n%s", got)
	}
	if got := summaries(s.admin + "/api/v1/events?node=*&kind=node_started,rebalance"); !strings.HasPrefix(got, "Node 1 starts") || strings.Count(got, "\n") != 1 {
		t.Errorf("the starts are\n%s", got)
	}
	if page := ask[pages.Events](t, s.admin+"/api/v1/events?limit=1"); len(page.Events) != 1 || !page.More || page.Events[0].Topics[0].Name != "payroll" {
		t.Errorf("the newest is %+v", page)
	}
	for _, query := range []string{"node=one", "kind=crash", "since=today", "limit=0", "limit=9999"} {
		resp, err := http.Get(s.admin + "/api/v1/events?" + query)
		if err != nil || resp.Body.Close() != nil || resp.StatusCode != http.StatusBadRequest {
			t.Errorf("%s: %v, %v", query, resp, err)
		}
	}
}

func TestEventsPageOffersAllKinds(t *testing.T) {
	script, err := os.ReadFile("events.js")
	for _, kind := range timeline.Kinds {
		if !strings.Contains(string(script), "'"+string(kind)+"'") {
			t.Errorf("events.js lacks %s (%v)", kind, err)
		}
	}
}
