//go:build interop && pipelines && mirroring

package interop

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/record"
)

// TestMirror moves applications from three releases of Apache Kafka to a cluster of three ottla
// nodes, each by a mirror of its own. See `make mirroring`.
func TestMirror(t *testing.T) {
	t.Run("4.4", func(t *testing.T) { moveAll(t, startKRaftSource(t)) })
	t.Run("2.8", func(t *testing.T) { moveAll(t, startZooKeeperSource(t, "2.8.2", 2)) })
	t.Run("2.1", func(t *testing.T) { // exactly_once_v2 and reassignment requests came later
		m := &move{startZooKeeperSource(t, "2.1.1", 1), startSite(t)}
		t.Run("orders", m.orders)
		t.Run("recreated", m.recreated)
	})
}

func moveAll(t *testing.T, source *broker) {
	m := &move{source, startSite(t)}
	t.Run("orders", m.orders)
	t.Run("recreated", m.recreated)
	t.Run("streams", m.streams)
	t.Run("flink", m.flink)
}

// A move is from one cluster to another.
type move struct {
	from *broker
	to   *site
}

// create creates a mirror. It is described if the test fails.
func (m *move) create(t *testing.T, name, topics string) {
	t.Helper()
	m.to.mirror(t, "create", name, "--source", m.from.address, "--topics", topics)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(m.to.tryMirror(t, "describe", name))
		}
	})
}

// promote promotes a mirror, whose two sides must then be equal.
func (m *move) promote(t *testing.T, name string) {
	t.Helper()
	m.to.mirror(t, "promote", name, "--yes")
	m.to.mirror(t, "verify", name)
}

// awaitProblem waits until a partition of a mirror has one of some problems.
func (m *move) awaitProblem(t *testing.T, name string, problems ...string) {
	t.Helper()
	eventually(t, fmt.Sprint("a partition has a problem of ", problems), func() bool {
		out, err := m.to.tryMirror(t, "describe", name)
		return err == nil && slices.ContainsFunc(problems, func(p string) bool { return strings.Contains(out, "problem "+p) })
	})
}

// orders moves a transactional producer, a compacted topic, and three Java consumers:
//
//   - "moved" reads at the source, and then goes on from the offsets that the mirror has copied.
//   - "early" reads the mirror from the beginning, while the leaders of both clusters change.
//   - "own" goes on from offsets that it has kept itself, with the source's leader epochs.
func (m *move) orders(t *testing.T) {
	book, readers := newOrderBook(t, m.from), newOrderReaders(t)
	elect := func(times int32) {
		if m.from.brokers(t) > 1 {
			m.from.raiseEpoch(t, "orders", times)
		}
		book.awaitMore(t)
	}
	book.resume(t, m.from)
	readers.start(m.from, "moved")
	elect(50)
	eventually(t, "the source has compacted the stock", func() bool {
		stock := m.from.records(t, "stock")
		return len(stock) > 0 && stock[0].Offset > 0
	})

	m.create(t, "orders", "orders|stock")
	m.to.awaitCopy(t, m.from, "orders")
	readers.start(m.to.broker, "early")
	readers.awaitMore(t, "early")
	elect(15) // more than the lead of the destination's epoch
	m.to.awaitCopy(t, m.from, "orders")
	readers.awaitMore(t, "early")
	m.to.killLeader(t, "orders", func() {
		book.awaitMore(t)
		m.to.awaitCopy(t, m.from, "orders")
		readers.awaitMore(t, "early")
	})
	if out, err := m.to.tryMirror(t, "promote", "orders", "--yes"); err == nil || !strings.Contains(out, "moved") {
		t.Fatalf("promote, while the source has a producer and a consumer: %v\n%s", err, out)
	}
	write := m.to.newProducer(t, kgo.NoCompression()).ProduceSync(t.Context(), &kgo.Record{Topic: "orders"})
	if err := write.FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
		t.Fatalf("a write to the mirror: %v", err)
	}

	readers.awaitMore(t, "moved")
	readers.stop(t, "moved")
	kept, before := m.from.positions(t, "orders")
	book.awaitMore(t) // so that both consumers are behind
	book.pause(t, m.from)
	m.promote(t, "orders")
	if d := firstDifference(m.to.read(t, "orders"), m.from.read(t, "orders")); d != "" {
		t.Errorf("the promoted topic differs from its source: %s", d)
	}

	if err := m.to.admin.CommitAllOffsets(t.Context(), "own", kept); err != nil {
		t.Fatal(err)
	}
	readers.start(m.to.broker, "own", "auto.offset.reset=none")
	readers.start(m.to.broker, "moved", "auto.offset.reset=none")
	book.resume(t, m.to.broker)
	book.awaitMore(t)
	book.pause(t, m.to.broker)
	book.check(t, m.to.broker)
	readers.check(t, "early", book.orders)
	readers.check(t, "moved", book.orders)
	readers.check(t, "own", slices.DeleteFunc(slices.Clone(book.orders), func(order string) bool { return before[order] }))
	t.Logf("%d orders; a consumer went on from leader epoch %d", len(book.orders), kept["orders"][0].LeaderEpoch)
}

// positions reads a topic. It returns the offsets and leader epochs that a consumer would keep
// then, and the records before them.
func (b *broker) positions(t *testing.T, topic string) (kept kadm.Offsets, before map[string]bool) {
	t.Helper()
	before = map[string]bool{}
	for _, r := range b.records(t, topic) {
		kept.AddOffset(topic, r.Partition, r.Offset+1, r.LeaderEpoch)
		before[position(r)] = true
	}
	return kept, before
}

// recreated has the source recreate a topic while the mirror is paused, and write more to it than
// it had. Without topic ids, neither the offsets nor the leader epochs show that.
func (m *move) recreated(t *testing.T) {
	const topic = "recreated"
	fill := func(value string, count int) {
		eventually(t, "the topic is created", func() bool { // a deletion ends in the background
			_, err := m.from.admin.CreateTopic(t.Context(), 1, 1, nil, topic)
			return err == nil
		})
		m.from.lead(t, topic, 1)
		p := m.from.newProducer(t, kgo.NoCompression())
		for range count {
			if err := p.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	remove := func(b *broker) {
		if _, err := b.admin.DeleteTopic(t.Context(), topic); err != nil {
			t.Fatal(err)
		}
	}
	fill("old", 5)
	m.create(t, topic, topic)
	m.to.awaitCopy(t, m.from, topic)
	old := m.from.read(t, topic)
	m.to.mirror(t, "pause", topic)
	remove(m.from)
	fill("new", 10)
	m.to.mirror(t, "resume", topic)
	m.awaitProblem(t, topic, "source_recreated", "source_truncated")
	if out, err := m.to.tryMirror(t, "promote", topic, "--yes"); err == nil {
		t.Fatalf("promote succeeds:\n%s", out)
	}
	if got := m.to.read(t, topic); got != old {
		t.Fatalf("the mirror has\n%swant\n%s", got, old)
	}

	remove(m.to.broker) // the remedy that the problem names
	m.to.awaitCopy(t, m.from, topic)
	m.promote(t, topic)
	if got, want := m.to.read(t, topic), m.from.read(t, topic); got != want {
		t.Errorf("the mirror has\n%swant\n%s", got, want)
	}
}

// streams moves a Kafka Streams application with exactly_once_v2. It restores its state from the
// mirrored changelog.
func (m *move) streams(t *testing.T) {
	const repartition = "wordcount-counts-store-repartition"
	w := &wordCount{broker: m.from, guarantee: "exactly_once_v2", want: map[string]int{}, said: map[string]string{}}
	m.from.create(t, "lines", 4)
	m.from.create(t, "counts", 2)
	w.app = startDriver(t, startHosted(t, "WordCount"), w.note)
	settings := []string{"num.stream.threads=1", "transaction.timeout.ms=120000"}
	w.start(t, "source", settings...)
	w.write(t)
	w.checkCounts(t)
	m.create(t, "streams", "lines|counts|wordcount-.*")
	w.write(t)
	w.checkCounts(t)
	m.to.awaitCopy(t, m.from, "counts")

	// Streams deletes the records of a repartition topic that it has processed. A mirror that lags
	// misses them, and may skip them.
	m.to.mirror(t, "pause", "streams")
	paused := m.from.ends(t, repartition)
	eventually(t, "records are deleted that the mirror lacks", func() bool {
		w.write(t)
		w.checkCounts(t)
		starts, err := m.from.admin.ListStartOffsets(t.Context(), repartition)
		return err == nil && starts[repartition][0].Offset > paused[0]
	})
	w.write(t) // the application stops in the middle of these
	w.end(t, "stop", "source")
	w.write(t)
	m.to.mirror(t, "resume", "streams")
	m.awaitProblem(t, "streams", "source_deleted")
	eventually(t, "all partitions have skipped", func() bool { // each finds its problem by itself
		m.to.mirror(t, "resume", "streams", "--skip-deleted", "--yes")
		return within(10*time.Second, func() bool { return maps.Equal(m.to.ends(t, repartition), m.from.ends(t, repartition)) })
	})
	m.promote(t, "streams")

	w.broker = m.to.broker
	w.start(t, "destination", settings...)
	w.write(t)
	w.checkCounts(t)
	w.end(t, "stop", "destination")
	w.checkCounts(t)
}

// flink moves a Flink job by a savepoint, which has the source's offsets and the open windows.
func (m *move) flink(t *testing.T) {
	p := &pipeline{flags: flinkFlags}
	p.jars, p.classes = programs(t, "flink")
	saved := checkpoints(t.TempDir())
	start := func(b *broker, savepoint ...string) *program {
		job := p.java(t, "CountLogs", append([]string{b.address, "logs", "windows", "EXACTLY_ONCE", string(saved)}, savepoint...)...)
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(tail(job.errs.String()))
			}
		})
		saved.awaitNext(t)
		return job
	}
	m.from.create(t, "logs", 4)
	m.from.create(t, "windows", 2)
	job := start(m.from)
	w := startLogs(t, m.from.address)
	m.create(t, "flink", "logs|windows")
	m.to.awaitCopy(t, m.from, "windows")
	eventually(t, "the mirror has committed windows", func() bool { return len(m.to.records(t, "windows")) > 0 })

	// A restored job commits the transactions of its savepoint again, and the destination does not
	// know them. The savepoint of a job that is idle has none.
	w.pause(t)
	eventually(t, "the job has read all lines", func() bool {
		committed, err := m.from.admin.FetchOffsets(t.Context(), "logs-flink")
		return err == nil && maps.EqualFunc(committed["logs"], m.from.ends(t, "logs"), func(o kadm.OffsetResponse, end int64) bool { return o.At == end })
	})
	saved.awaitNext(t)
	saved.awaitNext(t)
	savepoint := stopWithSavepoint(t, job, saved)
	w.resume(t, m.from.address) // so that the savepoint is behind
	w.pause(t)
	m.promote(t, "flink")

	start(m.to.broker, "file://"+savepoint)
	w.resume(t, m.to.address)
	saved.awaitNext(t)
	m.to.checkWindows(t, "windows", w.finish(t))
}

// stopWithSavepoint stops a Flink job, and returns the path of its savepoint.
func stopWithSavepoint(t *testing.T, job *program, saved checkpoints) string {
	t.Helper()
	defer time.AfterFunc(patience, job.kill).Stop()
	fmt.Fprintln(job.in, "stop")
	if err := job.end(); err != nil {
		t.Fatal("stop the job:", err)
	}
	found, err := filepath.Glob(filepath.Join(string(saved), "savepoint-*"))
	if err != nil || len(found) != 1 {
		t.Fatal("the savepoints:", found, err)
	}
	return found[0]
}

// TestMirrorAndBack hands promoted topics to Apache Kafka, on ottla's directory. Its brokers and
// mirrors exclude each other.
func TestMirrorAndBack(t *testing.T) {
	source, dir := startApache(t, t.TempDir(), sourceSettings...), t.TempDir()
	b := startBroker(t, dir, slices.Concat(sourceSettings, []string{"ottla.balance.enable=false"})...)
	// One producer id writes on both sides, from the same sequence number. Each batch is new.
	appendAt := func(b *broker, topic string, want int64) {
		t.Helper()
		if got, err := b.produceBatch(t, topic, sequenced(record.ProducerState{ID: 1}, time.Now().UnixMilli())); err != nil || got != want {
			t.Fatalf("a batch for %s gets offset %d (%v), want %d", topic, got, err, want)
		}
	}
	for _, topic := range []string{"written", "unwritten"} { // by ottla, after the promotion
		source.create(t, topic, 1)
		source.lead(t, topic, 1)
		appendAt(source, topic, 0)
	}
	book := newOrderBook(t, source)
	book.resume(t, source)
	create := []string{"create", "back", "--source", source.address, "--topics", ".*"}
	b.mirror(t, create...)
	book.awaitMore(t)
	book.pause(t, source)

	// It keeps trying, at intervals of at most its session timeout.
	joining := joinApache(t, b, "initial.broker.registration.timeout.ms=1200000", "broker.session.timeout.ms=9000")
	eventually(t, "the controller logs why it refuses Apache Kafka", func() bool { return strings.Contains(b.log.String(), "promote mirror back and delete it") })
	b.mirror(t, "promote", "back", "--yes")
	book.resume(t, b)
	book.awaitMore(t)
	book.pause(t, b)
	if n := b.brokers(t); n != 1 {
		t.Errorf("the cluster has %d brokers while it has a mirror", n)
	}
	b.mirror(t, "delete", "back", "--yes")
	joining.await(t)
	b.awaitBrokers(t, 2)
	for range 20 { // the command picks a broker at random
		if out, err := b.tryMirror(t, create...); err == nil || !strings.Contains(out, "Apache Kafka") {
			t.Fatalf("create, in a cluster with a broker of Apache Kafka: %v\n%s", err, out)
		}
	}
	joining.stop(t)
	source.stop(t)
	b.awaitBrokers(t, 1)
	if got, err := b.produceBatch(t, "written", sequenced(record.ProducerState{ID: 2}, time.Now().UnixMilli())); err != nil || got != sequencedCount {
		t.Fatalf("a new producer's batch gets offset %d (%v)", got, err)
	}

	want := b.read(t, "orders")
	b.stop(t)
	apache := startApache(t, dir, sourceSettings...)
	for topic, count := range map[string]int{"orders": partitions, "stock": 1, "written": 1, "unwritten": 1} {
		apache.lead(t, topic, count)
	}
	if d := firstDifference(apache.read(t, "orders"), want); d != "" {
		t.Errorf("Apache Kafka reads other orders: %s", d)
	}
	appendAt(apache, "written", 2*sequencedCount)
	appendAt(apache, "unwritten", sequencedCount)
	book.resume(t, apache)
	book.awaitMore(t)
	book.pause(t, apache)
	book.check(t, apache)
}
