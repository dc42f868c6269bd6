//go:build interop && pipelines

package interop

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
)

var changesSeed = flag.Uint64("seed", 1, "of the database's changes in the tests of current-state tables")

// TestTableOfDebezium has a table follow a database through Debezium, with the documented settings.
// The worker writes at least once.
func TestTableOfDebezium(t *testing.T) {
	c, p := startCapture(t), &pipeline{}
	p.jars, p.classes = programs(t, "debezium", workerSource(t))
	config := debeziumConfig(c.shop, c.site.bootstrap())
	maps.Copy(config, map[string]string{
		"exactly.once.support": "requested", "topic.creation.default.replication.factor": "3",
		"decimal.handling.mode": "precise", "bigint.unsigned.handling.mode": "precise",
	})
	c.follow(t, "debezium", func() (kill func()) {
		w := c.site.startWorker(t, p)
		w.succeeds(t, "PUT", "/connectors/orders/config", config, new(any))
		w.running(t, "orders", 1)
		return w.kill
	})
}

// TestTableOfCanal does the same through Canal, in three partitions. So a changed key pauses it.
func TestTableOfCanal(t *testing.T) {
	c, position := startCapture(t), t.TempDir()
	p := &pipeline{flags: []string{"-Dlogback.configurationFile=pipelines/canal/logback.xml"}}
	p.jars, p.classes = programs(t, "canal")
	c.follow(t, "canal", func() (kill func()) {
		server := p.java(t, "CanalServer", c.site.bootstrap(), captureTopic, fmt.Sprint(c.shop.port), position)
		return func() { dies(server) }
	})
}

const captureTopic, captureTable = "db.shop.orders", "db_shop_orders"

// A capture is a database with random changes, and a cluster that keeps them as a table.
type capture struct {
	lake
	site      *site
	shop      *shop
	random    *rand.Rand
	columns   []shopColumn // besides id and note
	keepsKeys bool
	serial    int // of the last statement. It is in the note of each row that this wrote
}

// A shopColumn is a column of the orders.
type shopColumn struct {
	name    string
	values  []string // in SQL
	printed string   // the expression that gives the engines' text, if the name does not
}

func startCapture(t *testing.T) *capture {
	t.Helper()
	c := &capture{random: rand.New(rand.NewPCG(*changesSeed, 0)), lake: lake{engines: startEngines(t), namespace: "ottla"}}
	c.shop, c.site = startShop(t), startSite(t, "ottla.table.store.url=file://"+t.TempDir())
	c.url = "http://" + c.site.consoles[0] + "/iceberg"
	if _, err := c.site.admin.CreateTopic(t.Context(), 3, 3, nil, captureTopic); err != nil {
		t.Fatal(err)
	}
	c.shop.sql(t, `ALTER TABLE orders ADD big BIGINT UNSIGNED, ADD small INT UNSIGNED DEFAULT 7, ADD exact DECIMAL(38,10), ADD ratio DOUBLE,
		ADD due DATE, ADD placed DATETIME(6), ADD paid TIMESTAMP(6) NULL, ADD took TIME(6), ADD token VARBINARY(8), ADD state ENUM('new','sent')`)
	c.columns = []shopColumn{
		{name: "customer", values: []string{"'客户'", "''", `'"é" 🙂'`}},
		{name: "quantity", values: []string{"-2147483648", "0", "2147483647"}},
		{name: "price", values: []string{"-0.01", "4", "99999999.99"}},
		{name: "big", values: []string{"0", "9223372036854775808", "18446744073709551615"}},
		{name: "small", values: []string{"DEFAULT", "4294967295"}},
		{name: "exact", values: []string{"0.0000000001", "-9999999999999999999999999999.9999999999"}},
		{name: "ratio", values: []string{"-0.1", "3.141592653589793"}},
		{name: "due", values: []string{"'1969-12-31'", "'2024-02-29'"}},
		{name: "placed", values: []string{"'1969-12-31 23:59:59.999999'", "'2100-01-01'"}},
		{name: "paid", values: []string{"'2024-10-06 01:02:03.000450'", "'1970-01-01 00:00:01'"}},
		{name: "took", values: []string{"'00:00:00.000001'", "'838:59:59'"}, printed: "ROUND(TIME_TO_SEC(took) * 1000000)"},
		{name: "token", values: []string{"x'FF0080'", "''"}, printed: "HEX(token)"},
		{name: "state", values: []string{"'new'", "'sent'"}},
	}
	return c
}

// follow changes the database while the connector, the table's writer and the other nodes are
// killed in turn. After each of these the table must equal the database's.
func (c *capture) follow(t *testing.T, mode string, startConnector func() (kill func())) {
	c.site.table(t, "create", captureTopic, "--mode", mode, "--interval", "1s", "--yes")
	c.keepsKeys = mode == "canal"
	c.change(t)
	kill := startConnector()
	c.same(t, "the start")

	// This precedes ALTER TABLE: Canal without a schema history cannot read again across it.
	c.change(t)
	kill()
	c.change(t)
	kill = startConnector()
	defer kill()
	c.same(t, "the connector's restart")

	writer := c.site.tableStatus(t, captureTable).Writer
	for i := range int32(3) {
		id := (writer-1+i)%3 + 1
		c.change(t)
		c.site.killNode(t, id, captureTopic, func() {
			c.url = "http://" + c.site.consoles[id%3] + "/iceberg"
			c.change(t)
			if id == writer {
				c.same(t, "the writer's death")
				c.alter(t)
				c.change(t)
			}
		})
		c.change(t)
		c.same(t, fmt.Sprint("the restart of node ", id))
	}
	if c.keepsKeys {
		c.shop.sql(t, "UPDATE orders SET id = -1 ORDER BY id LIMIT 1")
		c.site.awaitTable(t, captureTable, func(s tableStatus) string { return firstDifference(s.Cause, "bad_record") })
	}
}

func (c *capture) alter(t *testing.T) {
	t.Helper()
	c.shop.sql(t, "ALTER TABLE orders ADD coupon VARCHAR(20) AFTER customer, MODIFY quantity BIGINT, MODIFY price DECIMAL(20,2)")
	c.columns[1].values = append(c.columns[1].values, "-9223372036854775808")
	c.columns[2].values = append(c.columns[2].values, "999999999999999999.99")
	c.columns = append(c.columns, shopColumn{name: "coupon", values: []string{"'spring'"}})
}

// change runs random inserts, updates, deletes and changes of keys. Keys are used again.
func (c *capture) change(t *testing.T) {
	t.Helper()
	const keys = 400
	var statements []string
	for range 120 {
		c.serial++
		set, id := fmt.Sprintf("note = 'n%d'", c.serial), c.random.IntN(keys)
		for _, column := range c.columns {
			if i := c.random.IntN(len(column.values) + 2); i < len(column.values) {
				set += ", " + column.name + " = " + column.values[i]
			} else if i == len(column.values) {
				set += ", " + column.name + " = NULL"
			}
		}
		some := fmt.Sprintf("WHERE id >= %d ORDER BY id LIMIT %d", id, 1+c.random.IntN(3))
		statement := fmt.Sprintf("INSERT INTO orders SET id = %d, %s ON DUPLICATE KEY UPDATE %[2]s", id, set)
		switch c.random.IntN(10) {
		case 0:
			statement = "DELETE FROM orders " + some
		case 1:
			if !c.keepsKeys {
				statement = fmt.Sprintf("UPDATE IGNORE orders SET id = %d, %s %s", c.random.IntN(keys), set, some)
			}
		case 2, 3:
			statement = "UPDATE orders SET " + set + " " + some
		}
		statements = append(statements, statement)
	}
	c.shop.sql(t, strings.Join(statements, ";"))
}

// same waits until the table has each row's last change, and compares all columns.
func (c *capture) same(t *testing.T, after string) {
	t.Helper()
	c.await(t, c.site.broker, captureTable, "id,note", c.shop.sql(t, "SELECT id, note FROM orders"))
	names, printed := "id", "id"
	for _, column := range c.columns {
		names += "," + column.name
		printed += "," + cmp.Or(column.printed, column.name)
	}
	for _, where := range []string{"true", "id >= 200", "quantity < 0", "price > 4.00", "small IS NULL"} {
		c.check(t, captureTable, names+",note", where, c.shop.sql(t, "SELECT "+printed+", note FROM orders WHERE "+where))
	}
	t.Logf("compared after %d statements and %s", c.serial, after)
}
