package change

import (
	"fmt"
	"strings"
	"testing"

	"ottla/internal/table/rows"
)

// rebuild begins with an empty table, as a rebuild does.
func (h *harness) rebuild() {
	h.files, h.table, h.options.Rebuilding = nil, Table{}, true
	h.table.Schema, h.table.LastID = NewSchema()
	h.begin()
}

func (h *harness) publish() {
	h.options.Rebuilding = false
	h.commit()
}

// The migration has multiplied v, and added a column with values.
func TestRepeatsFromBeforeRebuild(t *testing.T) {
	for _, c := range []struct {
		partitions int
		snapshot   string
		early      bool // the connector also restarts before the snapshot
	}{{1, "blocking", false}, {2, "blocking", false}, {1, "incremental", false}, {2, "incremental", false}, {1, "blocking", true}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			d := newDatabase(t, Options{Partitions: c.partitions}, field("v", intType))
			repeated := []message{d.send("c", 1, "", `"v":1`), d.send("d", 2, `"v":5`, ""), {key: idKey(2)}, d.send("c", 2, "", `"v":2`)}
			d.fields += field("made", `"type":"int64"`)
			d.ms += 2000
			repeated = append(repeated, d.message("u", 2, `"v":20,"made":7`, `"v":21,"made":7`))
			if d.rebuild(); c.early {
				d.deliver(0, repeated...)
			}
			d.ms += 2000
			first, last := "r/first", "r/last"
			if c.snapshot == "incremental" {
				d.send("u", 2, `"v":21,"made":7`, `"v":21,"made":7`)
				first, last = "r/incremental", "r/incremental"
			}
			open := d.message("c", 3, "", `"v":3,"made":8`) // Its transaction ends after the snapshot's start.
			open.value = strings.Replace(open.value, fmt.Sprint(d.ms), fmt.Sprint(d.ms+2001), 1)
			d.ms += 2000
			d.deliver(0, d.message(first, 1, "", `"v":10,"made":7`), d.message(last, 2, "", `"v":21,"made":7`))
			d.publish()
			for _, m := range append(repeated, open) {
				m.ms = d.ms + 5000
				d.deliver(c.partitions-1, m)
				d.commit()
			}
			d.expect("{id: 1, v: 10, made: 7}", "{id: 2, v: 21, made: 7}", "{id: 3, v: 3, made: 8}")
		})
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

func TestRepeatedStatements(t *testing.T) {
	for kind, sql := range map[string]string{"RENAME": "RENAME TABLE loaded TO orders", "ALTER": "ALTER TABLE orders DROP PARTITION p1"} {
		before, statement, after := wrote("INSERT", 1, 1, 7).message, ddl(kind, 2, sql), wrote("INSERT", 100, 2, 8).message
		t.Run(kind+" after a rebuild", func(t *testing.T) {
			h := newHarnessWith(t, Canal(""), Options{Partitions: 1, Rebuilding: true})
			h.add("", after)
			h.publish()
			h.add("", wrote("INSERT", 3, 3, 9).message) // It has run since long before the rebuild.
			h.expect("{id: 2, v: 8}", "{id: 3, v: 9}")
			h.refuses("", statement, "source table")
		})
		t.Run(kind+" after it was skipped", func(t *testing.T) {
			h := newHarnessWith(t, Canal(""), onePartitionOnly)
			h.add("", before)
			h.refuses("", statement, "source table")
			h.check(h.feed((*Batch).Accept, &rows.Record{Offset: h.offset, Value: []byte(statement)}))
			h.commit()
			h.add("", statement)
			h.refuses("", ddl(kind, 3, sql), "source table")
		})
	}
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

func TestRepeatedTruncationOfOneSource(t *testing.T) {
	h := newHarnessWith(t, Debezium(decoder()), onePartitionOnly)
	const truncation = `{"source":{"ts_ms":2,"table":"west"},"op":"t"}`
	h.add(`{"id":1}`, `{"after":{"id":1},"source":{"ts_ms":1,"table":"east"},"op":"c"}`)
	h.refuses("", truncation, "several")
	h.check(h.feed((*Batch).Accept, &rows.Record{Offset: h.offset, Value: []byte(truncation)}))
	h.add("", truncation)
	h.expect("{id: 1, _extra: null}")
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
