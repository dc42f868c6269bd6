package change

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ottla/internal/objstore"
)

// A database imitates Debezium's connector for PostgreSQL with REPLICA IDENTITY FULL.
type database struct {
	*harness
	fields string // after id
	lsn    int
	ms     int64
}

func newDatabase(t *testing.T, o Options, fields string) *database {
	return &database{harness: newHarnessWith(t, Debezium(decoder()), o), fields: fields, ms: 1_700_000_000_000}
}

type message struct {
	ms         int64
	key, value string
}

// message takes the members of the rows beside id. The op "r/first" has a marker of a snapshot, and
// "u" has no old row if before is "-".
func (d *database) message(op string, id int, before, after string) message {
	d.lsn++
	op, marker, _ := strings.Cut(op, "/")
	image := func(members string, ops string) string {
		if members == "-" || !strings.Contains(ops, op) {
			return "null"
		}
		return fmt.Sprintf(`{"id":%d%s}`, id, strings.TrimSuffix(","+members, ","))
	}
	row := `{"type":"struct","fields":[` + idField + d.fields + `],"optional":true,"field":`
	const source = `{"type":"struct","field":"source","fields":[{"type":"int64","field":"ts_ms"},{"type":"int64","field":"lsn"},{"type":"string","field":"snapshot"}]}`
	m := message{ms: d.ms, value: fmt.Sprintf(`{"schema":{"type":"struct","fields":[%s"before"},%[1]s"after"},%s,{"type":"string","field":"op"}]},`+
		`"payload":{"before":%s,"after":%s,"source":{"ts_ms":%d,"lsn":%d,"snapshot":%q},"op":%q}}`, row, source, image(before, "ud"), image(after, "cru"), d.ms, d.lsn, marker, op)}
	if op != "t" {
		m.key = idKey(id)
	}
	return m
}

func (d *database) deliver(partition int, messages ...message) {
	d.t.Helper()
	for _, m := range messages {
		d.sentMs = m.ms
		d.check(d.try(partition, m.key, m.value))
	}
}

// send adds a change of a later second to partition 0.
func (d *database) send(op string, id int, before, after string) message {
	d.t.Helper()
	d.ms += 2000
	m := d.message(op, id, before, after)
	d.deliver(0, m)
	return m
}

func field(name, schema string) string { return `,{"field":"` + name + `",` + schema + `}` }

func decimalOf(precision, scale int) string {
	return fmt.Sprintf(`"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"%d","connect.decimal.precision":"%d"}`, scale, precision)
}

const (
	intType  = `"type":"int32","optional":true`
	textType = `"type":"string","optional":true`
)

var onePartitionOnly = Options{Partitions: 1}

// Row 1 gets an update after the migration. Row 2 is only migrated, and row 3 is read late.
func TestMigrations(t *testing.T) {
	const micros, zoned = `"type":"int64","name":"io.debezium.time.MicroTimestamp"`, `"type":"string","name":"io.debezium.time.ZonedTimestamp"`
	v := field("v", intType)
	for name, c := range map[string]struct{ from, old, to, migrated, want string }{
		"a default":        {v, `"v":3`, v + field("on", `"type":"boolean","default":false`), `"v":3,"on":false`, "v: 3, on: false"},
		"an implicit zero": {v, `"v":3`, v + field("n", `"type":"int32"`), `"v":3,"n":0`, "v: 3, n: 0"},
		"a larger scale":   {field("v", decimalOf(10, 2)), `"v":3.5`, field("v", decimalOf(14, 4)), `"v":3.5`, "v: 3.5000"},
		"a text":           {v, `"v":3`, field("v", textType), `"v":"3"`, `v: "3"`},
		"a rename":         {v, `"v":3`, field("w", intType), `"w":3`, "w: 3"},
		"a time zone":      {field("v", micros), `"v":1000000`, field("v", zoned), `"v":"1970-01-01T00:00:01Z"`, "v: 1970-01-01T00:00:01Z"},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDatabase(t, Options{Partitions: 2}, c.from)
			first := d.send("c", 1, "", c.old)
			d.send("c", 2, "", c.old)
			late := d.message("c", 3, "", c.old)
			d.fields = c.to
			update := d.send("u", 1, c.migrated, c.migrated)
			d.deliver(1, late)
			want := []string{"{id: 1, " + c.want + "}", "{id: 2, " + c.want + "}", "{id: 3, " + c.want + "}"}
			d.expect(want...)
			first.ms, update.ms = d.ms+1, d.ms+1 // The connector restarts.
			d.deliver(0, first)
			d.expect(want...)
			d.deliver(0, update)
			d.send("u", 2, c.migrated, c.migrated)
			d.expect(want...)
		})
	}
}

func TestOldRowShowsUnsentChanges(t *testing.T) {
	v := field("v", intType)
	for name, c := range map[string]struct{ fields, op, before, cause string }{
		"a dropped default":        {v + field("rank", intType), "u", `"v":3,"rank":5`, `"rank"`},
		"a default for later rows": {v + field("rank", intType+`,"default":5`), "u", `"v":3,"rank":null`, `"rank"`},
		"a conversion":             {field("v", `"type":"int64"`), "u", `"v":300`, `"v"`},
		"a truncation":             {v, "c", "", "inserts a key"},
	} {
		for _, commit := range []bool{false, true} {
			t.Run(fmt.Sprint(name, commit), func(t *testing.T) {
				d := newDatabase(t, onePartitionOnly, v)
				if d.send("r", 1, "", `"v":3`); commit {
					d.commit()
				}
				d.fields = c.fields
				m := d.send(c.op, 1, c.before, `"v":4`)
				d.differs(c.cause)

				d.options.Inexact = true
				d.begin()
				d.deliver(0, m)
				d.commit()
			})
		}
	}
}

func TestOldRowsThatProveNothing(t *testing.T) {
	for name, steps := range map[string]func(*database){
		"repeated": func(d *database) {
			first, second := d.send("u", 1, `"v":"a"`, `"v":"b"`), d.send("u", 1, `"v":"b"`, `"v":"c"`)
			d.commit()
			d.deliver(0, first, second)
		},
		"compacted": func(d *database) {
			d.batch.Compacted(0, d.offset+2)
			d.commit()
			d.send("u", 1, `"v":"b"`, `"v":"c"`)
		},
		"in a snapshot already": func(d *database) {
			update := d.message("u", 1, `"v":"a"`, `"v":"c"`)
			d.lsn -= 5
			d.send("r", 1, "", `"v":"c"`)
			d.deliver(0, update)
		},
		"only the key": func(d *database) {
			d.send("d", 1, `"v":""`, "")
			d.send("c", 1, "", `"v":"c"`)
		},
		"other spaces in JSON": func(d *database) {
			d.send("u", 1, "-", `"v":"{\"a\": 1}"`)
			d.send("u", 1, `"v":"{\"a\":1}"`, `"v":"c"`)
		},
		"after a state without the later fields": func(d *database) {
			first, second := d.send("u", 1, `"v":"a"`, `"v":"b"`), d.send("u", 1, `"v":"b"`, `"v":"c"`)
			d.commit()
			d.table.State.Marks = nil
			d.begin()
			first.ms = second.ms
			d.deliver(0, first, second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDatabase(t, onePartitionOnly, field("v", textType))
			d.send("c", 1, "", `"v":"a"`)
			d.commit()
			steps(d)
			d.expect(`{id: 1, v: "c"}`)
		})
	}
}

// All changes are within a millisecond. Keys move twice, and the table is truncated.
func TestPartitionsInAnyOrder(t *testing.T) {
	for seed := range uint64(40) {
		r, model := rand.New(rand.NewPCG(seed, 0)), map[int]int{}
		d := newDatabase(t, Options{Partitions: 3}, field("v", intType))
		var partitions [3][]message
		for step := 1; step <= 90; step++ {
			id := r.IntN(10)
			p := &partitions[(id+step/31*id/2)%3]
			switch row := fmt.Sprintf(`"v":%d`, step); {
			case r.IntN(40) == 0:
				*p = append(*p, d.message("t", 0, "", ""))
				clear(model)
			case model[id] == 0:
				*p, model[id] = append(*p, d.message("c", id, "", row)), step
			case r.IntN(3) == 0:
				*p = append(*p, d.message("d", id, "-", ""), message{ms: d.ms, key: idKey(id)})
				delete(model, id)
			default:
				*p, model[id] = append(*p, d.message("u", id, "-", row)), step
			}
		}
		for len(slices.Concat(partitions[:]...)) > 0 {
			p := r.IntN(3)
			n := min(r.IntN(20), len(partitions[p]))
			if n < len(partitions[p]) && partitions[p][n].value == "" {
				n++
			}
			d.deliver(p, partitions[p][:n]...)
			if partitions[p] = partitions[p][n:]; r.IntN(2) == 0 {
				d.commit()
			}
		}
		var want []string
		for id, v := range model {
			want = append(want, fmt.Sprintf("{id: %d, v: %d}", id, v))
		}
		d.expect(want...)
	}
}

func TestLastValuesInTwoPartitions(t *testing.T) {
	h := newHarness(t, LastValue(decoder()))
	write := func(partition int, ms int64, key, value string) {
		h.sentMs = ms
		h.check(h.try(partition, key, value))
	}
	write(1, 20, "a", "y")
	write(1, 20, "b", "")
	h.commit()
	write(0, 10, "a", "x")
	write(0, 10, "b", "x")
	h.expect("{_key: 0x61, _raw: 0x79}")
	write(0, 20, "a", "z")
	h.differs("order is unknown")

	h.begin()
	for i := range maxDeletes + 1 {
		write(1, 30, fmt.Sprint(i), "")
	}
	h.commit()
	write(0, 15, "c", "x")
	h.differs("too many later deletes")
}

func TestPostgresValues(t *testing.T) {
	d := newDatabase(t, onePartitionOnly, field("day", `"type":"int32","name":"io.debezium.time.Date"`)+
		field("at", `"type":"array","items":{"type":"string","name":"io.debezium.time.ZonedTimestamp"}`)+field("tags", textType))
	d.send("c", 1, "", `"day":2146033979,"at":["-infinity","infinity"],"tags":"{}"`)
	d.commit()
	d.send("u", 1, "-", fmt.Sprintf(`"day":2146033979,"at":["-infinity","infinity"],"tags":%q`, `{"`+placeholder+`":"`+placeholder+`"}`))
	d.expect(`{id: 1, day: 9999-12-31, at: [0001-01-01T00:00:00Z, 9999-12-31T23:59:59.999999Z], tags: "{}"}`)
	d.send("u", 1, `"day":2146033979,"at":["-infinity","infinity"],"tags":"{}"`, `"day":1`)
	if d.commit(); !d.table.State.LacksOldRows() {
		t.Error("a complete old row has excused the earlier update")
	}
}

type countingStore struct {
	objstore.Store
	gets int
}

func (s *countingStore) Get(ctx context.Context, name string, off, n int64) (io.ReadCloser, error) {
	s.gets++
	return s.Store.Get(ctx, name, off, n)
}

// The keys are random, so no file's bounds exclude them.
func TestSnapshotCostsInProportion(t *testing.T) {
	const commits, each = 40, 5
	d, want := newDatabase(t, Options{Partitions: 1, Rebuilding: true}, ""), map[string]bool{}
	d.send("c", -1, "", "") // The snapshot lacks it.
	d.commit()
	store := &countingStore{Store: d.dir.Store}
	d.dir.Store, d.ms = store, d.ms+1
	var previous message
	for i, id := range rand.New(rand.NewPCG(1, 0)).Perm(commits * each) {
		m := d.message("r/"+map[int]string{0: "first", 1: "true", 2: "last"}[min(i, 1)+i/(commits*each-1)], id, "", "")
		if m.ms += int64(i); i == 10*each { // a producer's retry
			d.deliver(0, previous)
		}
		if d.deliver(0, m); i%each == each-1 {
			if ended := d.batch.table.State.Snapshot.Ended(); ended != (i == commits*each-1) {
				t.Errorf("after row %d, Ended is %t", i, ended)
			}
			d.commit()
		}
		previous, want[fmt.Sprintf("{id: %d}", id)] = m, true
	}
	if store.gets > commits+3 {
		t.Errorf("%d commits have read %d files", commits, store.gets)
	}
	d.expect(slices.Collect(maps.Keys(want))...)
}

func TestCanalInOnePartition(t *testing.T) {
	row := func(kind string, second int, types, data, old string) string {
		return strings.Replace(flat(kind, second, "int", data, old), `"v":"int"`, types, 1)
	}
	const both, one = `"price":"int","cents":"int"`, `"price":"int","state":"varchar(9)"`
	binlog := []string{
		row("INSERT", 1, both, `[{"id":"9"}]`, "null"),
		ddl("TRUNCATE", 1, "TRUNCATE orders"),
		row("INSERT", 1, both, `[{"id":"1","price":"3","cents":"300"},{"id":"2","price":"4","cents":"400"}]`, "null"),
		row("UPDATE", 1, both, `[{"id":"3","price":"3","cents":"300"}]`, `[{"id":"1"}]`),
		row("INSERT", 1, both, `[{"id":"1","price":"3","cents":"300"}]`, "null"),
		ddl("ALTER", 2, "ALTER TABLE orders DROP price, CHANGE cents price int"),
		ddl("ALTER", 2, "ALTER TABLE orders ADD state varchar(9) DEFAULT 'New'"),
		row("UPDATE", 3, one, `[{"id":"2","price":"400","state":"paid"}]`, `[{"state":"New"}]`),
	}
	for restart := range binlog {
		h := newHarnessWith(t, Canal(""), onePartitionOnly)
		for _, m := range slices.Concat(binlog, binlog[restart:]) {
			h.add("", m)
		}
		h.expect(`{id: 1, price: 300, state: "New"}`, `{id: 2, price: 400, state: "paid"}`, `{id: 3, price: 300, state: "New"}`)
		h.add("", row("UPDATE", 4, one, `[{"id":"1","price":"7","state":"paid"}]`, `[{"state":"New"}]`))
		h.differs(`"price"`)
	}
}

// With LogAppendTime, the first row of a snapshot need not have the earliest timestamp.
func TestSnapshotStampedByBrokers(t *testing.T) {
	d := newDatabase(t, Options{Partitions: 2, Rebuilding: true}, "")
	d.deliver(1, d.message("c", 9, "", "")) // The snapshot lacks it.
	d.ms += 1000
	first, stored := d.message("r/first", 1, "", ""), d.message("r/true", 2, "", "")
	pending, late := d.message("r/true", 3, "", ""), d.message("r/last", 4, "", "")
	first.ms, stored.ms, pending.ms = d.ms+5, d.ms+1, d.ms+2
	d.deliver(1, stored)
	d.commit()
	d.deliver(1, pending)
	d.deliver(0, first)
	d.deliver(1, late)
	d.expect("{id: 1}", "{id: 2}", "{id: 3}", "{id: 4}")
}
