//go:build interop && pipelines

package interop

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var historyCount = flag.Int("histories", 100, "of TestTableHistories, for all sources together")

// TestTableHistories draws histories of inserts, updates, deletes, changed keys and migrations on
// real databases, and kills connectors and nodes. Other engines delete and compact meanwhile. After
// each migration two readers must find each table equal to the database, or it is paused and they
// do after its advice was followed. For repeated changes, see [warehouse.repeat].
func TestTableHistories(t *testing.T) {
	sources := []struct {
		name  string
		start func(*testing.T, *site) *source
	}{{"postgres", startDebeziumOnPostgres}, {"mariadb", startDebeziumOnMariaDB}, {"canal", startCanalOnMariaDB}}
	for i, s := range sources {
		t.Run(s.name, func(t *testing.T) {
			w := &warehouse{lake: lake{engines: startEngines(t), namespace: "ottla"}, drawn: map[string]int{}, paused: map[string]int{}}
			w.startJava(t)
			if i != int(*changesSeed)%len(sources) { // One source has the built-in catalog, which is read-only.
				w.url, w.others = startCatalog(t), rand.New(rand.NewPCG(*changesSeed, math.MaxUint64))
			}
			w.site = startSite(t, "ottla.table.store.url=file://"+t.TempDir(), "ottla.table.catalog.url="+w.url)
			w.source, w.url = s.start(t, w.site), cmp.Or(w.url, "http://"+w.site.consoles[0]+"/iceberg")
			for n := i; n < *historyCount; n += len(sources) {
				w.histories = append(w.histories, &history{Rand: rand.New(rand.NewPCG(*changesSeed, uint64(n))), name: fmt.Sprint("h", n), postgres: w.postgres})
			}
			w.run(t)
		})
	}
}

// A warehouse has a table for each history of a source.
type warehouse struct {
	lake
	*source
	site          *site
	histories     []*history
	others        *rand.Rand // draws the commits of other engines; nil if they cannot commit
	kill          func()     // of the running connector
	ticks         int
	drawn, paused map[string]int // by migration
}

func (w *warehouse) topic(h *history) string { return w.topicPrefix + h.name }

// each runs statements of all histories.
func (w *warehouse) each(t *testing.T, statements func(*history) string) {
	t.Helper()
	var all strings.Builder
	for _, h := range w.histories {
		all.WriteString(statements(h))
	}
	w.sql(t, all.String())
}

func (w *warehouse) run(t *testing.T) {
	w.sql(t, "CREATE TABLE ticks (id INT PRIMARY KEY)")
	w.createTopic(t, w.topicPrefix+"ticks", 1)
	w.each(t, (*history).create)
	for _, h := range w.histories {
		partitions := int32(1)
		if w.signal != nil && h.IntN(3) > 0 {
			partitions = 3
		}
		w.createTopic(t, w.topic(h), partitions)
		w.createTable(t, h, h.name)
	}
	w.kill = w.start(t, false)
	defer func() { w.kill() }()
	if paused := w.settle(t, w.histories, ""); len(paused) > 0 {
		t.Fatalf("paused before a migration: %v", paused)
	}
	for round := range 3 {
		w.meddle(t)
		repeats := round == 1
		if repeats {
			w.awaitFlush(t)
			w.restart(t, true)
		}
		drawn := w.migrate(t)
		if !repeats {
			w.sent(t)
			w.kill()
			w.each(t, (*history).change)
			w.kill = w.start(t, false)
		}
		if round != 0 {
			w.site.killNode(t, int32(round+1), w.topicPrefix+"ticks", func() { w.each(t, (*history).change) })
		}
		w.each(t, (*history).change)
		w.reveal(t, round)
		paused := w.settle(t, w.histories, "")
		for h, s := range paused {
			h.pauses++
			w.paused[drawn[h].name]++
			t.Logf("%s paused after %s: %s", h.name, drawn[h].name, s.Message)
		}
		if repeats {
			w.repeat(t, paused)
		} else {
			w.remedy(t, paused, "blocking", func() {})
		}
	}
	w.readAgain(t)
	w.report(t)
}

// meddle gives each table a commit of another engine. The database deletes the same rows.
func (w *warehouse) meddle(t *testing.T) {
	t.Helper()
	if w.others == nil {
		return
	}
	w.each(t, func(h *history) string {
		id := w.others.IntN(historyKeys)
		some := fmt.Sprintf("id >= %d AND id < %d", id, id+5)
		switch w.others.IntN(4) {
		case 0: // If ottla missed its deletes, the witnesses would be there twice.
			w.alter(t, "duckdb-update", h.name, "n", fmt.Sprint("id >= ", id))
			return ""
		case 1:
			w.alter(t, "pyiceberg-overwrite", h.name, "-", "true")
			return ""
		case 2:
			w.alter(t, "duckdb-delete", h.name, "-", some)
		default:
			w.alter(t, "pyiceberg-overwrite", h.name, "-", "NOT ("+some+")")
		}
		return "DELETE FROM " + h.name + " WHERE " + some + ";\n"
	})
}

func (w *warehouse) createTable(t *testing.T, h *history, name string) {
	t.Helper()
	w.site.table(t, "create", w.topic(h), "--name", name, "--mode", w.mode, "--interval", "3s", fmt.Sprint("--connector-checked=", w.mode == "debezium"))
}

// restart waits until the new connector has caught up.
func (w *warehouse) restart(t *testing.T, forgetful bool) {
	t.Helper()
	w.kill()
	w.kill = w.start(t, forgetful)
	w.sent(t)
}

// repeat rebuilds the paused tables while the connector is forgetful. That sends the last migration
// of every table again, with Debezium before the snapshot and after it. It must pause no table,
// except a rebuilt one of Canal, whose changes have no positions.
func (w *warehouse) repeat(t *testing.T, paused map[*history]listedTable) {
	t.Helper()
	canal := w.signal == nil
	w.remedy(t, paused, "incremental", func() {
		if !canal {
			w.restart(t, true)
		}
	})
	ends := map[*history]int64{}
	for _, h := range w.histories {
		ends[h] = w.ends(t, w.topic(h))
	}
	w.restart(t, false)
	w.awaitFlush(t)
	again := w.settle(t, w.histories, "")
	for h, s := range again {
		if _, rebuilt := paused[h]; !canal || !rebuilt {
			t.Fatalf("%s is paused by repeated changes: %s", h.name, s.Message)
		}
	}
	t.Logf("repeated changes paused %d of %d rebuilt tables", len(again), len(paused))
	for _, h := range w.histories {
		if w.ends(t, w.topic(h)) == ends[h] {
			t.Errorf("the connector has repeated no change of %s", h.name)
		}
	}
	w.remedy(t, again, "incremental", func() {})
}

func (w *warehouse) createTopic(t *testing.T, name string, partitions int32) {
	t.Helper()
	if _, err := w.site.admin.CreateTopic(t.Context(), partitions, 3, nil, name); err != nil {
		t.Fatal(err)
	}
}

// migrate gives each history a migration between random changes.
func (w *warehouse) migrate(t *testing.T) map[*history]migration {
	t.Helper()
	drawn := map[*history]migration{}
	w.each(t, func(h *history) string {
		drawn[h] = h.draw(w.signal == nil)
		w.drawn[drawn[h].name]++
		return h.expand(cmp.Or(drawn[h].prepare, "SELECT 1")) + ";\n" + h.change()
	})
	for h, m := range drawn {
		if m.name != morePartitions {
			continue
		}
		if _, err := w.site.admin.CreatePartitions(t.Context(), 2, w.topic(h)); err != nil {
			t.Fatal(err)
		}
	}
	w.each(t, func(h *history) string { return h.migrate(drawn[h]) + h.change() })
	return drawn
}

// awaitFlush waits until the connector has stored a position after all changes so far. Canal does
// that once a second, and Debezium with each transaction.
func (w *warehouse) awaitFlush(t *testing.T) {
	t.Helper()
	w.sent(t)
	for began := time.Now(); time.Since(began) < 3*time.Second; {
		w.sent(t)
	}
}

// ends returns the sum of a topic's end offsets, or -1.
func (w *warehouse) ends(t *testing.T, topic string) (sum int64) {
	t.Helper()
	ends, err := w.site.admin.ListEndOffsets(t.Context(), topic)
	if err != nil || ends.Error() != nil {
		return -1
	}
	for _, end := range ends[topic] {
		sum += end.Offset
	}
	return sum
}

// sent waits until the connector has come to the end of the database's log.
func (w *warehouse) sent(t *testing.T) {
	t.Helper()
	w.ticks++
	id := fmt.Sprint(7_000_000 + w.ticks)
	w.sql(t, "INSERT INTO ticks VALUES ("+id+")")
	seen, mention := int64(0), regexp.MustCompile(`"id":"?`+id+`\b`)
	eventually(t, "the connector has sent all changes", func() bool {
		ends := w.ends(t, w.topicPrefix+"ticks")
		if ends <= seen {
			<-time.After(200 * time.Millisecond)
			return false
		}
		seen = ends
		return slices.ContainsFunc(w.site.records(t, w.topicPrefix+"ticks"), func(r *kgo.Record) bool { return mention.Match(r.Value) })
	})
}

// reveal updates one witness. Only such a later record shows some migrations.
func (w *warehouse) reveal(t *testing.T, round int) {
	t.Helper()
	w.each(t, func(h *history) string {
		h.serial++
		return fmt.Sprintf("UPDATE %s SET n = %d WHERE id = %d;\n", h.name, h.serial, firstWitness+round)
	})
}

// A listedTable is an element of `ottla table list`.
type listedTable struct {
	Name, State, Message, Advice string
	Inexact, Rebuilding          bool
	Upkeep                       string `json:"upkeep_problem"`
	Lag                          int
	Commit                       string `json:"last_commit"`
}

// settle waits until the table of each history is equal to the database, or paused. It returns
// those. A table's name is that of its history and a suffix.
func (w *warehouse) settle(t *testing.T, histories []*history, suffix string) map[*history]listedTable {
	t.Helper()
	w.sent(t)
	paused, open, compared := map[*history]listedTable{}, map[*history]string{}, map[*history]string{}
	for _, h := range histories {
		open[h] = "it has not caught up"
	}
	for deadline := time.Now().Add(patience); len(open) > 0; <-time.After(time.Second) {
		var listed []listedTable
		if err := json.Unmarshal([]byte(w.site.table(t, "list", "-o", "json")), &listed); err != nil {
			t.Fatal(err)
		}
		late := time.Now().After(deadline)
		for h := range open {
			switch s := listed[slices.IndexFunc(listed, func(s listedTable) bool { return s.Name == h.name+suffix })]; {
			case s.State == "paused":
				paused[h] = s
				delete(open, h)
			case s.Lag == 0 && !s.Rebuilding && !s.Inexact && s.Upkeep == "" && s.Commit != compared[h]:
				if open[h], compared[h] = w.difference(t, h, s.Name), s.Commit; open[h] == "" {
					delete(open, h)
				}
				deadline = time.Now().Add(patience / 4)
			case late:
				t.Errorf("%s, after migrations of %q, is %+v: %s", s.Name, h.drawn, s, open[h])
				delete(open, h)
			}
		}
	}
	return paused
}

// difference says how a reader finds a table different from the database's, or returns "".
func (w *warehouse) difference(t *testing.T, h *history, table string) string {
	t.Helper()
	names, printed := "id,n", "id,n"
	for _, c := range h.columns {
		names, printed = names+","+c.name, printed+","+cmp.Or(c.printed, c.name)
	}
	want := sortedLines(w.sql(t, "SELECT "+printed+" FROM "+h.name))
	for _, reader := range []string{"pyiceberg", "chdb"} {
		got := w.python.run(t, reader+"?", w.url, w.namespace+"."+table, names, "true")
		if diff := firstDifference(sortedLines(got), want); diff != "" {
			return reader + " reads " + names + ": " + diff
		}
	}
	w.plan(t, table)
	return ""
}

var printedCommand = regexp.MustCompile("`ottla table (rebuild [^`]*)`")

// remedy does what the advice of each paused table says for an equal one. It calls begun between
// the command and the snapshot.
func (w *warehouse) remedy(t *testing.T, paused map[*history]listedTable, snapshot string, begun func()) {
	t.Helper()
	if len(paused) == 0 {
		return
	}
	follow := func(h *history, n int) {
		w.site.table(t, append(strings.Fields(printedCommand.FindAllStringSubmatch(paused[h].Advice, -1)[n][1]), "--yes")...)
	}
	var names []string
	ends := map[*history]int64{}
	for h := range paused {
		follow(h, 0)
	}
	begun()
	for h := range paused {
		names, ends[h] = append(names, h.name), w.ends(t, w.topic(h))+int64(strings.Count(w.sql(t, "SELECT id FROM "+h.name), "\n"))
	}
	if w.signal != nil {
		w.signal(t, snapshot, names)
	} else {
		w.sql(t, "UPDATE "+strings.Join(names, " SET n = -n - 1000; UPDATE ")+" SET n = -n - 1000")
		w.sent(t)
	}
	for h := range paused {
		if w.signal != nil {
			eventually(t, "the snapshot of "+h.name+" is in its topic", func() bool { return w.ends(t, w.topic(h)) >= ends[h] })
		}
		if w.signal == nil || snapshot == "incremental" {
			follow(h, 1)
		}
	}
	for h, s := range w.settle(t, slices.Collect(maps.Keys(paused)), "") {
		t.Fatalf("%s is paused after its remedy: %s", h.name, s.Message)
	}
}

// readAgain creates a second table for each history that never paused. It meets all migrations in
// one backlog.
func (w *warehouse) readAgain(t *testing.T) {
	t.Helper()
	histories := slices.DeleteFunc(slices.Clone(w.histories), func(h *history) bool { return h.pauses > 0 })
	for _, h := range histories {
		w.createTable(t, h, h.name+"_later")
	}
	paused := w.settle(t, histories, "_later")
	for h, s := range paused {
		t.Logf("%s, after migrations of %q, paused: %s", s.Name, h.drawn, s.Message)
	}
	t.Logf("%d of %d tables that were created later paused", len(paused), len(histories))
}

func (w *warehouse) report(t *testing.T) {
	t.Helper()
	var drawn, pauses, histories int
	for _, name := range slices.Sorted(maps.Keys(w.drawn)) {
		drawn, pauses = drawn+w.drawn[name], pauses+w.paused[name]
		t.Logf("%2d of %2d paused: %s", w.paused[name], w.drawn[name], name)
	}
	for _, h := range w.histories {
		histories += min(h.pauses, 1)
	}
	t.Logf("%d of %d migrations paused their table, in %d of %d histories", pauses, drawn, histories, len(w.histories))
}
