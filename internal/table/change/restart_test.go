package change

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ottla/internal/schema/typed"
	"ottla/internal/table/datafile"
)

var restartSeeds = flag.Uint64("restart-seeds", 12, "of TestRestarts, for each connector")

// TestRestarts draws histories of changes, migrations and rebuilds, in which the connector restarts
// at any point. The table is paused before each migration that needs a rebuild. Otherwise it may
// pause only for a repeat, and must equal the database whenever the connector has caught up.
func TestRestarts(t *testing.T) {
	for _, connector := range []string{"postgres", "mysql", "shards", "other", "canal"} {
		for seed := range *restartSeeds {
			t.Run(fmt.Sprint(connector, "/", seed), func(t *testing.T) {
				w := newWorld(t, connector, seed)
				for range 6 {
					w.live()
					if w.IntN(4) > 0 {
						w.migrate()
					} else {
						w.breakAndRebuild()
					}
					w.live()
					for w.flush(); w.paused; w.flush() {
						w.committed = w.next
						w.breakAndRebuild()
					}
					w.compare()
				}
			})
		}
	}
}

// A world is a database with a table, its connector, and ottla's table.
type world struct {
	*harness
	*rand.Rand
	connector string
	story     []string

	ms      int64
	serial  int // It makes values and names.
	wideKey bool
	columns []worldColumn // after id
	altered int           // the last migration's column, which the next one prefers
	dropped []string
	rows    map[int]map[string]int // 0 is null

	log []logEntry
	// The connector sends log[next] next, has sent all before furthest, and has stored committed.
	next, furthest, committed int
	paused                    bool // until a rebuild
	rebuilt, renamedAgain     int  // the length of the log at that time
	// mayPause says that the connector has repeated a column's second rename, or without a usable
	// position a change from before the last rebuild.
	mayPause bool
}

type worldColumn struct {
	name         string
	text, filled bool
	constant     int
}

type logEntry struct {
	hash       int // chooses the partition
	key, value string
	tombstone  bool // one follows
}

func newWorld(t *testing.T, connector string, seed uint64) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), connector: connector, ms: 1_700_000_000_000, rows: map[int]map[string]int{}}
	w.columns = []worldColumn{{name: "a"}, {name: "b"}, {name: "n"}}
	if w.harness = newHarnessWith(t, Canal(""), onePartitionOnly); connector != "canal" {
		w.harness = newHarnessWith(t, Debezium(decoder()), Options{Partitions: 1 + 2*w.IntN(2)})
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%d partitions: %s", w.options.Partitions, strings.Join(w.story, "\n"))
		}
	})
	w.write(0)
	return w
}

func (w *world) tell(format string, args ...any) {
	w.story = append(w.story, fmt.Sprintf(format, args...))
}

// live changes rows, and lets the connector catch up.
func (w *world) live() {
	for range w.IntN(6) {
		w.ms += []int64{0, 1, 700, 3000, 70_000}[w.IntN(5)]
		switch id, to := 1+w.IntN(6), 1+w.IntN(6); {
		case w.rows[id] == nil || w.IntN(2) == 0:
			w.write(id)
		case w.rows[to] == nil && w.connector == "canal":
			w.log = append(w.log, w.flat("UPDATE", w.image(to, w.rows[id]), fmt.Sprintf(`{"id":"%d"}`, id)))
			w.rows[to] = w.rows[id]
			delete(w.rows, id)
		default:
			w.record("d", id, w.rows[id], nil)
			delete(w.rows, id)
		}
	}
	w.send(len(w.log))
	w.restart()
	w.send(len(w.log))
}

// restart may leave the connector behind.
func (w *world) restart() {
	for w.IntN(2) == 0 {
		if w.IntN(3) == 0 {
			w.committed += w.IntN(w.next - w.committed + 1)
		}
		w.next = w.committed
		to := w.next + w.IntN(w.furthest-w.next+1)
		w.tell("restart at %d up to %d of %d", w.next, to, w.furthest)
		w.ms += []int64{1, 5000, 70_000}[w.IntN(3)]
		w.send(to)
	}
}

func (w *world) send(to int) {
	for ; w.next < to; w.next++ {
		e := w.log[w.next]
		w.mayPause = w.mayPause || w.next < w.furthest && (w.next < w.renamedAgain || w.next < w.rebuilt && w.connector != "postgres" && w.connector != "mysql")
		if e.key == "" {
			e.hash = w.IntN(100)
		}
		if w.deliver(e); e.tombstone {
			w.deliver(logEntry{hash: e.hash, key: e.key})
		}
	}
	w.furthest = max(w.furthest, w.next)
}

func (w *world) deliver(e logEntry) {
	if w.serial++; w.connector == "other" { // Only timestamps order its partitions.
		w.ms++
	}
	w.sentMs = w.ms
	partition, value := e.hash%w.options.Partitions, strings.ReplaceAll(e.value, "$SENT", fmt.Sprint(w.serial))
	if w.paused {
		w.produce(partition, e.key, value)
		return
	}
	if w.pausesFor(w.try(partition, e.key, value)); w.IntN(16) == 0 {
		w.flush()
	}
}

// flush commits, unless the table pauses.
func (w *world) flush() {
	if result, err := w.apply(); !w.paused && !w.pausesFor(err) {
		w.adopt(result)
	}
}

func (w *world) pausesFor(err error) bool {
	if w.paused = err != nil; w.paused && !w.mayPause {
		w.t.Fatalf("entry %d of %d: %v", w.next, w.furthest, err)
	}
	return w.paused
}

// write inserts or updates a row. Row 0 gets no other change, and has no null.
func (w *world) write(id int) {
	old, row := w.rows[id], map[string]int{}
	for _, c := range w.columns {
		if w.serial++; id == 0 || c.filled || c.name == "n" || w.IntN(4) > 0 {
			row[c.name] = w.serial
		}
	}
	if w.rows[id] = row; old == nil {
		w.record("c", id, nil, row)
	} else {
		w.record("u", id, old, row)
	}
}

func (w *world) record(op string, id int, before, after map[string]int) {
	switch {
	case w.connector != "canal":
		w.log = append(w.log, w.envelope(op, "false", id, before, after))
	case op == "c":
		w.log = append(w.log, w.flat("INSERT", w.image(id, after), ""))
	case op == "u":
		w.log = append(w.log, w.flat("UPDATE", w.image(id, after), w.image(id, before)))
	default:
		w.log = append(w.log, w.flat("DELETE", w.image(id, before), ""))
	}
}

func (c worldColumn) print(v int, quoted bool) string {
	switch {
	case v == 0:
		return "null"
	case c.text || quoted:
		return fmt.Sprintf(`"%d"`, v)
	}
	return fmt.Sprint(v)
}

func (w *world) image(id int, row map[string]int) string {
	if row == nil {
		return "null"
	}
	text := fmt.Sprint(`{"id":`, id)
	if w.connector == "canal" {
		text = fmt.Sprintf(`{"id":"%d"`, id)
	}
	for _, c := range w.columns {
		text += fmt.Sprintf(",%q:%s", c.name, c.print(row[c.name], w.connector == "canal"))
	}
	return text + "}"
}

func pick[T any](second bool, a, b T) T {
	if second {
		return b
	}
	return a
}

func (w *world) flat(kind, data, old string) logEntry {
	types := fmt.Sprintf(`"id":%q`, pick(w.wideKey, "int", "bigint"))
	for _, c := range w.columns {
		types += fmt.Sprintf(",%q:%q", c.name, pick(c.text, "int", "varchar(20)"))
	}
	return logEntry{value: fmt.Sprintf(`{"data":[%s],"database":"shop","es":%d000,"id":$SENT,"isDdl":false,"mysqlType":{%s},`+
		`"old":[%s],"pkNames":["id"],"table":"orders","ts":$SENT,"type":%q}`, data, w.ms/1000, types, old, kind)}
}

func (w *world) statement(kind, format string, args ...any) {
	if w.tell(fmt.Sprint(len(w.log), ": ", format), args...); w.connector == "canal" {
		w.log = append(w.log, logEntry{value: ddl(kind, int(w.ms/1000), fmt.Sprintf(format, args...))})
	}
}

func (w *world) envelope(op, marker string, id int, before, after map[string]int) logEntry {
	key := fmt.Sprintf(`{"field":"id","type":%q}`, pick(w.wideKey, "int32", "int64"))
	fields := key
	for _, c := range w.columns {
		schema := fmt.Sprintf(`"type":%q,"optional":%t`, pick(c.text, "int32", "string"), !c.filled)
		if c.constant != 0 {
			schema += `,"default":` + c.print(c.constant, false)
		}
		fields += field(c.name, schema)
	}
	position := 10*len(w.log) + pick(op == "r", 10, 5)
	names, source := `{"type":"int64","field":"lsn"}`, fmt.Sprintf(`"ts_ms":%d,"lsn":%d`, w.ms, position)
	switch w.connector {
	case "mysql":
		names = `{"type":"int64","field":"pos"},{"type":"string","field":"file"}`
		source = fmt.Sprintf(`"ts_ms":%d000,"pos":%d,"file":"binlog.000001"`, w.ms/1000, position)
	case "shards":
		names += `,{"type":"string","field":"table"}`
		source += fmt.Sprintf(`,"table":"shard%d"`, id%2)
	case "other":
		names, source = `{"type":"string","field":"change_lsn"}`, fmt.Sprintf(`"ts_ms":%d,"change_lsn":"%x"`, w.ms, position)
	}
	e := logEntry{hash: pick(w.wideKey, id, id/2+1), key: keyOf(key, fmt.Sprintf(`{"id":%d}`, id)), tombstone: op == "d"}
	e.value = fmt.Sprintf(`{"schema":{"type":"struct","fields":[%s"before"},%[1]s"after"},{"type":"string","field":"op"},{"type":"int64","field":"ts_ms"},`+
		`{"type":"struct","field":"source","fields":[{"type":"int64","field":"ts_ms"},{"type":"string","field":"snapshot"},%s]}]},`+
		`"payload":{"before":%s,"after":%s,"op":%q,"ts_ms":$SENT,"source":{"snapshot":%q,%s}}}`,
		`{"type":"struct","fields":[`+fields+`],"optional":true,"field":`, names, w.image(id, before), w.image(id, after), op, marker, source)
	if op == "t" {
		e.key = ""
	}
	return e
}

func (w *world) add(c worldColumn, definition string, value func() int) {
	w.statement("ALTER", "ALTER TABLE orders ADD %s int %s", c.name, definition)
	w.altered, w.columns = len(w.columns), append(w.columns, c)
	for _, id := range slices.Sorted(maps.Keys(w.rows)) {
		w.rows[id][c.name] = value()
	}
}

// migrate makes a migration that the table follows by itself.
func (w *world) migrate() {
	w.ms += 2000
	w.write(0)
	w.ms += 2000
	name, i := fmt.Sprint("c", w.serial), pick(w.IntN(3) == 0, min(w.altered, len(w.columns)-1), w.IntN(len(w.columns)))
	w.altered = i
	if len(w.dropped) > 0 && w.IntN(2) == 0 {
		name = w.dropped[len(w.dropped)-1]
	}
	switch c, kind := &w.columns[i], w.IntN(9); {
	case kind == 0:
		w.dropped = slices.DeleteFunc(w.dropped, func(s string) bool { return s == name })
		w.add(worldColumn{name: name}, "", func() int { return 0 })
	case kind == 1:
		w.dropped = slices.DeleteFunc(w.dropped, func(s string) bool { return s == name })
		w.add(worldColumn{name: name, filled: true, constant: 7}, "NOT NULL DEFAULT 7", func() int { return 7 })
	case kind == 2 && c.name != "n":
		w.statement("ALTER", "ALTER TABLE orders DROP %s", c.name)
		w.dropped, w.columns = append(w.dropped, c.name), slices.Delete(w.columns, i, i+1)
	case kind == 3 && c.name != "n":
		if name = fmt.Sprint("r", w.serial); c.name[0] == 'r' {
			w.renamedAgain = len(w.log) + 1
		}
		w.statement("ALTER", "ALTER TABLE orders RENAME COLUMN %s TO %s", c.name, name)
		for _, row := range w.rows {
			row[name] = row[c.name]
		}
		c.name = name
	case kind == 4:
		w.statement("ALTER", "ALTER TABLE orders MODIFY %s varchar(20)", c.name)
		c.text = true
	case kind == 5:
		w.statement("ALTER", "ALTER TABLE orders MODIFY id bigint")
		w.wideKey = true
	case kind == 6 && w.connector != "canal":
		w.tell("%d: more partitions", len(w.log))
		w.options.Partitions++
		w.flush()
	case kind >= 7 && w.connector != "shards":
		if w.statement("TRUNCATE", "TRUNCATE orders"); w.connector != "canal" {
			w.log = append(w.log, w.envelope("t", "false", 0, nil, nil))
		}
		clear(w.rows)
		w.ms++
	}
	w.write(0)
	if w.ms++; w.IntN(2) == 0 {
		w.send(len(w.log))
	}
}

func (w *world) addComputed() {
	w.serial++
	w.add(worldColumn{name: fmt.Sprint("made", w.serial), filled: true}, "NOT NULL DEFAULT (rand())", func() int { w.serial++; return w.serial })
}

// changeUnsent makes a migration that needs a rebuild.
func (w *world) changeUnsent() {
	switch c := &w.columns[w.IntN(len(w.columns))]; w.IntN(3) {
	case 0:
		w.addComputed()
	case 1:
		w.statement("RENAME", "RENAME TABLE loaded TO orders")
		delete(w.rows, 1+w.IntN(6))
	default:
		w.statement("ALTER", "ALTER TABLE orders MODIFY %s int", c.name)
		c.text = false
		for _, row := range w.rows {
			row[c.name] *= 10
		}
	}
	w.write(0)
	w.live()
}

func (w *world) breakAndRebuild() {
	w.paused = true
	w.changeUnsent()
	w.restart()

	blocking := w.connector != "shards" && w.IntN(2) == 0
	w.tell("%d: rebuild, blocking: %t", len(w.log), blocking)
	w.rebuild()
	w.paused, w.mayPause, w.rebuilt = false, false, len(w.log)
	w.ms++
	if w.restart(); w.IntN(2) == 0 {
		w.live()
	}
	w.ms++
	ids := slices.Sorted(maps.Keys(w.rows))
	for i, id := range ids {
		switch w.send(len(w.log)); {
		case w.rows[id] == nil:
		case w.connector == "canal":
			w.write(id)
		case blocking:
			w.deliver(w.envelope("r", pick(i == 0, pick(i == len(ids)-1, "true", "last"), "first"), id, nil, w.rows[id]))
		default:
			w.deliver(w.envelope("r", "incremental", id, nil, w.rows[id]))
		}
		if !blocking && w.IntN(8) == 0 {
			w.ms++
			w.live()
		}
	}
	w.ms++
	w.send(len(w.log))
	if w.flush(); !w.paused {
		w.publish()
	}
}

func (w *world) compare() {
	columns := []typed.Field{w.table.Schema.Fields[w.table.Schema.Index("id")]}
	for _, c := range w.columns {
		columns = append(columns, w.table.Schema.Fields[w.table.Schema.Index(c.name)])
	}
	var got, want []string
	for _, f := range w.files {
		w.check(datafile.Scan(w.t.Context(), w.dir, f, structOf(columns...), func(row typed.Value) error {
			got = append(got, structOf(columns...).Format(row))
			return nil
		}))
	}
	for id, row := range w.rows {
		text := fmt.Sprint("{id: ", id)
		for _, c := range w.columns {
			text += fmt.Sprintf(", %s: %s", c.name, c.print(row[c.name], false))
		}
		want = append(want, text+"}")
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		w.t.Fatalf("the table has\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
