package health

import (
	"strings"
	"testing"
)

func TestCoverageIsAdvice(t *testing.T) {
	if covered := (TopicDurability{Replicas: 3, MinISR: 2, DurableAcks: true}); !covered.IsCovered() {
		t.Errorf("%+v is not covered", covered)
	}
	problems := Problems(Facts{Uncovered: []TopicDurability{
		{Name: "a", Replicas: 2, MinISR: 1, DurableAcks: true},
		{Name: "b", Replicas: 3, MinISR: 1, DurableAcks: true},
		{Name: "c", Replicas: 3, MinISR: 2, DurableAcks: true, UncleanElections: true},
		{Name: "d", Replicas: 3, MinISR: 2},
	}})
	if len(problems) != 1 || !Healthy(problems) || Ready(problems) != nil {
		t.Fatalf("want one warning: %+v", problems)
	}
	for _, want := range []string{"replicas: a (`ottla topic set-replication-factor --at-least 3`", "min.insync.replicas=1: b (", "elections: c (", "acks: d ("} {
		if !strings.Contains(problems[0].Means, want) {
			t.Errorf("%q lacks %q", problems[0].Means, want)
		}
	}
}
