//go:build interop && pipelines

package interop

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestTableUpkeep has DuckDB delete rows of an append table, and Spark repartition it. The
// retention and the merging must continue, and bring no row back.
func TestTableUpkeep(t *testing.T) {
	l := lake{startEngines(t), startCatalog(t), "ottla"}
	l.startJava(t)
	l.startSpark(t)
	b := startBroker(t, t.TempDir(), "ottla.table.catalog.url="+l.url, "ottla.table.store.url=file://"+t.TempDir())
	b.create(t, "events", 1)
	var rows []string // by offset; empty for one that the table must lack
	produce := func(count, daysAgo int) {
		for range count {
			r := &kgo.Record{Topic: "events", Timestamp: time.Now().AddDate(0, 0, -daysAgo), Value: []byte(reservedNames)}
			if err := b.client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
			rows = append(rows, fmt.Sprintln(r.Offset))
		}
	}
	// until adds a row to each commit until a condition holds.
	until := func(what string, holds func(s tableStatus, files, withDeletes int) bool) {
		b.awaitTable(t, "events", func(s tableStatus) string {
			if files, withDeletes := l.plan(t, "events"); !holds(s, files, withDeletes) {
				produce(1, 0)
				return fmt.Sprintf("%s, with %d files and deletes in %d", what, files, withDeletes)
			}
			return ""
		})
		l.await(t, b, "events", "_offset", strings.Join(rows, ""))
		l.check(t, "events", "_offset", "true", strings.Join(rows, ""))
	}
	produce(10, 10)
	produce(10, 5)
	produce(10, 0)
	b.table(t, "create", "events", "--interval", "1s", "--values", "json")
	l.await(t, b, "events", "_offset", strings.Join(rows, ""))

	l.attachSpark(t)
	l.alter(t, "duckdb-delete", "events", "-", "_offset IN (3, 25)")
	if _, withDeletes := l.plan(t, "events"); withDeletes != 2 {
		t.Fatalf("DuckDB has given %d files deletes", withDeletes)
	}
	b.table(t, "update", "events", "--retention", "8d", "--yes")
	clear(rows[:10])
	rows[25] = ""
	until("the deleted row is merged away", func(_ tableStatus, _, withDeletes int) bool { return withDeletes == 0 })

	repartition := func(change string) {
		b.table(t, "pause", "events")
		l.spark.run(t, "ALTER TABLE events", change)
		l.spark.run(t, "CALL system.rewrite_data_files(table => 'ottla.events', options => map('rewrite-all', 'true'))")
		b.table(t, "resume", "events")
	}
	repartition("DROP PARTITION FIELD _ottla_day")
	b.table(t, "update", "events", "--retention", "2d", "--yes")
	until("the retention is reported", func(s tableStatus, _, _ int) bool { return strings.Contains(s.Upkeep, "repartitioned") })
	if health := run(t, exec.Command(ottla, "cluster", "health", "-b", b.address)); !strings.Contains(health, "upkeep of a table") {
		t.Errorf("health says %s", health)
	}
	repartition("ADD PARTITION FIELD hours(_timestamp)")
	clear(rows[:20])
	until("the retention continues", func(s tableStatus, _, _ int) bool { return s.Upkeep == "" })
}

// reservedNames is a value whose fields have names that engines use.
const reservedNames = `{"_ottla_day": 1, "$path": 1, "_pos": 1, "_file": 1, "_metadata": 1, "_path": 1, "filename": 1, "file_row_number": 1, "rowid": 1}`
