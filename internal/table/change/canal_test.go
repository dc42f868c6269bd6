package change

import (
	"errors"
	"fmt"
	"math/rand/v2"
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
	h := newHarness(t, Canal(""))
	h.add("", ddl("ERASE", 5, "DROP TABLE IF EXISTS orders"))
	insert := flat("INSERT", 5, "text", `[{"id":"1","v":"a"},{"id":"2","v":null},{"id":"7","v":"c"},{"id":"8"}]`, "null")
	h.add("", insert)
	h.add("", flat("QUERY", 5, "", "null", "null"))
	h.expect(`{id: 1, v: "a"}`, `{id: 2, v: null}`, `{id: 7, v: "c"}`, `{id: 8, v: null}`)

	h.add("", flat("UPDATE", 5, "text", `[{"id":"3","v":null},{"id":"2","v":"a"},{"id":"7","v":"d"}]`, `[{"id":"2"},{"id":"1"},{"id":"7","v":"c"}]`))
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

// randomBinlog changes a map, and returns the changes as Canal partitions them. Some are repeated,
// as after a restart. No row returns to a key unchanged within a second: see TestKeyChangedBack.
func randomBinlog(r *rand.Rand, model map[int]int) (partitions [3][]string) {
	var sent [len(partitions)]int // at Canal's last checkpoint
	second, left := 1, map[[3]int]bool{}
	send := func(kind string, id int, old string) {
		p := &partitions[id%len(partitions)]
		*p = append(*p, flat(kind, second, "int", fmt.Sprintf(`[{"id":"%d","v":"%d"}]`, id, model[id]), old))
	}
	for step := 1; step <= 150; step++ {
		second += r.IntN(10) / 9
		switch id, to := r.IntN(12), r.IntN(12); {
		case model[id] == 0:
			model[id] = step
			send("INSERT", id, "null")
		case model[to] == 0 && !left[[3]int{to, model[id], second}]:
			model[to], left[[3]int{id, model[id], second}] = model[id], true
			delete(model, id)
			send("UPDATE", to, fmt.Sprintf(`[{"id":"%d"}]`, id))
		case r.IntN(2) == 0:
			send("DELETE", id, "null")
			delete(model, id)
		default:
			old := fmt.Sprintf(`[{"v":"%d"}]`, model[id])
			model[id] = step
			send("UPDATE", id, old)
		}
		if n := r.IntN(30); n < 3 {
			for i, p := range partitions {
				if n == 0 {
					partitions[i] = append(p, p[sent[i]:]...)
				}
				sent[i] = len(partitions[i])
			}
		}
	}
	return partitions
}

func TestCanalAgainstMap(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r, model, h := rand.New(rand.NewPCG(seed, 0)), map[int]int{}, newHarness(t, Canal(""))
			partitions := randomBinlog(r, model)
			for len(partitions[0])+len(partitions[1])+len(partitions[2]) > 0 {
				p := r.IntN(len(partitions))
				for range min(r.IntN(30), len(partitions[p])) {
					h.check(h.try(p, "", partitions[p][0]))
					partitions[p] = partitions[p][1:]
				}
				if r.IntN(2) == 0 {
					h.commit()
				}
			}
			var want []string
			for id, v := range model {
				want = append(want, fmt.Sprintf("{id: %d, v: %d}", id, v))
			}
			h.expect(want...)
		})
	}
}

func TestKeyChangedBack(t *testing.T) {
	for _, c := range []struct {
		partition, second int
		want              error
	}{{0, 1, nil}, {1, 2, nil}, {1, 1, errCircularMoves}} {
		h := newHarness(t, Canal(""))
		h.add("", flat("INSERT", 1, "int", `[{"id":"1"}]`, "null"))
		h.check(h.try(c.partition, "", flat("UPDATE", 1, "int", `[{"id":"2"}]`, `[{"id":"1"}]`)))
		h.add("", flat("UPDATE", c.second, "int", `[{"id":"1"}]`, `[{"id":"2"}]`))
		if _, err := h.apply(); !errors.Is(err, c.want) {
			t.Errorf("%+v: %v", c, err)
		} else if err == nil {
			h.expect("{id: 1, v: null}")
		}
	}
}

func TestWaitingMovesAreBounded(t *testing.T) {
	h := newHarness(t, Canal(""))
	for id := 1; id <= maxMoves+1; id++ {
		h.add("", flat("UPDATE", 1, "int", fmt.Sprintf(`[{"id":"%d"}]`, id), fmt.Sprintf(`[{"id":"%d"}]`, -id)))
	}
	for _, c := range []struct {
		partitions int
		sentMs     int64
		want       error
	}{{1, 0, nil}, {2, moveMs, errTooManyMoves}, {2, moveMs + 1, nil}} {
		h.sentMs, h.batch.options.Partitions = c.sentMs, c.partitions
		h.add("", flat("INSERT", 3600, "int", `[{"id":"0"}]`, "null"))
		if result, err := h.apply(); !errors.Is(err, c.want) || len(result.Table.State.Moves) > 0 {
			t.Errorf("%+v: %d moves wait: %v", c, len(result.Table.State.Moves), err)
		}
	}
}
