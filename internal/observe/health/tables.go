package health

import (
	"fmt"
	"time"

	"ottla/internal/base/humanize"
	"ottla/internal/protocol"
)

// A Table is an Iceberg table, as its writer sees it.
type Table struct {
	protocol.DescribedTable
	// Retention is how long the topic keeps what the table needs; 0 if there is no limit.
	Retention time.Duration
	// Recreated says that another topic has the name of the table's deleted one.
	Recreated bool
}

// A table lags if it is behind by lagIntervals of its interval, and at least by minTableLag.
const (
	lagIntervals = 3
	minTableLag  = 10 * time.Minute
)

// ofTables lists the problems of the tables that this broker writes. They quote no message, which
// may have a record's contents. Only Means names the table, and so its topic.
func (f *Facts) ofTables() (out []Problem) {
	for i := range f.Tables {
		t := &f.Tables[i]
		if p := t.problem(); p.Kind != "" {
			p.Severity, p.OfNode, p.Path, p.subject = Warning, true, tablesPage, t.Table.Spec.Name
			out = append(out, p)
		}
	}
	return out
}

// problem returns the table's problem, which has no kind if there is none.
func (t *Table) problem() Problem {
	name, cause := t.Table.Spec.Name, t.Table.Pause.Cause
	details := "`ottla table describe " + name + "` has the details."
	lag, interval := time.Duration(t.Status.LagMs)*time.Millisecond, t.Table.Spec.Interval()
	behind := fmt.Sprintf("A table is %s behind its topic", humanize.Duration(lag))
	switch {
	case !t.HasTopic && !t.Recreated: // an archive
	case cause != "" && cause != protocol.TableByUser:
		return Problem{Kind: TablePaused, What: "A table is paused", Means: fmt.Sprintf("The cause is %s: %s %s", cause, details, t.Table.Advice())}
	case t.Retention > 0 && lag > t.Retention/2:
		return Problem{Kind: TableLag, What: behind,
			Means: fmt.Sprintf("After %s the topic may delete records or tombstones that the table lacks. %s", humanize.Duration(t.Retention), details)}
	case cause != "":
	case lag > max(lagIntervals*interval, minTableLag):
		return Problem{Kind: TableLag, What: behind, Means: "Queries lack the newer records. " + details}
	}
	return Problem{}
}
