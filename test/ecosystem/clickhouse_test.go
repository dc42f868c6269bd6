//go:build ecosystem && linux

package ecosystem

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"ottla/test/testenv"
)

// testClickHouse: a materialized view fills a table from a Kafka table, also while a node is down,
// and an INSERT into a Kafka table produces records. chdb is ClickHouse as a library.
func testClickHouse(t *testing.T, c *cluster) {
	env, err := testenv.Pip(t.Context(), "clickhouse", "testdata/clickhouse/requirements.txt")
	must(t, err)
	// The librdkafka in chdb is built without SCRAM.
	as := c.allow(t, plainUser, "--consumer --topic clickhouse.in --group clickhouse", "--operation write --topic clickhouse.out")
	c.ottla(t, "topic create -p 3 clickhouse.in clickhouse.out")
	port := freePort(t)
	p := start(t, exec.Command(filepath.Join(env, "bin", "python"), "testdata/clickhouse/serve.py",
		port, t.TempDir(), render(t, t.TempDir(), "clickhouse/config.xml", as)))
	sql := func(statement string) (string, error) { return post("http://127.0.0.1:"+port, statement) }
	awaitResult := func(query, want string) {
		t.Helper()
		p.await(t, func() error {
			got, err := sql(query)
			return errors.Join(err, equal(query, got, want+"\n"))
		})
	}
	awaitResult("SELECT 1", "1")
	const kafka = "(n UInt32) ENGINE = Kafka('%s', '%s', 'clickhouse', 'JSONEachRow') SETTINGS kafka_flush_interval_ms = 500"
	for _, statement := range []string{
		fmt.Sprintf("CREATE TABLE source "+kafka, c.Bootstrap(), "clickhouse.in"),
		fmt.Sprintf("CREATE TABLE sink "+kafka, c.Bootstrap(), "clickhouse.out"),
		"CREATE TABLE events (n UInt32, part UInt64, position UInt64) ENGINE = MergeTree ORDER BY n",
		"CREATE MATERIALIZED VIEW ingest TO events AS SELECT n, _partition AS part, _offset AS position FROM source",
	} {
		_, err := sql(statement)
		must(t, err)
	}

	// The engine delivers at least once, so a row may be there twice.
	const summary = "SELECT count(), min(n), max(n), countIf(n = 100000 + 3 * position + part) FROM (SELECT DISTINCT * FROM events)"
	values := numbered(`{"n":%d}`, 100_000, 106_000)
	c.produce(t, "clickhouse.in", values[:3000])
	awaitResult(summary, "3000,100000,102999,3000")
	c.withoutLeader(t, "clickhouse.in", func() {
		c.produce(t, "clickhouse.in", values[3000:])
		awaitResult(summary, "6000,100000,105999,6000")
	})
	p.await(t, c.committed(t, "clickhouse", "clickhouse.in", 6000))

	_, err = sql("INSERT INTO sink SELECT DISTINCT n FROM events")
	must(t, err)
	p.await(t, c.holds(t, "clickhouse.out", numbered("{\"n\":%d}\n", 100_000, 106_000)))
}
