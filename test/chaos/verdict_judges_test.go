//go:build chaos

package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/chaos/history"
	"ottla/test/testenv"
	"ottla/test/verdict/tally"
)

// The tools run unchanged. EosTestDriver verifies its own results. The others print what they were
// told, and the checks of that follow those in Kafka's tests/kafkatest.

const (
	tieredLoadTopic = faultTopic + "-tiered"
	verifiableTopic = "verifiable"
	copierInput     = "originals"
	copierOutput    = "copies"
	copierID        = "copier"  // its group and its transactional id
	streamsGroup    = "EosTest" // fixed in EosTestClient, as are the topics of Streams
	streamsInput    = "data"
)

// judgedTopics are the topics of a batch. Each kind of writer has a tiered one.
var judgedTopics = map[string]struct {
	replicas [][]int32
	tiered   bool
}{
	faultTopic:      {slices.Repeat(rotations(), partitions/nodes), false},
	tieredLoadTopic: {slices.Repeat(rotations(), partitions/nodes), true},
	verifiableTopic: {slices.Repeat(rotations(), partitions/nodes), true},
	copierInput:     {rotations()[:1], false},
	copierOutput:    {rotations()[1:2], true},
	streamsInput:    {rotations(), false},
	"echo":          {rotations(), true},
	"min":           {rotations(), false},
	"sum":           {rotations(), true},
}

func (b *batch) startJudges() {
	for name, topic := range judgedTopics {
		var settings []string
		if topic.tiered {
			settings = tieredTopicSettings
		}
		if name == faultTopic || name == tieredLoadTopic {
			settings = slices.Concat(settings, []string{"segment.bytes=16777216"})
		}
		b.createTopic(name, topic.replicas, settings...)
	}
	b.awaitTopics(slices.Collect(maps.Keys(judgedTopics))...)
	b.topics = map[string]*transcript{
		faultTopic:      newTranscript(faultTopic, acknowledgements, librdkafkaGroup),
		tieredLoadTopic: newTranscript(tieredLoadTopic, acknowledgements, librdkafkaGroup),
		verifiableTopic: newTranscript(verifiableTopic, acknowledgements, librdkafkaGroup, javaGroup),
		copierOutput:    newTranscript(copierOutput, librdkafkaGroup),
	}
	b.copier, b.streams, b.verifiable = b.startCopier(), b.startStreams(), b.startVerifiable()
	b.startLibrdkafka()
	b.load, b.oldReader = b.startBulkLoad(), b.startOldReader()
}

func (b *batch) finishJudges() {
	b.load.finish()
	b.oldReader.stop()
	b.copier.kill()
	b.verifiable.producer.stop()
	b.streams.finish()
	b.onDisk = map[string][]int64{}
	for name, topic := range judgedTopics {
		if topic.tiered {
			b.onDisk[name] = b.awaitTiered(name)
		}
	}
	b.awaitMirror()
	b.t.Logf("%5.1fs the final reads begin", b.now().Seconds())
	b.verifiable.startReader(b.cluster, finalGroup)
	b.verifiable.startReader(b.mirror, mirrorGroup)
	if log, ok := b.checkTopic(faultTopic); ok {
		b.oldReader.check(log)
	}
	b.checkTopic(tieredLoadTopic)
	b.copier.check()
	b.checkTopic(verifiableTopic)
	b.counts[tally.FromMirror] = b.topics[verifiableTopic].count(mirrorGroup)
	b.streams.verify() // last, as it waits for the application's session to expire
}

// checkTopic has a new reader fetch a topic whose writer has stopped, and compares that log with
// the transcript. It returns the log, and false if that cannot be read.
func (b *batch) checkTopic(topic string) (log []history.Record, ok bool) {
	collect := kcatLines(func(_ string, r history.Record) { log = append(log, r) })
	if !b.runTool("kcat-"+topic, b.kcat("-C", "-t", topic, "-o", "beginning", "-e"), collect) {
		return nil, false
	}
	b.expect("the groups read all of "+topic, func(context.Context) error { return b.topics[topic].caughtUp(log) })
	byKind := map[history.Kind][]string{}
	for _, a := range b.topics[topic].check(log) {
		byKind[a.Kind] = append(byKind[a.Kind], a.Text)
	}
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		b.violated("topic %s: %d records %s; the first: %s", topic, len(byKind[kind]), kind, byKind[kind][0])
	}
	b.counts[tally.Lost] += int64(len(byKind[history.Lost]))
	b.counts["records of "+topic] = int64(len(log))
	if judgedTopics[topic].tiered {
		b.countStored(topic, log)
	}
	b.t.Logf("%5.1fs %s is checked", b.now().Seconds(), topic)
	return log, true
}

// committedSum returns the sum of a group's committed offsets. It uses a new client, as an old one
// can keep sending OffsetFetch to a cached coordinator that is down.
func (b *batch) committedSum(ctx context.Context, group string) (sum int64, err error) {
	cl := b.newClient()
	defer cl.Close()
	offsets, err := kadm.NewClient(cl).FetchOffsets(ctx, group)
	if err != nil {
		return 0, err
	}
	offsets.Each(func(o kadm.OffsetResponse) { sum += max(o.At, 0) })
	return sum, offsets.Error()
}

// kcat returns a consumer of librdkafka that verifies checksums, and prints for kcatLines.
func (b *batch) kcat(args ...string) *exec.Cmd {
	return exec.Command("stdbuf", append([]string{"-oL", "kcat", "-b", b.bootstrapServers(), "-f", `%t %p %o %k\n`,
		"-X", "check.crcs=true", "-X", "isolation.level=read_committed"}, args...)...)
}

func kcatLines(handle func(topic string, r history.Record)) lineHandler {
	return func(line string) error {
		var topic string
		var r history.Record
		if _, err := fmt.Sscan(line, &topic, &r.Partition, &r.Offset, &r.Key); err != nil {
			return fmt.Errorf("%q: %w", line, err)
		}
		handle(topic, r)
		return nil
	}
}

// startLibrdkafka starts a classic group on all topics that have a transcript. With -E, kcat keeps
// running while all brokers are down.
func (b *batch) startLibrdkafka() {
	cmd := b.kcat("-E", "-q", "-X", "auto.offset.reset=earliest", "-X", "auto.commit.interval.ms=200", "-X", "reconnect.backoff.max.ms=1000",
		"-X", "session.timeout.ms=6000", "-X", "heartbeat.interval.ms=1000", "-X", "topic.metadata.refresh.interval.ms=5000",
		"-G", librdkafkaGroup, faultTopic, tieredLoadTopic, verifiableTopic, copierOutput)
	b.startTool("kcat", cmd, kcatLines(func(topic string, r history.Record) { b.topics[topic].add(librdkafkaGroup, r) }))
}

// verifiableClients are an idempotent VerifiableProducer, and a VerifiableConsumer that commits
// after each poll. The consumer uses the group protocol of KIP-848.
type verifiableClients struct {
	*batch
	producer, consumer *tool
	consumers          int               // how many were started
	commits            atomic.Int64      // how many were acknowledged
	committed          [partitions]int64 // owned by the goroutine that reads the consumer's output
}

func (b *batch) startVerifiable() *verifiableClients {
	v := &verifiableClients{batch: b}
	config := b.properties("enable.idempotence=true", "retries=1000000", "delivery.timeout.ms=3600000", "request.timeout.ms=10000", "linger.ms=30")
	v.producer = b.startTool("VerifiableProducer", b.java(testenv.KafkaJars, "tools.VerifiableProducer",
		"--bootstrap-server", b.bootstrapServers(), "--topic", verifiableTopic, "--acks", "-1", "--throughput", "200",
		"--repeating-keys", strconv.Itoa(math.MaxInt32), "--command-config", config), v.handle) // each key equals its value
	v.restartConsumer()
	return v
}

// restartConsumer replaces the consumer. A survivor would hide a lost commit by its next one.
func (v *verifiableClients) restartConsumer() {
	if v.consumer != nil {
		v.consumer.kill()
	}
	v.consumers++
	v.consumer = v.startTool(fmt.Sprint(javaGroup, v.consumers), v.consumerCommand(v.cluster, javaGroup), v.handle)
}

func (v *verifiableClients) consumerCommand(c *cluster, group string) *exec.Cmd {
	return v.java(testenv.KafkaJars, "tools.VerifiableConsumer", "--bootstrap-server", c.bootstrapServers(), "--topic", verifiableTopic,
		"--group-id", group, "--group-protocol", "consumer", "--reset-policy", "earliest", "--verbose")
}

// startReader has a new group read the topic from its beginning. Like any group, it must find the
// records of the source's log at their offsets, and no other.
func (v *verifiableClients) startReader(c *cluster, group string) {
	v.topics[verifiableTopic].addSource(group)
	v.startTool(group, v.consumerCommand(c, group), func(line string) error {
		event, r, err := parseEvent(line)
		if err == nil && event.Name == "record_data" {
			v.topics[verifiableTopic].add(group, r)
		}
		return err
	})
}

// A verifiableEvent is a line that VerifiableProducer or VerifiableConsumer prints.
type verifiableEvent struct {
	Name       string
	Partition  int32
	Offset     int64
	Key, Value int64 `json:",string"`
	Success    bool
	Offsets    []struct{ Partition, Offset int64 }
}

// parseEvent returns an event and its record, whose value must equal its key.
func parseEvent(line string) (event verifiableEvent, r history.Record, err error) {
	if err := json.Unmarshal([]byte(line), &event); err != nil {
		return event, r, fmt.Errorf("%q: %w", line, err)
	}
	r = history.Record{Partition: event.Partition, Offset: event.Offset, Key: event.Key}
	if event.Key != event.Value {
		err = fmt.Errorf("%+v has the value %d", r, event.Value)
	}
	return event, r, err
}

// handle takes an event of either tool. As in Kafka's verifiable_consumer.py, the consumer must not
// read below an acknowledged commit.
func (v *verifiableClients) handle(line string) error {
	switch event, r, err := parseEvent(line); {
	case err != nil:
		return err
	case event.Name == "producer_send_success":
		v.topics[verifiableTopic].add(acknowledgements, r)
	case event.Name == "record_data":
		v.topics[verifiableTopic].add(javaGroup, r)
		if committed := v.committed[r.Partition]; r.Offset < committed {
			return fmt.Errorf("read %+v after offset %d was committed", r, committed)
		}
	case event.Name == "offsets_committed" && event.Success:
		for _, o := range event.Offsets {
			v.committed[o.Partition] = o.Offset
			v.commits.Add(1)
		}
	}
	return nil
}

// A messageCopier is a TransactionalMessageCopier that aborts a third of its transactions.
type messageCopier struct {
	*tool
	copied atomic.Int64 // records whose commit was acknowledged
}

func (b *batch) startCopier() *messageCopier {
	// The copier exits at the end offset that it saw at its start, so its input must outlast the
	// batch.
	b.writeNumbers(copierInput, 100_000*(*cutsFlag+*othersFlag+2))
	c := &messageCopier{}
	cmd := b.java(testenv.KafkaJars, "tools.TransactionalMessageCopier", "--broker-list", b.bootstrapServers(),
		"--input-topic", copierInput, "--input-partition", "0", "--output-topic", copierOutput,
		"--consumer-group", copierID, "--transactional-id", copierID, "--transaction-size", "30", "--enable-random-aborts")
	c.tool = b.startTool("TransactionalMessageCopier", cmd, func(line string) error {
		var event struct{ TotalProcessed int64 }
		if err := json.Unmarshal([]byte(line), &event); err != nil {
			return fmt.Errorf("%q: %w", line, err)
		}
		c.copied.Store(event.TotalProcessed)
		return nil
	})
	return c
}

// writeNumbers fills a topic of one partition with records whose key and value are their offset.
func (b *batch) writeNumbers(topic string, count int) {
	cl := b.newClient(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(32<<10))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(b.t.Context(), patience)
	defer cancel()
	var result kgo.FirstErrPromise
	for i := range count {
		number := []byte(strconv.Itoa(i))
		cl.Produce(ctx, &kgo.Record{Topic: topic, Key: number, Value: number}, result.Promise())
	}
	if err := result.Err(); err != nil {
		b.t.Fatalf("fill %s: %v", topic, err)
	}
}

// check runs after the copier was killed. As in Kafka's transactions_test.py, the output must equal
// the input, both for a concurrent reader and for a later one. Here the input ends at the committed
// offset.
func (c *messageCopier) check() {
	b := c.batch
	var committed int64
	var err error
	b.expect("the copier's last transaction ends", func(ctx context.Context) error {
		successor := b.newClient(kgo.TransactionalID(copierID))
		defer successor.Close()
		if _, _, err = successor.ProducerID(ctx); err == nil {
			committed, err = b.committedSum(kadm.RequireStable(ctx), copierID)
		}
		return err
	})
	log, ok := b.checkTopic(copierOutput)
	if ok && err == nil && (int64(len(log)) != committed || committed < c.copied.Load()) {
		b.violated("%s committed %d records; its group is at offset %d, and its output has %d", c.name, c.copied.Load(), committed, len(log))
	}
	for i, r := range log {
		if r.Key != int64(i) {
			b.violated("%s: copy %d is %+v", c.name, i, r)
			return
		}
	}
}

// A streamsTest is the three programs of Kafka's streams_eos_test.py. A driver writes numbers, an
// application aggregates them exactly once, and a verifier computes the results again.
type streamsTest struct {
	*batch
	config              string
	driver, application *tool
	produced, restarts  int64 // valid after the tools have exited
}

// startStreams shortens the timeout of the admin client. While a node is off, a rebalance can wait
// that long for end offsets (KAFKA-20673), and then goes on without them.
func (b *batch) startStreams() *streamsTest {
	s := &streamsTest{batch: b, config: b.properties("bootstrap.servers="+b.bootstrapServers(), "state.dir="+b.t.TempDir(),
		"processing.guarantee=exactly_once_v2", "session.timeout.ms=10000", "default.dsl.store=in_memory",
		"admin.default.api.timeout.ms=5000", "admin.request.timeout.ms=5000")}
	s.driver = b.startTool("EosTestDriver", s.command("run"), func(line string) (err error) {
		if count, ok := strings.CutPrefix(line, "Producer closed: "); ok {
			_, err = fmt.Sscan(count, &s.produced)
		}
		return err
	})
	s.application = b.startTool("EosTestClient", s.command("process"), func(line string) error {
		if line == "EOS-TEST-CLIENT-EXCEPTION" { // as after a transaction's timeout
			s.restarts++
			b.t.Logf("%5.1fs EosTestClient restarts after an exception", b.now().Seconds())
		}
		return nil
	})
	return s
}

func (s *streamsTest) command(name string) *exec.Cmd {
	return s.java(testenv.StreamsTestJars, "streams.tests.StreamsEosTest", s.config, name)
}

// finish has the application commit all input, as the verifier ignores the rest.
func (s *streamsTest) finish() {
	s.driver.stop()
	s.expect("Streams commits all its input", func(ctx context.Context) error {
		committed, err := s.committedSum(ctx, streamsGroup)
		if err == nil && committed != s.produced {
			err = fmt.Errorf("it is at %d of %d records", committed, s.produced)
		}
		return err
	})
	s.application.stop()
	s.counts["records of Streams"], s.counts["restarts of Streams"] = s.produced, s.restarts
}

// verify runs the verifier, which also exits with 0 after some failures.
func (s *streamsTest) verify() {
	const success = "ALL-RECORDS-DELIVERED"
	delivered := false
	ok := s.runTool("EosTestDriver-verify", s.command("verify"), func(line string) error {
		delivered = delivered || line == success
		return nil
	})
	if ok && !delivered {
		s.violated("EosTestDriver did not print %s", success)
	}
}
