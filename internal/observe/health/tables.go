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
		for _, p := range []Problem{t.problem(), t.undecoded(), t.upkeep()} {
			if p.Kind != "" {
				p.Severity, p.OfNode, p.Path, p.subject = Warning, true, tablesPage, t.Table.Spec.Name
				out = append(out, p)
			}
		}
	}
	return out
}

// upkeep reports upkeep that does not succeed, unless the table has a larger problem.
func (t *Table) upkeep() Problem {
	if t.Status.Upkeep == "" || t.Status.Problem != "" || t.Table.IsPaused() {
		return Problem{}
	}
	return Problem{Kind: TableUpkeep, What: "The upkeep of a table cannot run",
		Means: "Rows may outlast their retention, and files may pile up. `ottla table describe " + t.Table.Spec.Name + "` has the cause."}
}

// undecoded reports recent rows that did not decode, if their share has doubled or is the majority.
// The problem has no kind otherwise.
func (t *Table) undecoded() Problem {
	const minRows, minShare = 10, 0.01
	s := t.Status
	share := func(part, all int64) float64 { return float64(max(part, 0)) / float64(max(all, 1)) }
	recent, earlier := share(s.RecentUndecoded, s.RecentRows), share(s.Undecoded-s.RecentUndecoded, s.Rows-s.RecentRows)
	if s.RecentUndecoded < minRows || recent < minShare || recent < 2*earlier && recent <= 0.5 {
		return Problem{}
	}
	return Problem{Kind: TableUndecoded, What: fmt.Sprintf("%.0f%% of a table's recent records did not decode", 100*recent),
		Means: fmt.Sprintf("The share in the earlier rows of table %s is %.0f%%. Such a row has the record's bytes in the column _raw, and the reason in _error.", t.Table.Spec.Name, 100*earlier)}
}

// problem returns the table's problem, which has no kind if there is none.
func (t *Table) problem() Problem {
	name, cause := t.Table.Spec.Name, t.Table.Pause.Cause
	details := "`ottla table describe " + name + "` has the details."
	lag, interval := time.Duration(t.Status.LagMs)*time.Millisecond, t.Table.Spec.Interval()
	if why := t.Status.WhyBehind(); why != "" && cause == "" {
		details = why + " " + details
	}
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
