package change

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"

	"ottla/internal/table/rows"
)

// alters adds a record of a second, and accepts its error. An empty cause expects none.
func (h *harness) alters(second int, key, value, cause string) {
	h.t.Helper()
	h.offset++
	r := &rows.Record{Offset: h.offset, Timestamp: int64(second) * 1000, Key: []byte(key), Value: []byte(value)}
	if cause == "" {
		h.check(h.feed((*Batch).Add, r))
		h.commit()
		return
	}
	for range 2 { // A refusal leaves no trace in the state.
		if err := h.batch.Add(h.t.Context(), r); !errors.Is(err, ErrCannotApply) || !strings.Contains(err.Error(), cause) {
			h.t.Fatalf("%s: got %v, want %q", value, err, cause)
		}
		h.commit()
	}
	h.check(h.feed((*Batch).Accept, r))
	h.commit()
}

func TestAlteredColumns(t *testing.T) {
	const (
		plain    = `,{"field":"v","type":"int32","optional":true}`
		wide     = `,{"field":"v","type":"int64","optional":true}`
		flag     = `,{"field":"v","type":"boolean","optional":true}`
		filled   = `,{"field":"v","type":"int32","optional":true,"default":7}`
		required = `,{"field":"v","type":"int32","optional":false}`
		other    = `,{"field":"w","type":"int32","optional":true}`
	)
	for name, steps := range map[string][]struct {
		second        int
		fields, cause string
	}{
		"added and widened":      {{1, "", ""}, {3, plain, ""}, {2, "", ""}, {5, wide, ""}, {4, plain, ""}},
		"default":                {{1, "", ""}, {3, filled, ""}, {2, "", ""}, {4, filled, ""}},
		"not null":               {{1, "", ""}, {2, required, "no constant"}},
		"default, read first":    {{3, filled, ""}, {1, "", ""}, {2, "", ""}, {4, filled, ""}},
		"not null, read first":   {{3, required, ""}, {1, "", "no constant"}, {2, "", ""}, {4, required, ""}},
		"other type":             {{1, plain, ""}, {3, flag, "type"}, {2, plain, ""}, {4, flag, ""}, {5, plain, "type"}},
		"other type, read first": {{3, flag, ""}, {1, plain, "type"}, {4, flag, ""}, {2, plain, ""}},
		"renamed":                {{1, plain, ""}, {3, other, "renamed"}, {2, plain, ""}, {4, other, ""}},
		"dropped":                {{1, filled, ""}, {3, "", ""}, {2, filled, ""}, {4, other, ""}, {5, other + plain, "again"}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, Debezium(decoder()))
			for i, s := range steps {
				h.alters(s.second, idKey(i), envelope("c", idField+s.fields, "{}"), s.cause)
			}
		})
	}
}

func TestAddedAvroColumn(t *testing.T) {
	const envelope = `{"type":"record","name":"E","fields":[{"name":"before","type":["null",{"type":"record","name":"V","fields":[
		{"name":"id","type":"int"}%s]}]},{"name":"after","type":["null","V"]},{"name":"op","type":"string"}]}`
	for _, c := range []struct{ field, value, cause string }{
		{`["null","int"],"default":null`, "\x00", ""}, {`["int","null"],"default":7`, "\x02", ""}, {`"int"`, "\x00", "no constant"},
	} {
		h := newHarness(t, Debezium(decoder(fmt.Sprintf(envelope, ""), fmt.Sprintf(envelope, `,{"name":"v","type":`+c.field+`}`))))
		h.alters(1, idKey(1), framed(1, "\x00\x02\x02\x02c"), "")
		h.alters(2, idKey(2), framed(2, "\x00\x02\x04"+c.value+"\x02c"), c.cause)
	}
}

func TestAvroDefaults(t *testing.T) {
	const envelope = `{"type":"record","name":"E","fields":[{"name":"before","type":["null",{"type":"record","name":"V","fields":[
		{"name":"id","type":"int"}%s]}]},{"name":"after","type":["null","V"]},{"name":"op","type":"string"}]}`
	for field, want := range map[string]string{
		`["string","null"],"default":"a"`: `"a"`,
		`[{"type":"bytes","logicalType":"decimal","precision":6,"scale":2},"null"],"default":"\u0000\u0096"`: "1.50",
		`[{"type":"int","connect.name":"io.debezium.time.Date"},"null"],"default":1`:                         "1970-01-02",
	} {
		h := newHarness(t, Debezium(decoder(fmt.Sprintf(envelope, ""), fmt.Sprintf(envelope, `,{"name":"v","type":`+field+`}`))))
		h.alters(1, idKey(1), framed(1, "\x00\x02\x02\x02c"), "")
		h.alters(2, idKey(2), framed(2, "\x00\x02\x04\x02\x02c"), "")
		h.expect("{id: 1, v: "+want+"}", "{id: 2, v: null}")
	}
}

// Canal sends DDL to one partition, so the rows around it are read in any order.
func TestCanalDDL(t *testing.T) {
	old := flat("INSERT", 1, "int", `[{"id":"1"}]`, "null")
	messages := map[rune]string{
		'o': old, 'n': strings.Replace(old, `"mysqlType":{`, `"mysqlType":{"W":"int",`, 1),
		'a': ddl("ALTER", 1, "ALTER TABLE orders ADD w int DEFAULT (rand())"),
		'r': strings.Replace(ddl("RENAME", 1, "RENAME TABLE `orders` TO gone, ghost TO `orders`"), `"table":"orders"`, `"table":"gone"`, 1),
		'x': otherTable(ddl("RENAME", 1, "RENAME TABLE users TO gone")),
	}
	for order, pausesAt := range map[string]int{"oan": 1, "ona": 2, "aon": 1, "ano": 2, "nao": 2, "noa": 2, "ana": -1, "nan": -1, "roxr": 3} {
		t.Run(order, func(t *testing.T) {
			h := newHarness(t, Canal(""))
			for i, m := range order {
				h.alters(1, "", messages[m], map[int]string{pausesAt: pick(m == 'r', "older rows", "replaced")}[i])
			}
		})
	}
}

func TestAlterations(t *testing.T) {
	for clauses, want := range map[string]string{
		"ADD coupon VARCHAR(20) AFTER customer, MODIFY quantity BIGINT NOT NULL, MODIFY price DECIMAL(20,2)":       "coupon",
		"ADD a int DEFAULT NULL COMMENT 'it''s not null' /* default 1 */, ADD `default` int -- as x":               "a default",
		"ADD CONSTRAINT c CHECK (a IS NOT NULL), ALTER a SET DEFAULT 1, RENAME INDEX a TO b, ADD, ADD (":           "",
		"ADD COLUMN IF NOT EXISTS a int, ADD COLUMN `B` decimal(9,2) DEFAULT -1.5, ADD 名 int NOT NULL":             "a B=-1.50 名=0",
		"ADD (a enum('x,',')') DEFAULT ')', b int, c int AS (b+1)), ADD d int /*!50100 DEFAULT 1 */":               `a=")" b c=? d=1`,
		"ADD a text DEFAULT 'Yes', ADD b bool DEFAULT TRUE, ADD c enum('X','y') NOT NULL, ADD d char NOT NULL":     `a="Yes" b=1 c="X" d=""`,
		"ADD a datetime DEFAULT now(), ADD b text DEFAULT 'it''s', ADD c int DEFAULT 1.5, ADD d int DEFAULT (1+1)": "a=? b=? c=? d=?",
		"DROP Price, CHANGE Cents Price int, RENAME COLUMN `a` TO `b`":                                             "Cents>Price a>b",
	} {
		renames, added := alterations(sqlTokens([]byte("ALTER TABLE t " + clauses)))
		var got []string
		for _, r := range renames {
			got = append(got, r.from+">"+r.to)
		}
		for _, a := range added {
			if a.value.Valid {
				a.name += "=" + a.typ.Format(a.value)
			} else if a.filled {
				a.name += "=?"
			}
			got = append(got, a.name)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %s", clauses, got, cmp.Or(want, "none"))
		}
	}
}

func TestConvertedColumns(t *testing.T) {
	const millis, micros = `"type":"int64","name":"io.debezium.time.Timestamp"`, `"type":"int64","name":"io.debezium.time.MicroTimestamp"`
	for _, c := range []struct{ from, to, cause string }{
		{"datetime(6)", "datetime", "converted"}, {"datetime", "DATETIME(3)", ""}, {"datetime", "timestamp", "converted"},
		{"time(3)", "time(1)", "converted"}, {"time", "bigint", "converted"}, {"int(11)", "BIGINT", ""},
		{"double", "float", "converted"}, {"float", "double", ""}, {"double", "double(9,2)", "converted"},
		{"decimal(65,30)", "decimal(65,2)", "converted"}, {"decimal(10,2)", "NUMERIC(20, 2)", ""},
		{"varchar(9)", "char(9)", "converted"}, {"char(9)", "text", ""}, {"text", "json", "converted"},
		{"binary(2)", "binary(4)", "converted"}, {"enum('a')", "enum('a','b')", ""},
		{micros, millis, "converted"}, {millis, micros, ""}, {`"type":"double"`, `"type":"float"`, "converted"},
	} {
		for _, seconds := range [][]int{{1, 3, 2, 4}, {3, 1, 4, 2}} { // The statement follows second 2.
			t.Run(fmt.Sprint(c, seconds), func(t *testing.T) {
				format := Canal("")
				message := func(second int, v string) string { return flat("INSERT", second, v, `[{"id":"1"}]`, "null") }
				if c.from[0] == '"' {
					format = Debezium(decoder())
					message = func(_ int, v string) string { return envelope("c", idField+`,{"field":"v",`+v+`}`, "{}") }
				}
				h := newHarness(t, format)
				for i, second := range seconds {
					h.alters(second, idKey(1), message(second, []string{c.from, c.to}[second/3]), map[int]string{1: c.cause}[i])
				}
			})
		}
	}
}

func TestConvertedAvroColumn(t *testing.T) {
	const envelope = `{"type":"record","name":"E","fields":[{"name":"after","type":["null",{"type":"record","name":"V","fields":[
		{"name":"v","type":["null",{"type":"long","connect.name":"io.debezium.time.%s"}]}]}]},{"name":"op","type":"string"}]}`
	h := newHarness(t, Debezium(decoder(fmt.Sprintf(envelope, "MicroTimestamp"), fmt.Sprintf(envelope, "Timestamp"))))
	h.alters(1, idKey(1), framed(1, "\x02\x00\x02c"), "")
	h.alters(2, idKey(2), framed(2, "\x02\x00\x02c"), "converted")
}

// No row lacks the column, so only the statement shows that its values are gone.
func TestColumnIsAddedAgainAtOnce(t *testing.T) {
	h := newHarness(t, Canal(""))
	h.alters(2, "", flat("INSERT", 2, "int", `[{"id":"1","v":"7"}]`, "null"), "")
	h.alters(2, "", ddl("ALTER", 2, "ALTER TABLE orders ADD v int"), "") // from another partition
	h.alters(3, "", ddl("ALTER", 3, "ALTER TABLE orders ADD IF NOT EXISTS v int"), "")
	again := ddl("ALTER", 4, "ALTER TABLE orders DROP v, ADD v int")
	h.alters(4, "", again, "added again")
	h.alters(4, "", again, "") // repeated
}

// The column w is added, filled in some rows, and takes the name of v. Row 3 is read late.
func TestReplacedColumn(t *testing.T) {
	v, x, w := field("v", intType), field("x", textType), field("w", intType)
	begin := func(t *testing.T) (d *database, late message) {
		d = newDatabase(t, Options{Partitions: 2}, v+x)
		d.send("c", 1, "", `"v":1`)
		late, d.fields = d.message("c", 3, "", `"v":3`), v+x+w
		d.send("u", 1, `"v":1`, `"v":1,"w":10`)
		d.send("c", 2, "", `"v":2,"w":20`)
		return d, late
	}
	for _, between := range []bool{false, true} {
		t.Run(fmt.Sprint("a row between the statements: ", between), func(t *testing.T) {
			d, late := begin(t)
			repeated := d.send("u", 1, `"v":1,"w":10`, `"v":5,"w":10`)
			if between {
				d.fields = x + w
				d.send("u", 1, `"w":10`, `"w":10`)
			}
			d.fields = x + v
			update := d.send("u", 1, `"v":10`, `"v":11`)
			d.deliver(1, late)
			d.deliver(0, repeated, update)
			d.expect("{id: 1, x: null, v: 11}", "{id: 2, x: null, v: 20}", "{id: 3, x: null, v: null}")
		})
	}
	t.Run("refuted", func(t *testing.T) { // v was moved, and w dropped.
		d, _ := begin(t)
		d.commit()
		d.fields = x + v
		d.send("u", 1, `"v":1`, `"v":2`)
		d.differs(`"v"`)
	})
	t.Run("unconfirmed", func(t *testing.T) {
		d, _ := begin(t)
		d.fields, d.ms = x+v, d.ms+1
		m := d.message("c", 4, "", `"v":40`)
		d.refuses(m.key, m.value, "renamed")
	})
}
