package pages

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ottla/internal/admin"
	"ottla/internal/auth"
	"ottla/internal/observe/health"
)

// denying are the rights of a visitor who may do everything, except to resources of one name.
type denying struct {
	unrestricted
	name string
}

func (d denying) May(_ auth.Operation, _ auth.ResourceType, name string) bool { return name != d.name }

// TestVisibleProblems: a problem does not name a hidden topic or group, and one about a visible
// topic keeps its explanation.
func TestVisibleProblems(t *testing.T) {
	offline := func(topics ...string) []health.Problem {
		var partitions []health.Partition
		for _, topic := range topics {
			partitions = append(partitions, health.Partition{Topic: topic, Replicas: 1})
		}
		return health.Problems(health.Facts{Partitions: slices.Values(partitions)})
	}
	p := &Pages{rights: denying{name: "secret"}}
	for _, test := range []struct {
		problems []health.Problem
		shown    int
		says     string
	}{
		{offline("orders"), 1, "orders-0"}, {offline("secret"), 1, "1 partition"}, {offline("orders", "secret"), 1, "2 partitions"},
		{health.Problems(health.Facts{Dirs: []health.Dir{{Path: "/d", SetAside: []string{"secret-0.x-stray"}}}}), 1, "stray"},
		{health.Problems(health.Facts{HeldUp: []health.HeldUpRecord{{Group: "a", Topic: "secret"}}}), 1, "group a"},
		{[]health.Problem{{What: "Group secret is stuck", Path: "/groups/secret"}}, 0, ""},
		{[]health.Problem{{What: "Group a is stuck", Means: "It is in partition 0 of secret.", Path: "/groups/a"}}, 1, "Group a"},
	} {
		shown := p.visibleProblems(test.problems)
		if text := fmt.Sprintf("%+v", shown); len(shown) != test.shown || !strings.Contains(text, test.says) || strings.Contains(text, "secret") {
			t.Errorf("%+v becomes %s", test.problems, text)
		}
	}
}

func TestOverviewNamesLaggingGroups(t *testing.T) {
	s := new(Source)
	s.noteLagging([]admin.GroupDetail{{Name: "search", Backlog: admin.Backlog{LagSeconds: new(1.0)}}, {Name: "reports", Backlog: admin.Backlog{LagSeconds: new(600.0)}}})
	if got, want := s.For(Unrestricted).aboutLagging(), "The cluster is healthy, but group reports does not keep up."; got != want {
		t.Errorf("the headline is %q, want %q", got, want)
	}
}
