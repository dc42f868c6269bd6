package console_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin/tables"
	"ottla/internal/console/pages"
	"ottla/internal/protocol"
	"ottla/internal/table"
	"ottla/test/testnode"
)

// TestTables: the page and the catalog show a table as far as the visitor may see its topic. It is
// not parallel, since it registers an engine.
func TestTables(t *testing.T) {
	engine := new(testnode.TableEngine)
	table.Register(engine.New)
	s := startSecured(t)
	table.Register(nil)
	_, err := kadm.NewClient(s.client).CreateTopic(t.Context(), 1, 1, nil, "wages")
	check(t, err)
	_, err = tables.New(s.client, time.Minute).Create(t.Context(), protocol.TableSpec{Name: "wages", Topic: "wages", Mode: protocol.TableAppend}, false)
	check(t, err)
	testnode.Await(t, "the assignment", func() bool { return len(engine.Assigned()) == 1 })
	d, controller := engine.Assigned()[0].Definition, engine.Host().Controller
	check(t, controller.Swap(t.Context(), d, "", d.Placement.Location+"/a"))
	check(t, controller.Pause(t.Context(), d, table.Pause{Cause: protocol.TableBadRecord, Message: "a salary"}))

	const page, catalog = "/api/v1/tables", "/iceberg/v1/namespaces"
	await(t, s.admin+page, func(p pages.Tables) bool { return p.Answer.Text == "Table wages cannot be written." })
	shows := func(url, text string, want bool) {
		t.Helper()
		if resp, body := get(t, url); resp.StatusCode != http.StatusOK || strings.Contains(body, text) != want {
			t.Errorf("%s: status %d, want %q to show: %t: %.500s", url, resp.StatusCode, text, want, body)
		}
	}
	shows(s.admin+"/metrics", `ottla_table_lag_records{table="wages"} 3`, true)
	shows(s.admin+"/metrics", `ottla_table_paused{cause="bad_record",table="wages"} 1`, true)
	if resp, _ := get(t, s.broker.ConsoleURL()+catalog); resp.StatusCode != http.StatusUnauthorized {
		t.Errorf("the catalog without a password: status %d", resp.StatusCode)
	}
	shows(s.admin+"/metrics", `ottla_table_stored_bytes{table="wages"} 900`, true)
	shows(s.admin+"/metrics", `ottla_table_undecoded_rows{table="wages"} 2`, true)
	shows(s.vera+page, "wages", false)
	if resp, _ := get(t, s.vera+page+"/wages"); resp.StatusCode != http.StatusNotFound {
		t.Errorf("the page of a hidden table: status %d", resp.StatusCode)
	}
	s.grant("ALLOW DESCRIBE CLUSTER")
	shows(s.vera+"/metrics", "wages", false)
	s.grant("ALLOW DESCRIBE TOPIC wages")
	shows(s.vera+page, "wages", true)
	shows(s.vera+page, "salary", false)
	shows(s.vera+page+"/wages", `"stored_bytes":900`, true)
	shows(s.vera+page+"/wages", "_offset", false)
	shows(s.vera+catalog, "wages", false)
	s.grant("ALLOW READ TOPIC wages")
	shows(s.vera+page, "salary", true)
	shows(s.vera+page+"/wages", "_offset", true)
	shows(s.vera+catalog, "wages", true)
	s.grant("ALLOW DESCRIBE TOPIC *")
	shows(s.vera+"/metrics", `table="wages"`, true)
}
