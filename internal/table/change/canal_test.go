package change

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
)

// flat returns a change of shop.orders, whose columns are id and v.
func flat(kind string, second int, declaration, data, old string) string {
	return fmt.Sprintf(`{"data":%s,"database":"shop","es":%d000,"gtid":"","id":3,"isDdl":false,"mysqlType":{"id":"bigint(20)","v":%q},`+
		`"old":%s,"pkNames":["id"],"sql":"","table":"orders","ts":1,"type":%q}`, data, second, declaration, old, kind)
}

func ddl(kind string, second int, sql string) string {
	return fmt.Sprintf(`{"data":null,"database":"shop","es":%d000,"isDdl":true,"mysqlType":null,"sql":%q,"table":"orders","type":%q}`, second, sql, kind)
}

func otherTable(message string) string { return strings.ReplaceAll(message, "orders", "users") }

func TestCanal(t *testing.T) {
	h := newHarnessWith(t, Canal(""), onePartitionOnly)
	h.add("", ddl("ERASE", 5, "DROP TABLE IF EXISTS orders"))
	insert := flat("INSERT", 5, "text", `[{"id":"1","v":"a"},{"id":"2","v":null},{"id":"7","v":"c"},{"id":"8"}]`, "null")
	h.add("", insert)
	h.add("", flat("QUERY", 5, "", "null", "null"))
	h.expect(`{id: 1, v: "a"}`, `{id: 2, v: null}`, `{id: 7, v: "c"}`, `{id: 8, v: null}`)

	h.add("", flat("UPDATE", 5, "text", `[{"id":"3","v":null},{"id":"2","v":"a"},{"id":"7","v":"d"}]`, `[{"id":"2"},{"id":"1"},{"id":"7","v":"c"}]`))
	h.options.Partitions = 3
	h.commit()
	h.add("", ddl("ALTER", 6, "ALTER TABLE orders ADD w int"))
	h.add("", strings.Replace(flat("INSERT", 6, "text", `[{"id":"9","w":"1"}]`, "null"), `"mysqlType":{`, `"mysqlType":{"w":"int",`, 1))
	h.add("", flat("DELETE", 5, "text", `[{"id":"8"}]`, "null"))
	h.add("", otherTable(ddl("TRUNCATE", 7, "TRUNCATE orders")))
	drop := otherTable(ddl("ERASE", 7, "DROP TABLE users, NEXT"))
	h.add("", strings.Replace(drop, "NEXT", "archive.orders", 1))
	h.refuses("", strings.Replace(drop, "NEXT", "`orders`", 1), "dropped")
	h.refuses("", ddl("ALTER", 7, strings.Repeat(",", maxDDLBytes+1)), "KiB")
	h.add("", otherTable(ddl("QUERY", 7, "DROP DATABASE archive")))
	h.refuses("", otherTable(ddl("QUERY", 7, "DROP DATABASE IF EXISTS `shop`")), "dropped")
	h.refuses("", ddl("CREATE", 7, "CREATE OR REPLACE TABLE orders (id int)"), "dropped")
	h.refuses("", ddl("TRUNCATE", 7, "TRUNCATE orders"), "truncated")
	h.refuses("", ddl("ALTER", 7, "alter table orders drop partition p1"), "dropped")
	h.refuses("", flat("INSERT", 4, "text", `[{"id":"4"}]`, "null"), "dropped")
	h.refuses("", otherTable(insert), `both "shop.orders" and "shop.users"`)
	h.refuses("", strings.Replace(insert, `["id"]`, "null", 1), "no primary key")
	h.refuses("", flat("DELETE", 7, "text", `[{"id":"7"},{"v":"x"}]`, "null"), "binlog_row_image")
	h.refuses("", "\x10\x01\x18\x07", "flatMessage")
	h.expect(`{id: 2, v: "a", w: null}`, `{id: 3, v: null, w: null}`, `{id: 7, v: "d", w: null}`, `{id: 9, v: null, w: 1}`)

	h = newHarness(t, Canal("shop.users"))
	h.add("", insert)
	h.add("", otherTable(flat("INSERT", 1, "int", `[{"id":"5","v":"6"}]`, "null")))
	h.expect("{id: 5, v: 6}")
}

// An empty want is a refusal.
var mysqlCases = []struct{ declaration, text, want string }{
	{"int(10) unsigned", "4294967295", "4294967295"},
	{"int(11)", "4294967295", ""},
	{"BIGINT UNSIGNED", "18446744073709551615", "18446744073709551615"},
	{"bit(64)", "18446744073709551615", "18446744073709551615"},
	{"DECIMAL(10, 2)", "-12.5", "-12.50"},
	{"decimal(10,2)", "0.001", ""},
	{"decimal(65,30)", "1.000000000000000000000000000001", `"1.000000000000000000000000000001"`},
	{"float", "1.25E2", "125"},
	{"float(53)", "0.1", "0.1"},
	{"date", "1000-01-01", "1000-01-01"},
	{"date", "2026-02-00", "null"},
	{"datetime(6)", "9999-12-31 23:59:59.999999", "9999-12-31T23:59:59.999999"},
	{"timestamp", "0000-00-00 00:00:00", "null"},
	{"timestamp", "2026-01-01", ""},
	{"time(1)", "-838:59:58.5", "-3020398500000"},
	{"time", "12:00", ""},
	{"year(4)", "2026", "2026"},
	{"blob", `\u0000ÿ`, "0x00ff"},
	{"blob", "€", ""},
	{"enum('New','it''s, Paid')", "2", `"it's, Paid"`},
	{"enum('a')", "2", ""},
	{"set('a','b','c')", "5", `"a,c"`},
	{"set('a')", "0", `""`},
	{"json", `[\"\ud83d\ude00\"]`, `"[\"😀\"]"`},
}

func TestMySQLTypes(t *testing.T) {
	for _, c := range mysqlCases {
		h, insert := newHarness(t, Canal("")), flat("INSERT", 1, c.declaration, `[{"id":"1","v":"`+c.text+`"}]`, "null")
		if c.want == "" {
			h.refuses("", insert, `"v" is not of its type`)
			continue
		}
		h.add("", insert)
		h.expect("{id: 1, v: " + c.want + "}")
	}
}

func wrote(kind string, second, id, v int) string {
	return flat(kind, second, "int", fmt.Sprintf(`[{"id":"%d","v":"%d"}]`, id, v), "null")
}

func TestChangedKeyInSeveralPartitions(t *testing.T) {
	move := func(from int) string {
		return flat("UPDATE", 5, "int", fmt.Sprintf(`[{"id":"%d","v":"7"}]`, 10+from), fmt.Sprintf(`[{"id":"%d"}]`, from))
	}
	h := newHarness(t, Canal(""))
	h.check(errors.Join(h.try(1, "", wrote("INSERT", 1, 1, 7)), h.try(2, "", wrote("INSERT", 1, 2, 7))))
	h.refuses("", move(1), "one partition")
	h.options.Inexact = true
	h.expect("{id: 1, v: 7}", "{id: 2, v: 7}")
	h.add("", move(1))
	h.add("", move(2))
	h.expect("{id: 11, v: 7}", "{id: 12, v: 7}")
}

// A move that an older table still waits with could leave the row of its old key.
func TestStoredMoves(t *testing.T) {
	for stored, pauses := range map[string]bool{`{"moves":[{"k":"1","d":true}],"reuses":[{"r":"2"}]}`: false, `{"moves":[{"k":"1"}]}`: true} {
		h := newHarness(t, Canal(""))
		h.check(json.Unmarshal([]byte(stored), &h.table.State))
		h.begin()
		if h.add("", wrote("INSERT", 1, 1, 7)); pauses {
			h.differs("one partition")
			h.batch.options.Inexact = true
		}
		if h.expect("{id: 1, v: 7}"); h.table.State.Moves != nil {
			t.Errorf("%s: the moves stay", stored)
		}
	}
}
