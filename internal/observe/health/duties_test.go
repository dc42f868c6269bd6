package health

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/duty"
)

func TestEachDutyHasAProblem(t *testing.T) {
	now := time.Unix(1000, 0)
	for _, name := range duty.Names {
		for awaited, want := range map[bool]Severity{true: Critical, false: Warning} {
			stalled := duty.State{Work: duty.Work{Duty: name, Subject: "orders-3", Awaited: awaited, Err: errors.New("secret")}, Advanced: now.Add(-time.Minute)}
			problems := Problems(Facts{Node: 7, Stalled: []duty.State{stalled}})
			if len(problems) != 1 {
				t.Fatalf("%s has the problems %+v", name, problems)
			}
			p := problems[0]
			if p.Duty != name || p.Kind == "" || p.Severity != want || !p.Since.Equal(stalled.Advanced) || Ready(problems) != nil {
				t.Errorf("%s, awaited %t: %+v", name, awaited, p)
			}
			if !strings.Contains(p.What, " 7") || strings.Contains(p.What, "orders") || !strings.Contains(p.Means, "orders-3") {
				t.Errorf("%s: What has to name the node, and only Means the subject: %+v", name, p)
			}
			if strings.Contains(p.Means, "Secret") == (name == duty.Table) {
				t.Errorf("%s: all but a table have to name their error: %s", name, p.Means)
			}
		}
	}
}

// A string of DescribeHealth has an int16 length.
func TestStalledDutyStaysShort(t *testing.T) {
	long := strings.Repeat("é", math.MaxInt16)
	var f Facts
	for i := range 100 {
		f.Stalled = append(f.Stalled, duty.State{Work: duty.Work{Duty: duty.TxnMarkers, Subject: fmt.Sprint(i, long), Err: errors.New(long)}})
	}
	if means := Problems(f)[0].Means; len(means) > 4000 || !strings.Contains(means, "and 95 more") {
		t.Errorf("%d bytes: %.4000s", len(means), means)
	}
}
