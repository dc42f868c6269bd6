//go:build interop && pipelines

package interop

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/testenv"
)

// The tests of this file move data through the broker with real systems: Flink, Debezium, Canal
// and OpenSearch. Each of them is killed on the way, and so is the broker. In the end the result
// must be what the source says. Where a system writes in transactions, nothing may be there twice.
// See `make pipelines`.

// A pipeline is a broker with Java programs of a folder of pipelines.
type pipeline struct {
	*broker
	dir           string // of the broker's data
	jars, classes string
	flags         []string // of the JVM
}

// startPipeline installs the programs of a folder, and starts a broker. more are classes from other
// places.
func startPipeline(t *testing.T, name string, more ...fs.FS) *pipeline {
	t.Helper()
	p := &pipeline{dir: t.TempDir()}
	p.jars, p.classes = programs(t, name, more...)
	p.broker = startBroker(t, p.dir, groupSettings...)
	return p
}

// programs returns the jars and the classes of a folder of pipelines.
func programs(t *testing.T, name string, more ...fs.FS) (jars, classes string) {
	t.Helper()
	pom, err := os.ReadFile(filepath.Join("pipelines", name, "pom.xml"))
	if err != nil {
		t.Fatal(err)
	}
	if jars, err = testenv.Jars(t.Context(), "pipeline-"+name, pom); err != nil {
		t.Fatal(err)
	}
	if classes, err = testenv.Classes(t.Context(), "pipeline-"+name+"-classes", jars, append(more, os.DirFS(filepath.Join("pipelines", name)))...); err != nil {
		t.Fatal(err)
	}
	return jars, classes
}

// java starts a class of the pipeline. It is killed at the end of the test.
func (p *pipeline) java(t *testing.T, class string, args ...string) *program {
	t.Helper()
	return startProcess(t, testenv.Java(context.Background(), p.jars, p.classes, append([]string{"-Xmx700m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"}, p.flags...), class, args...))
}

// strike kills the broker, and starts it again on the same data.
func (p *pipeline) strike(t *testing.T) {
	t.Helper()
	p.broker.kill(t)
	p.broker = startBrokerAt(t, p.port, p.dir, groupSettings...)
}

// dies kills a program and waits until it is gone.
func dies(p *program) {
	p.kill()
	_ = p.end() // it was killed
}

// TestFlink counts log lines per user in windows of event time. The job is killed twice between two
// checkpoints, and goes on from the newest.
func TestFlink(t *testing.T) {
	p := startPipeline(t, "flink")
	p.create(t, "logs", 4)
	p.create(t, "counts", 2)
	w := startLogs(t, p.address)
	saved := checkpoints(t.TempDir())
	p.flags = flinkFlags
	args := []string{p.address, "logs", "counts", "EXACTLY_ONCE", string(saved)}
	job := p.java(t, "CountLogs", args...)
	for round := range 2 {
		for range 3 {
			saved.awaitNext(t)
		}
		<-time.After(700 * time.Millisecond) // between two checkpoints
		dies(job)
		t.Logf("the job was killed, and goes on from %s", filepath.Base(saved.newest()))
		job = p.java(t, "CountLogs", append(args, "file://"+saved.newest())...)
		if round == 0 {
			p.strike(t)
		}
	}
	saved.awaitNext(t)
	p.checkWindows(t, "counts", w.finish(t))
	if t.Failed() {
		t.Log(tail(job.errs.String()))
	}
}

// Flink's serializer looks into java.util and java.lang.
var flinkFlags = []string{"--add-opens=java.base/java.util=ALL-UNNAMED", "--add-opens=java.base/java.lang=ALL-UNNAMED"}

// checkpoints is the directory of a Flink job's checkpoints.
type checkpoints string

// newest returns the path of the newest checkpoint, or "".
func (c checkpoints) newest() (path string) {
	all, _ := filepath.Glob(filepath.Join(string(c), "*", "chk-*", "_metadata")) // the pattern is ours
	var latest time.Time
	for _, file := range all {
		if info, err := os.Stat(file); err == nil && info.ModTime().After(latest) { // Flink may just have deleted it
			path, latest = filepath.Dir(file), info.ModTime()
		}
	}
	return path
}

func (c checkpoints) awaitNext(t *testing.T) {
	t.Helper()
	last := c.newest()
	eventually(t, "the job makes a checkpoint", func() bool { return c.newest() != last })
}

// checkWindows waits until a topic has the counts of [logs.finish]. Each must be there once.
func (b *broker) checkWindows(t *testing.T, topic string, want []string) {
	t.Helper()
	var got []string
	eventually(t, "every count is in the topic", func() bool {
		got = got[:0]
		for _, r := range b.records(t, topic) {
			got = append(got, string(r.Value))
		}
		slices.Sort(got)
		return len(slices.Compact(slices.Clone(got))) >= len(want)
	})
	t.Logf("%d counts", len(want))
	if !slices.Equal(got, want) {
		t.Errorf("%d counts are in the topic, of which %d differ; %d are right", len(got), len(slices.Compact(slices.Clone(got))), len(want))
	}
}

// logs writes log lines "time user path".
type logs struct {
	client *kgo.Client
	enough atomic.Bool
	done   chan error
	first  int64          // the time of the first line, ms
	lines  int64          // written so far
	counts map[string]int // by window and user
}

// startLogs writes 5,000 lines a second. Their times run 5 ms apart, and up to 1.5 s out of order.
func startLogs(t *testing.T, address string) *logs {
	t.Helper()
	w := &logs{done: make(chan error, 1), first: time.Now().Add(-2 * time.Hour).UnixMilli(), counts: map[string]int{}}
	w.resume(t, address)
	return w
}

// resume goes on after pause, perhaps in another cluster.
func (w *logs) resume(t *testing.T, address string) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic("logs"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(5*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	w.client = cl
	w.enough.Store(false)
	go func() { w.done <- w.write(t.Context()) }()
}

const window = 10_000 // ms

// write writes at least the lines of one tick.
func (w *logs) write(ctx context.Context) error {
	const perTick = 50
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		for range perTick {
			i := w.lines
			at, user := w.first+i*5-i*7919%1500, fmt.Sprint("user", (i*31+i/97)%100)
			w.counts[fmt.Sprintf("%d %s", at/window*window, user)]++
			w.client.Produce(ctx, &kgo.Record{Partition: int32(i % 4), Value: fmt.Appendf(nil, "%d %s /page/%d", at, user, i)}, nil)
			w.lines++
		}
		if w.enough.Load() || ctx.Err() != nil {
			return w.client.Flush(ctx)
		}
		<-tick.C
	}
}

// pause stops writing, and waits until all lines are acknowledged.
func (w *logs) pause(t *testing.T) {
	t.Helper()
	w.enough.Store(true)
	if err := <-w.done; err != nil {
		t.Fatal(err)
	}
}

// finish ends the writing, and returns the counts as the job is to write them, sorted.
func (w *logs) finish(t *testing.T) (counts []string) {
	t.Helper()
	w.pause(t)
	for p := range int32(4) { // a line of ten minutes later in each partition closes the last windows
		last := &kgo.Record{Partition: p, Value: fmt.Appendf(nil, "%d end /", w.first+w.lines*5+600_000)}
		if err := w.client.ProduceSync(t.Context(), last).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for key, n := range w.counts {
		counts = append(counts, fmt.Sprintf("%s %d", key, n))
	}
	slices.Sort(counts)
	return counts
}

// TestDebezium follows a table with Debezium, in a distributed worker of Kafka Connect that is
// killed. The topic, replayed by key, must be the table.
func TestDebezium(t *testing.T) {
	d := startDebezium(t)
	s := d.shop
	d.same(t, "the snapshot")
	d.strike(t)
	s.insert(t, 3001, 6000)
	s.update(t, 1, 3)
	s.delete(t, 5)
	s.update(t, 2, 4)
	d.same(t, "inserts, updates and deletes")
	s.insert(t, 6001, 9000)
	s.update(t, 3, 2)
	d.worker.kill() // while it reads these
	s.delete(t, 7)
	s.insert(t, 9001, 10_000)
	d.startWorker(t)
	s.update(t, 5, 13)
	s.sql(t, "UPDATE orders SET id = id + 100000 WHERE id % 17 = 0")
	s.delete(t, 19)
	d.same(t, "what changed before, during and after the worker's death")
	if twice := d.replay(t, d.topic, debezium).twice; twice > 0 {
		t.Errorf("%d changes are there twice", twice)
	}
}

// TestCanal follows a table with Canal, whose client is Kafka's of 2019. It writes at least once.
func TestCanal(t *testing.T) {
	p, s := startPipeline(t, "canal"), startShop(t)
	p.flags = []string{"-Dlogback.configurationFile=pipelines/canal/logback.xml"}
	position := t.TempDir()
	start := func() *program { return p.java(t, "CanalServer", p.address, "canal", fmt.Sprint(s.port), position) }
	same := func(what string) {
		t.Helper()
		eventually(t, what+" is in the topic", func() bool { return slices.Equal(p.replay(t, "canal", canal).rows(), s.rows(t)) })
	}
	p.create(t, "canal", 3)
	server := start()
	s.insert(t, 1, 6000)
	s.update(t, 1, 3)
	s.delete(t, 5)
	same("the table")
	p.strike(t)
	s.insert(t, 6001, 9000)
	s.update(t, 3, 2)
	dies(server) // while it reads these
	s.delete(t, 7)
	s.insert(t, 9001, 10_000)
	start()
	s.update(t, 5, 13)
	same("what changed meanwhile")
}

// TestSearch brings the changes of a table into OpenSearch, by two indexers in a consumer group.
// One of them is killed. A search must find each row as it is, and no deleted one.
func TestSearch(t *testing.T) {
	d := startDebezium(t)
	s := d.shop
	search := &pipeline{broker: d.broker}
	search.jars, search.classes = programs(t, "search")
	port := freePort(t)
	url := fmt.Sprintf("http://127.0.0.1:%d/orders", port)
	node := search.java(t, "SearchNode", t.TempDir(), fmt.Sprint(port), fmt.Sprint(port+1))
	eventually(t, "OpenSearch makes an index", func() bool { return request("PUT", url, "", nil) == nil })
	first := search.java(t, "Indexer", d.address, d.topic, url)
	search.java(t, "Indexer", d.address, d.topic, url)
	found := func(what string) {
		t.Helper()
		wrong := ""
		defer func() {
			if t.Failed() {
				t.Logf("%s\n%s", wrong, tail(node.errs.String()))
			}
		}()
		eventually(t, what+" can be found", func() bool {
			wrong = s.compareWith(t, url)
			return wrong == ""
		})
	}
	found("each row")
	d.strike(t)
	s.insert(t, 3001, 9000)
	s.update(t, 1, 3)
	s.delete(t, 5)
	<-time.After(time.Second)
	dies(first) // while it indexes these
	s.update(t, 2, 4)
	s.delete(t, 7)
	s.insert(t, 9001, 10_000)
	found("each row that is left")
	d.worker.stop()
}

// request sends a request, and decodes the answer into answer unless that is nil.
func request(method, url, body string, answer any) error {
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/x-ndjson")
	client := http.Client{Timeout: patience}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("%s %s: %s", method, url, resp.Status)
	}
	if answer == nil {
		return nil
	}
	return json.NewDecoder(resp.Body).Decode(answer)
}

// A debeziumPipeline is a worker of Kafka Connect that follows the table of a shop.
type debeziumPipeline struct {
	*pipeline
	shop    *shop
	topic   string
	connect *connect
	worker  *worker
}

// startDebezium starts all, and waits until the connector runs.
func startDebezium(t *testing.T) *debeziumPipeline {
	t.Helper()
	d := &debeziumPipeline{shop: startShop(t), topic: "db.shop.orders"}
	d.pipeline = startPipeline(t, "debezium", workerSource(t))
	d.connect = &connect{broker: d.broker}
	d.shop.insert(t, 1, 3000)
	d.startWorker(t)
	return d
}

// startWorker starts a worker with the connector, and waits until that runs.
func (d *debeziumPipeline) startWorker(t *testing.T) {
	t.Helper()
	d.worker = d.connect.startWorker(t, func(file string) *program { return d.java(t, "Worker", file) },
		"key.converter=org.apache.kafka.connect.json.JsonConverter", "key.converter.schemas.enable=false",
		"value.converter=org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable=false", "exactly.once.source.support=enabled")
	d.worker.answers(t)
	var created any
	d.worker.succeeds(t, "PUT", "/connectors/orders/config", debeziumConfig(d.shop, d.address), &created)
	d.worker.running(t, "orders", 1)
}

// workerSource returns the source of the class Worker.
func workerSource(t *testing.T) fs.FS {
	t.Helper()
	main, err := os.ReadFile("java/Worker.java")
	if err != nil {
		t.Fatal(err)
	}
	return fstest.MapFS{"Worker.java": {Data: main}}
}

// debeziumConfig configures a connector that writes a shop's orders to db.shop.orders.
func debeziumConfig(s *shop, bootstrap string) map[string]string {
	return map[string]string{
		"connector.class": "io.debezium.connector.mariadb.MariaDbConnector", "tasks.max": "1", "exactly.once.support": "required",
		"database.hostname": "127.0.0.1", "database.port": fmt.Sprint(s.port), "database.user": "cdc", "database.password": "cdc",
		"database.server.id": "54", "database.ssl.mode": "disable", "table.include.list": "shop.orders",
		"topic.prefix": "db", "decimal.handling.mode": "string", "poll.interval.ms": "100",
		"schema.history.internal.kafka.bootstrap.servers": bootstrap, "schema.history.internal.kafka.topic": "schema-history",
		"topic.creation.default.partitions": "3", "topic.creation.default.replication.factor": "1",
	}
}

// same waits until the topic, replayed by key, is the table.
func (d *debeziumPipeline) same(t *testing.T, what string) {
	t.Helper()
	eventually(t, what+" is in the topic", func() bool {
		topics, err := d.admin.ListTopics(t.Context(), d.topic)
		return err == nil && topics.Has(d.topic) && slices.Equal(d.replay(t, d.topic, debezium).rows(), d.shop.rows(t))
	})
}
