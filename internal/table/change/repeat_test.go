package change

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"ottla/internal/table/rows"
)

// rebuild begins with an empty table, as a rebuild does.
func (h *harness) rebuild() {
	h.files, h.table, h.options.Rebuilding = nil, Table{}, true
	if _, ok := h.format.(*debezium); ok {
		past := h.records
		h.options.Past = &Past{Format: Debezium(decoder()), Read: func(_ context.Context, visit func(*rows.Record) error) error {
			for i := range past {
				h.check(visit(&past[i]))
			}
			return nil
		}}
	}
	h.table.Schema, h.table.LastID = NewSchema()
	h.begin()
}

func (h *harness) publish() {
	h.commit()
	h.options.Rebuilding, h.options.Past = false, nil
	h.commit()
}

// The migration has multiplied v, and added a column with values. All of that happens within a
// millisecond, and no row changes during the snapshot.
func TestRepeatsFromBeforeRebuild(t *testing.T) {
	for name, c := range map[string]struct {
		partitions int
		snapshot   string
		early      bool // the connector also restarts before the snapshot
	}{
		"blocking":           {partitions: 1, snapshot: "blocking"},
		"incremental":        {partitions: 1, snapshot: "incremental"},
		"before a snapshot":  {partitions: 1, snapshot: "blocking", early: true},
		"several partitions": {partitions: 2, snapshot: "incremental", early: true},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDatabase(t, Options{Partitions: c.partitions}, field("v", intType))
			record := d.message
			repeated := []message{record("c", 1, "", `"v":1`), record("d", 2, `"v":5`, ""), {key: idKey(2)}, record("c", 2, "", `"v":2`)}
			d.fields += field("made", `"type":"int64"`)
			d.lsn++ // for the open transaction
			repeated = append(repeated, record("u", 2, `"v":20,"made":7`, `"v":21,"made":7`))
			for _, m := range repeated {
				d.sentMs = d.ms
				d.produce(c.partitions-1, m.key, m.value)
			}
			if d.rebuild(); c.early {
				d.deliver(c.partitions-1, repeated...)
			}
			first, last := "r/first", "r/last"
			if d.ms++; c.snapshot == "incremental" {
				first, last = "r/incremental", "r/incremental"
			}
			d.deliver(0, record(first, 1, "", `"v":10,"made":7`), record(last, 2, "", `"v":21,"made":7`))
			d.publish()
			d.lsn = 3
			for _, m := range append(repeated, record("c", 3, "", `"v":3,"made":8`)) {
				m.ms = d.ms + 5000
				d.deliver(c.partitions-1, m)
				d.commit()
			}
			d.expect("{id: 1, v: 10, made: 7}", "{id: 2, v: 21, made: 7}", "{id: 3, v: 3, made: 8}")

			d.lsn, d.ms = 0, d.ms+9000 // The database is restored from a backup.
			d.fields += field("more", `"type":"int64"`)
			m := record("c", 4, "", `"v":4,"made":8,"more":9`)
			d.refuses(m.key, m.value, `"more"`)
		})
	}
}

func TestRepeatThatNoPositionShows(t *testing.T) {
	for name, edit := range map[string][2]string{"another connector": {`"lsn"`, `"scn"`}, "another server": {`"lsn":`, `"lsn":70`}} {
		t.Run(name, func(t *testing.T) {
			d := newDatabase(t, onePartitionOnly, field("v", intType))
			repeated := d.send("c", 1, "", `"v":1`)
			d.send("c", 2, "", `"v":2`)
			d.rebuild()
			d.send("r/incremental", 1, "", `"v":10`)
			d.publish()
			d.refuses(repeated.key, strings.ReplaceAll(repeated.value, edit[0], edit[1]), "may repeat")
			d.expect("{id: 1, v: 10}")
		})
	}
}

// Canal also repeats the updates that the rebuild has read.
func TestCanalRepeatsRebuild(t *testing.T) {
	h := newHarnessWith(t, Canal(""), onePartitionOnly)
	binlog := []string{wrote("INSERT", 1, 1, 7), wrote("INSERT", 1, 2, 7), wrote("DELETE", 2, 2, 70), wrote("UPDATE", 9, 1, 71)}
	h.rebuild()
	h.add("", binlog[3])
	h.publish()
	for _, m := range binlog {
		h.add("", m)
	}
	h.expect("{id: 1, v: 71}")
}

// The row is deleted twice in the second in which the rebuild begins.
func TestCanalDeletesAgain(t *testing.T) {
	h := newHarnessWith(t, Canal(""), onePartitionOnly)
	deletion := wrote("DELETE", 1, 1, 7)
	h.add("", deletion)
	h.rebuild()
	h.add("", wrote("INSERT", 1, 1, 7))
	h.add("", deletion)
	h.expect()
}

// A column takes another's place within the second in which it was added.
func TestRepeatedReplacement(t *testing.T) {
	row := func(kind string, second int, types, data, old string) string {
		return strings.Replace(flat(kind, second, "int", data, old), `"v":"int"`, types, 1)
	}
	binlog := []string{
		wrote("INSERT", 1, 1, 3),
		ddl("ALTER", 5, "ALTER TABLE orders ADD w int"),
		row("UPDATE", 5, `"v":"int","w":"int"`, `[{"id":"1","v":"3","w":"30"}]`, `[{"w":null}]`),
		ddl("ALTER", 5, "ALTER TABLE orders DROP v, CHANGE w v int"),
		wrote("INSERT", 5, 2, 40),
	}
	for restart := range binlog {
		h := newHarnessWith(t, Canal(""), onePartitionOnly)
		for _, m := range slices.Concat(binlog, binlog[restart:], binlog[restart:]) {
			h.add("", m)
		}
		h.expect("{id: 1, v: 30}", "{id: 2, v: 40}")
	}
}

// A binary log has the start of a statement, which may have waited for a later one.
func TestBinaryLogSupersedesByPosition(t *testing.T) {
	d := newDatabase(t, Options{Partitions: 1, Rebuilding: true}, field("v", intType))
	start := d.ms
	at := func(ms int64, op string, id int, row string) message {
		d.ms = start + ms
		m := d.message(op, id, "-", row)
		m.ms, m.value = start, strings.NewReplacer(
			`"field":"lsn"}`, `"field":"pos"},{"type":"string","field":"file"}`, `"lsn":`, `"file":"binlog.000001","pos":`).Replace(m.value)
		return m
	}
	holder, waiter := at(0, "u", 1, `"v":1`), at(-9000, "u", 1, `"v":2`)
	d.deliver(0, at(0, "r/first", 1, `"v":2`), at(0, "r/last", 2, `"v":2`), holder, waiter, at(-9000, "u", 2, `"v":3`))
	d.lsn = 0 // Another server has taken over.
	d.deliver(0, at(5000, "c", 3, `"v":4`))
	d.expect("{id: 1, v: 2}", "{id: 2, v: 3}", "{id: 3, v: 4}")
}

func TestDroppedColumnWithoutSchemas(t *testing.T) {
	d := decoder()
	h := newHarnessWith(t, Debezium(d), onePartitionOnly)
	send := func(op string, id int, before, after string) {
		h.add(fmt.Sprintf(`{"id":%d}`, id), fmt.Sprintf(`{"before":%s,"after":%s,"source":{"ts_ms":%d},"op":%q}`, before, after, h.offset+1, op))
	}
	send("c", 1, "null", `{"id":1,"v":1,"w":5}`)
	send("c", 2, "null", `{"id":2,"v":1,"w":"five"}`)
	send("c", 3, "null", `{"id":3,"v":1,"w":5}`)
	h.commit()
	send("u", 1, `{"id":1,"v":1}`, `{"id":1,"v":2}`)
	send("u", 2, `{"id":2,"v":1}`, `{"id":2,"v":2}`)
	h.expect("{id: 1, v: 2, w: null, _extra: null}", "{id: 2, v: 2, w: null, _extra: null}", "{id: 3, v: 1, w: 5, _extra: null}")
	send("u", 3, `{"id":3,"v":1,"w":null}`, `{"id":3,"v":2,"w":null}`) // It was added again.
	h.differs(`"w"`)
}

func TestRepeatedSnapshotIsReadFromItsEnd(t *testing.T) {
	d := newDatabase(t, Options{Partitions: 2, Rebuilding: true}, "")
	d.deliver(0, d.message("r/first", 1, "", ""), d.message("r/true", 9, "", ""))
	d.commit()
	d.ms += 5000
	first, last := d.message("r/first", 1, "", ""), d.message("r/last", 2, "", "")
	d.deliver(1, last)
	d.deliver(0, first, d.message("r/true", 3, "", ""), first) // with a producer's retry
	d.expect("{id: 1}", "{id: 2}", "{id: 3}")
}

// With LogAppendTime, a retried record has a later timestamp than the original.
func TestSnapshotRowIsRetried(t *testing.T) {
	for _, schemas := range []bool{true, false} {
		d := newDatabase(t, onePartitionOnly, "")
		var m message
		for id, op := range []string{"r/first", "r/true"} {
			m = d.message(op, id, "", "")
			m.ms += int64(id) * 5000
			m.value = strings.NewReplacer(`"field":"op"}`, `"field":"op"},{"type":"int64","field":"ts_ms"}`, `"op":`, fmt.Sprintf(`"ts_ms":%d,"op":`, m.ms-3)).Replace(m.value)
			if _, payload, _ := strings.Cut(m.value, `"payload":`); !schemas {
				m.value = strings.TrimSuffix(payload, "}")
			}
			d.deliver(0, m)
			d.commit()
		}
		m.ms += 30_000
		d.deliver(0, m)
		if d.commit(); len(d.files) != 2 || d.files[0].Rows+d.files[1].Rows != 2 {
			t.Errorf("schemas: %t: the table has %d files for two rows", schemas, len(d.files))
		}
	}
}

// The rows of an incremental snapshot may lack a time in the source.
func TestMigrationDuringRebuildPauses(t *testing.T) {
	for _, timed := range []bool{true, false} {
		d := newDatabase(t, Options{Partitions: 1, Rebuilding: true}, "")
		row := d.message("r/incremental", 1, "", "")
		if !timed {
			row.value = strings.Replace(row.value, fmt.Sprint(d.ms), "0", 1)
		}
		d.deliver(0, row)
		d.fields, d.ms = field("made", `"type":"int64"`), d.ms+5000
		m := d.message("c", 2, "", `"made":7`)
		d.refuses(m.key, m.value, `"made"`)
	}
}

// A tombstone has no place in the database's log, so it shares the fate of its key's delete.
func TestTombstonesAfterRebuild(t *testing.T) {
	rebuilt := func(t *testing.T) (d *database, deletion, insertion message) {
		d = newDatabase(t, onePartitionOnly, field("v", intType))
		deletion = d.send("d", 1, `"v":1`, "")
		d.add(idKey(1), "")
		insertion = d.send("c", 1, "", `"v":2`)
		d.rebuild()
		d.send("r/incremental", 1, "", `"v":2`)
		d.send("r/incremental", 2, "", `"v":2`)
		d.publish()
		return d, deletion, insertion
	}
	t.Run("after a transaction marker", func(t *testing.T) {
		d, deletion, insertion := rebuilt(t)
		d.deliver(0, deletion)
		d.commit()
		d.offset++
		d.deliver(0, message{key: idKey(1)}, insertion)
		d.expect("{id: 1, v: 2}", "{id: 2, v: 2}")
	})
	t.Run("a new one after a repeat", func(t *testing.T) {
		for id := 1; id <= 2; id++ {
			d, deletion, insertion := rebuilt(t)
			d.deliver(0, deletion, message{key: idKey(1)}, insertion, message{key: idKey(id)})
			d.expect(fmt.Sprintf("{id: %d, v: 2}", 3-id))
		}
	})
	t.Run("a mirror repeats from there", func(t *testing.T) {
		d, _, insertion := rebuilt(t)
		d.deliver(0, message{key: idKey(1)}, insertion)
		d.expect("{id: 1, v: 2}", "{id: 2, v: 2}")
	})
}
