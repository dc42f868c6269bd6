package testnode

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"

	"ottla/internal/base/duty"
	"ottla/internal/protocol"
	"ottla/internal/table"
)

// A TableEngine is a [table.Engine] that writes nothing, so that a test can act in its place. Its
// catalog responds with the names of the visible tables, one a line.
type TableEngine struct {
	host     atomic.Pointer[table.Host]
	assigned atomic.Pointer[[]table.Assignment]
}

// New is a [table.NewEngine].
func (e *TableEngine) New(h table.Host) table.Engine {
	e.host.Store(&h)
	return e
}

// Host returns what the node has passed to New; nil before that.
func (e *TableEngine) Host() *table.Host { return e.host.Load() }

// Assigned returns the latest assignments.
func (e *TableEngine) Assigned() []table.Assignment {
	if all := e.assigned.Load(); all != nil {
		return *all
	}
	return nil
}

// Assign implements [table.Engine].
func (e *TableEngine) Assign(all []table.Assignment) { e.assigned.Store(&all) }

// Run implements [table.Engine].
func (*TableEngine) Run(ctx context.Context) { <-ctx.Done() }

// Status implements [table.Engine]. Each table has 7 rows, and lags by 3 records and 2 seconds.
func (*TableEngine) Status(string) (table.Status, bool) {
	return table.Status{
		Rows: 7, Files: 1, Bytes: 100, CommitMs: -1, LagRecords: 3, LagMs: 2000, StoredBytes: 900, Undecoded: 2, Columns: tableColumns,
		Warnings: []string{"Updates lack their old rows."},
	}, true
}

// Preview implements [table.Engine]. Each topic has the same.
func (*TableEngine) Preview(context.Context, *table.Definition) protocol.TablePreview {
	return protocol.TablePreview{Records: 2, Columns: tableColumns, Rows: [][]string{{"0", "\"/a\""}, {"1", "null"}}, Warnings: []string{"A warning."}}
}

var tableColumns = []protocol.TableColumn{{Name: "_offset", Type: "long"}, {Name: "<b>page</b>", Type: "string"}}

// Admit implements [table.Engine].
func (*TableEngine) Admit(context.Context, *table.Definition, bool) ([]string, error) {
	return nil, nil
}

// AdmitRebuild implements [table.Engine].
func (*TableEngine) AdmitRebuild(context.Context, *table.Definition) error { return nil }

// Catalog implements [table.Engine].
func (*TableEngine) Catalog(visible func(*http.Request) []*table.Definition) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, t := range visible(r) {
			_, _ = fmt.Fprintln(w, t.Spec.Name)
		}
	})
}

// Needed implements [table.Engine].
func (*TableEngine) Needed(*table.Definition) []int64 { return nil }

// Due implements [table.Engine].
func (*TableEngine) Due() []duty.Work { return nil }
