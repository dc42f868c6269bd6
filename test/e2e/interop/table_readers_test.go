//go:build interop && pipelines

package interop

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestTableReaders has PyIceberg, chdb, DuckDB and Spark read an append table and a current-state
// table of one topic, in each catalog and store. See `make tables`.
func TestTableReaders(t *testing.T) {
	e := startEngines(t)
	e.startSpark(t)
	e.startS3(t)
	external := startCatalog(t)
	s3 := "s3://lake/tables?region=us-east-1&endpoint=" + e.s3URL()
	for _, c := range []struct{ name, catalog, store string }{
		{"builtin_directory", "", ""},
		{"external_s3", external, s3},
		{"builtin_s3", "", s3},
		{"external_directory", external, "file://" + t.TempDir()},
		{"nessie_s3", "", s3},
	} {
		t.Run(c.name, func(t *testing.T) {
			nessie := c.name == "nessie_s3"
			if nessie {
				c.catalog = e.startNessie(t)
			}
			console, registry := fmt.Sprint("127.0.0.1:", freePort(t)), fmt.Sprint("127.0.0.1:", freePort(t))
			b := startBroker(t, t.TempDir(), "ottla.console.listener="+console, "ottla.schema.registry.listener="+registry,
				"ottla.table.namespace="+c.name, "ottla.table.catalog.url="+c.catalog, "ottla.table.store.url="+c.store, "transaction.state.log.num.partitions=1")
			r := &tableRun{lake{e, c.catalog, c.name}, b, newEventTopic(t, b, "http://"+registry)}
			if c.catalog == "" {
				r.url = "http://" + console + "/iceberg"
			}
			r.topic.write(t, 100)
			// Spark's compaction fails if ottla merges the same files meanwhile.
			upkeep := fmt.Sprint("--no-upkeep=", c.catalog != "")
			b.table(t, "create", "events", "--interval", "1s", upkeep)
			b.table(t, "create", "events", "--interval", "1s", upkeep, "--mode", "last-value", "--name", "events_latest")
			r.catchUp(t)
			r.topic.evolve(t)
			r.grow(t)
			r.attachSpark(t)
			if nessie {
				r.withoutBranches(t)
			} else if c.catalog != "" { // the built-in catalog is read-only
				r.compactAndExpire(t)
				r.rollBack(t)
			}
			r.checkAll(t)
		})
	}
}

// A tableRun is a broker with the tables events and events_latest.
type tableRun struct {
	lake
	broker *broker
	topic  *eventTopic
}

// tables returns the events that each table must have.
func (r *tableRun) tables() map[string][]event {
	all := r.topic.committed
	return map[string][]event{"events": all, "events_latest": all[max(0, len(all)-eventKeys):]}
}

func (r *tableRun) catchUp(t *testing.T) {
	t.Helper()
	for name, events := range r.tables() {
		var ids strings.Builder
		for _, e := range events {
			fmt.Fprintln(&ids, e.id)
		}
		r.await(t, r.broker, name, "id", ids.String())
	}
}

func (r *tableRun) grow(t *testing.T) {
	t.Helper()
	r.topic.write(t, 100)
	r.catchUp(t)
}

// call runs one of Iceberg's procedures in Spark. Its first result, a count of files or a snapshot,
// must not be 0.
func (r *tableRun) call(t *testing.T, procedure, name, args string) {
	t.Helper()
	out := r.spark.run(t, fmt.Sprintf("CALL system.%s(table => '%s.%s', %s)", procedure, r.namespace, name, args))
	if strings.HasPrefix(out, "0\t") {
		t.Errorf("%s did nothing to %s: %s", procedure, name, out)
	}
}

// compactAndExpire has Spark rewrite all files, and expire all of ottla's snapshots.
func (r *tableRun) compactAndExpire(t *testing.T) {
	t.Helper()
	const all = "options => map('rewrite-all', 'true')"
	stop := r.topic.trickle(t)
	r.call(t, "rewrite_data_files", "events", all)
	stop()
	r.catchUp(t)
	for name := range r.tables() {
		r.call(t, "rewrite_data_files", name, all+", strategy => 'sort', sort_order => 'id DESC'")
		r.call(t, "expire_snapshots", name, "older_than => TIMESTAMP '"+time.Now().Format(time.RFC3339Nano)+"'")
	}
	r.grow(t)
}

// withoutBranches is for a catalog that shows only the current snapshot, and deletes no files.
func (r *tableRun) withoutBranches(t *testing.T) {
	t.Helper()
	for args, want := range map[string]string{
		"rebuild events_latest --yes": "cannot be rebuilt", "create events --mode last-value --name events_2": "can never be rebuilt",
	} {
		out, _ := exec.Command(ottla, strings.Fields("table "+args+" -b "+r.broker.address)...).CombinedOutput()
		if !strings.Contains(string(out), want) {
			t.Errorf("table %s prints %s", args, out)
		}
	}
	r.broker.awaitTable(t, "events_2", func(s tableStatus) string {
		return firstDifference(fmt.Sprint(s.Rows, strings.Contains(s.Upkeep, "gc.enabled")), fmt.Sprint(eventKeys, true))
	})
	r.catchUp(t)
	for name := range r.tables() {
		r.call(t, "rewrite_data_files", name, "options => map('rewrite-all', 'true')")
	}
	r.grow(t)
}

// rollBack has Spark undo commits. Each table must pause, and get the rows again when resumed.
func (r *tableRun) rollBack(t *testing.T) {
	t.Helper()
	before := time.Now()
	r.grow(t)
	for name := range r.tables() {
		r.call(t, "rollback_to_timestamp", name, "timestamp => TIMESTAMP '"+before.Format(time.RFC3339Nano)+"'")
	}
	r.topic.write(t, 10)
	for name := range r.tables() {
		r.broker.awaitTable(t, name, func(s tableStatus) string { return firstDifference(s.Cause, "rolled_back") })
		r.broker.table(t, "resume", name, "--accept-rollback", "--yes")
	}
	r.catchUp(t)
}

// checkAll compares the tables with the topic. Wrong statistics lose rows only under a filter.
func (r *tableRun) checkAll(t *testing.T) {
	t.Helper()
	last := len(r.topic.committed) - 1
	for where, matches := range map[string]func(event) bool{
		"true":                                  func(event) bool { return true },
		fmt.Sprint("id = ", last):               func(e event) bool { return e.id == last },
		"level <= -3":                           func(e event) bool { return e.level() <= -3 },
		"price < -1.10":                         func(e event) bool { return e.cents() < -110 },
		"ratio >= 24.75":                        func(e event) bool { return e.id >= 99 },
		"name = '" + event{id: 99}.name() + "'": func(e event) bool { return e.id == 99 },
		"note IS NULL":                          func(e event) bool { return !e.hasNote() },
		"_timestamp >= '2024-10-06T00:00:00+00:00'": func(e event) bool { return e.time().Day() >= 6 },
	} {
		if !slices.ContainsFunc(r.topic.committed, matches) {
			t.Fatalf("no event has %s", where)
		}
		for name, events := range r.tables() {
			var want strings.Builder
			for _, e := range events {
				if matches(e) {
					fmt.Fprintln(&want, e.row())
				}
			}
			r.check(t, name, eventColumns, where, want.String())
		}
	}
	r.check(t, "events", "_headers,_raw,_error", "id = 7", "[[trace,FF07],[empty,NULL]]\tNULL\tNULL\n")
}
