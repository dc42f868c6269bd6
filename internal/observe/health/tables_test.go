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

func TestRewritingIsNamedAsTheCauseOfLag(t *testing.T) {
	table := Table{DescribedTable: protocol.DescribedTable{HasTopic: true, Table: protocol.Table{Spec: protocol.TableSpec{Mode: protocol.TableDebezium}}}}
	for _, rewriteMs := range []int64{0, 240_000} {
		table.Status = protocol.TableStatus{LagMs: time.Hour.Milliseconds(), RewriteMs: rewriteMs, RewriteBytes: 3 << 30}
		if p := table.problem(); p.Kind != TableLag || strings.Contains(p.Means, "Rewriting its files") != (rewriteMs > 0) {
			t.Errorf("after a rewrite of %d ms: %+v", rewriteMs, p)
		}
	}
}

func TestUpkeepThatCannotRun(t *testing.T) {
	f := Facts{Tables: []Table{{DescribedTable: protocol.DescribedTable{HasTopic: true, Status: protocol.TableStatus{Upkeep: "a secret"}}}}}
	if got := f.ofTables(); len(got) != 1 || got[0].Kind != TableUpkeep || strings.Contains(got[0].Means, "secret") {
		t.Errorf("the problems are %+v", got)
	}
}

func TestRisingShareOfUndecodedRows(t *testing.T) {
	for name, c := range map[string]struct {
		earlier, recent int64 // of 10,000 rows each
		want            Kind
	}{
		"a few":           {0, 50, ""},
		"a new producer":  {0, 200, TableUndecoded},
		"as ever":         {1000, 1500, ""},
		"doubled":         {1000, 2000, TableUndecoded},
		"always the most": {9000, 9000, TableUndecoded},
		"repaired":        {9000, 0, ""},
	} {
		var table Table
		table.Status = protocol.TableStatus{Rows: 20_000, RecentRows: 10_000, Undecoded: c.earlier + c.recent, RecentUndecoded: c.recent}
		if p := table.undecoded(); p.Kind != c.want {
			t.Errorf("%s: %+v, want the kind %q", name, p, c.want)
		}
	}
}
