//go:build interop && pipelines

package interop

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/test/testenv"
)

// engines are the programs that read Iceberg tables.
type engines struct {
	s3Port int
	python *toolbox // PyIceberg, chdb and DuckDB
	java   *toolbox // Iceberg's library; nil before startJava
	spark  *toolbox // nil before startSpark
}

// startEngines starts those in Python. It gives all later processes of the test keys and an S3
// endpoint on the loopback address, so that none falls back to Amazon's.
func startEngines(t *testing.T) *engines {
	t.Helper()
	env, err := testenv.Pip(t.Context(), "table-readers", "pipelines/table-readers/requirements.txt")
	if err != nil {
		t.Fatal(err)
	}
	e := &engines{s3Port: freePort(t)}
	for key, value := range map[string]string{
		"AWS_ENDPOINT_URL": e.s3URL(), "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "testtest",
		"AWS_REGION": "us-east-1", "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_REQUEST_CHECKSUM_CALCULATION": "when_required", // rclone would store a trailer as data
		"SPARK_LOCAL_IP":                   "127.0.0.1", "TZ": "UTC", "PYTHONUTF8": "1",
	} {
		t.Setenv(key, value)
	}
	e.python = startToolbox(t, exec.Command(filepath.Join(env, "bin", "python"), "pipelines/table-readers/read.py", t.TempDir()))
	return e
}

func (e *engines) s3URL() string { return fmt.Sprint("http://127.0.0.1:", e.s3Port) }

// startS3 starts a server with the bucket lake.
func (e *engines) startS3(t *testing.T) {
	t.Helper()
	bin, err := testenv.Conda(t.Context(), "rclone=1.73.3")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "lake"), 0o755); err != nil {
		t.Fatal(err)
	}
	p := startProcess(t, exec.Command(filepath.Join(bin, "rclone"), "serve", "s3", "--config=", "--addr", fmt.Sprint("127.0.0.1:", e.s3Port), "--auth-key", "test,testtest", dir))
	eventually(t, "the S3 server listens", func() bool { return strings.Contains(p.errs.String(), e.s3URL()) })
}

func (e *engines) startSpark(t *testing.T) {
	t.Helper()
	// Iceberg's vectorized reader needs Unsafe, which Netty avoids unless it is allowed.
	p := &pipeline{flags: []string{"-Xmx1g", "-Djava.io.tmpdir=" + t.TempDir(), "--sun-misc-unsafe-memory-access=allow"}}
	p.jars, p.classes = programs(t, "spark")
	for _, name := range []string{"java.lang", "java.lang.invoke", "java.net", "java.nio", "java.util", "sun.nio.ch", "sun.util.calendar"} {
		p.flags = append(p.flags, "--add-opens=java.base/"+name+"=ALL-UNNAMED")
	}
	spark := p.java(t, "Spark")
	e.spark = &toolbox{spark, bufio.NewReader(spark.out)}
}

func (e *engines) startJava(t *testing.T) {
	t.Helper()
	p := &pipeline{}
	p.jars, p.classes = programs(t, "iceberg-catalog")
	plan := p.java(t, "Plan")
	e.java = &toolbox{plan, bufio.NewReader(plan.out)}
}

// startNessie starts a server whose warehouse is in the bucket of startS3, and returns its URL.
func (e *engines) startNessie(t *testing.T) string {
	t.Helper()
	pom, err := os.ReadFile("pipelines/nessie/pom.xml")
	if err != nil {
		t.Fatal(err)
	}
	jars, err := testenv.Jars(t.Context(), "pipeline-nessie", pom)
	if err != nil {
		t.Fatal(err)
	}
	const s3 = "nessie.catalog.service.s3.default-options."
	p, port := &pipeline{jars: jars}, fmt.Sprint(freePort(t))
	for _, option := range []string{
		"quarkus.http.host=127.0.0.1", "quarkus.http.port=" + port, "quarkus.management.host=127.0.0.1", fmt.Sprint("quarkus.management.port=", freePort(t)),
		"quarkus.otel.sdk.disabled=true", "quarkus.log.console.stderr=true", "nessie.version.store.type=IN_MEMORY",
		"nessie.catalog.default-warehouse=lake", "nessie.catalog.warehouses.lake.location=s3://lake/tables",
		s3 + "region=us-east-1", s3 + "endpoint=" + e.s3URL(), s3 + "path-style-access=true", s3 + "request-signing-enabled=false",
		s3 + "access-key=urn:nessie-secret:quarkus:keys", "keys.name=test", "keys.secret=testtest",
	} {
		p.flags = append(p.flags, "-D"+option)
	}
	server := p.java(t, "io.quarkus.runner.GeneratedMain")
	if !within(3*patience, func() bool { return strings.Contains(server.errs.String(), "Listening on") }) { // It starts slowly.
		t.Fatalf("Nessie does not start:\n%s", server.errs)
	}
	return "http://127.0.0.1:" + port + "/iceberg"
}

// startCatalog starts Apache Iceberg's REST catalog, and returns its URL.
func startCatalog(t *testing.T) string {
	t.Helper()
	p, port, dir := &pipeline{}, fmt.Sprint(freePort(t)), t.TempDir()
	p.jars, p.classes = programs(t, "iceberg-catalog")
	p.java(t, "Catalog", port, filepath.Join(dir, "catalog.db"), "file://"+dir)
	url := "http://127.0.0.1:" + port
	eventually(t, "the catalog responds", func() bool { return request("GET", url+"/v1/config", "", nil) == nil })
	return url
}

// A lake is a namespace of a catalog, as the engines see it.
type lake struct {
	*engines
	url, namespace string
}

// attachSpark makes the lake Spark's current catalog and namespace.
func (l lake) attachSpark(t *testing.T) {
	t.Helper()
	name := "catalog_" + l.namespace
	for _, setting := range []string{
		"=org.apache.iceberg.spark.SparkCatalog", ".type=rest", ".uri=" + l.url, ".cache-enabled=false",
		".s3.endpoint=" + l.s3URL(), ".s3.path-style-access=true",
	} {
		l.spark.run(t, "SET `spark.sql.catalog."+name+strings.Replace(setting, "=", "`=", 1))
	}
	l.spark.run(t, "USE", name+"."+l.namespace)
}

// check has each engine run a query, which must return the lines of want in any order.
func (l lake) check(t *testing.T, name, columns, where, want string) {
	t.Helper()
	got := map[string]string{}
	for _, engine := range []string{"pyiceberg", "chdb", "duckdb"} {
		got[engine] = l.python.run(t, engine, l.url, l.namespace+"."+name, columns, where)
	}
	if l.spark != nil {
		got["spark"] = l.spark.run(t, "SELECT", columns, "FROM", name, "WHERE", where)
	}
	for engine, rows := range got {
		if diff := firstDifference(sortedLines(rows), sortedLines(want)); diff != "" {
			t.Errorf("%s, %s WHERE %s: %s", engine, name, where, diff)
		}
	}
}

// alter runs an action of read.py that commits. It tries again if ottla's commit comes first.
func (l lake) alter(t *testing.T, action, name, column, where string) {
	t.Helper()
	var failure string
	for range 5 {
		if failure = l.python.run(t, action+"?", l.url, l.namespace+"."+name, column, where); !strings.Contains(failure, "(") {
			return
		}
	}
	t.Fatalf("%s of %s: %s", action, name, failure)
}

// plan has Iceberg's Java library parse a table. It counts the data files, and those with deletes.
func (l lake) plan(t *testing.T, name string) (files, withDeletes int) {
	t.Helper()
	if _, err := fmt.Sscan(l.java.run(t, l.url, l.namespace+"."+name), &files, &withDeletes); err != nil {
		t.Fatal(err)
	}
	return files, withDeletes
}

// await waits until some columns of a table have the lines of want. A pause fails the test.
func (l lake) await(t *testing.T, b *broker, name, columns, want string) {
	t.Helper()
	b.awaitTable(t, name, func(s tableStatus) string {
		if s.State == "paused" {
			t.Fatalf("%s: %+v", name, s)
		}
		if rows := strings.Count(want, "\n"); s.Rows != rows {
			return fmt.Sprint("want ", rows, " rows")
		}
		return firstDifference(sortedLines(l.python.run(t, "pyiceberg", l.url, l.namespace+"."+name, columns, "true")), sortedLines(want))
	})
}

// A tableStatus is the output of `ottla table describe`.
type tableStatus struct {
	State, Cause, Message string
	Upkeep                string `json:"upkeep_problem"`
	Writer                int32
	Rows                  int
}

// table runs `ottla table` on the broker's cluster.
func (b *broker) table(t *testing.T, args ...string) string {
	t.Helper()
	return run(t, exec.Command(ottla, slices.Concat([]string{"table"}, args, []string{"-b", b.address})...))
}

func (b *broker) tableStatus(t *testing.T, name string) (s tableStatus) {
	t.Helper()
	if err := json.Unmarshal([]byte(b.table(t, "describe", name, "-o", "json")), &s); err != nil {
		t.Fatal(err)
	}
	return s
}

// awaitTable waits until missing, which says what a table still lacks, returns "".
func (b *broker) awaitTable(t *testing.T, name string, missing func(tableStatus) string) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; <-time.After(time.Second) {
		s := b.tableStatus(t, name)
		what := missing(s)
		if what == "" {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("waited %v for %s, which is %+v: %s", patience, name, s, what)
		}
	}
}
