package health

import (
	"strings"
	"testing"
	"time"

	"ottla/internal/protocol"
)

func TestTableProblems(t *testing.T) {
	for name, c := range map[string]struct {
		cause              protocol.TableCause
		lag                time.Duration
		problem            string
		deleted, recreated bool
		want               Kind
	}{
		"keeps up":            {lag: time.Minute},
		"failed once":         {lag: time.Minute, problem: "secret"},
		"slow":                {lag: 11 * time.Minute, problem: "secret", want: TableLag},
		"paused":              {cause: protocol.TableByUser, lag: 11 * time.Minute},
		"paused for too long": {cause: protocol.TableByUser, lag: 31 * time.Minute, want: TableLag},
		"bad record":          {cause: protocol.TableBadRecord, want: TablePaused},
		"topic deleted":       {cause: protocol.TableTopicDeleted, deleted: true},
		"topic recreated":     {cause: protocol.TableTopicDeleted, deleted: true, recreated: true, want: TablePaused},
	} {
		table := Table{Retention: time.Hour, Recreated: c.recreated, DescribedTable: protocol.DescribedTable{
			Table:    protocol.Table{Spec: protocol.TableSpec{Name: "orders", Mode: protocol.TableAppend}, Pause: protocol.TablePause{Cause: c.cause, Message: "secret"}},
			HasTopic: !c.deleted, Status: protocol.TableStatus{LagMs: c.lag.Milliseconds(), Problem: c.problem},
		}}
		if p := table.problem(); p.Kind != c.want || strings.Contains(p.What, "orders") || strings.Contains(p.Means, "secret") {
			t.Errorf("%s: %+v, want the kind %q", name, p, c.want)
		}
	}
}
