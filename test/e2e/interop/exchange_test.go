//go:build interop

package interop

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/record"
)

// TestExchange hands one log directory from broker to broker. Each must serve the same topics,
// configurations, offsets, records and producers as the one before, and then changes them. The
// files that ottla leaves must pass Apache's own checks.
func TestExchange(t *testing.T) {
	for _, order := range [][]string{
		{"ottla", "apache", "ottla", "apache", "ottla"},
		{"apache", "ottla", "apache", "ottla", "apache"},
	} {
		t.Run(order[0]+" first", func(t *testing.T) {
			x := newExchange(t)
			for round, kind := range order {
				x.round(t, kind, round)
			}
		})
	}
}

// An exchange is the directory, and what it must contain.
type exchange struct {
	dir       string
	codecs    map[string]kgo.CompressionCodec
	settings  map[string][]string  // the permanent topics with their settings
	written   map[string][]string  // by topic: its records, one a line
	table     map[string]string    // the last value of each key of topic "compacted"
	committed string               // the committed records of topic "transactions"
	image     string               // the last broker's answers about everything but records
	epochs    map[string]int32     // of each partition; it never decreases
	producer  record.ProducerState // writes to topic "sequences" without a client library
	resend    []byte               // the producer's last batch
	resentAt  int64                // base offset of resend
	rng       *rand.Rand
	groups    *exchangeGroups
}

func newExchange(t *testing.T) *exchange {
	x := &exchange{
		dir: t.TempDir(),
		codecs: map[string]kgo.CompressionCodec{
			"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
			"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
		},
		settings: map[string][]string{
			"by-size":         {"segment.bytes=1048576"},
			"by-time":         {"segment.ms=100"},
			"by-index":        {"segment.index.bytes=48", "index.interval.bytes=1"},
			"append-time":     {"message.timestamp.type=LogAppendTime"},
			"deleted-records": {"segment.ms=100"},
			"compacted":       {"cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0.01", "delete.retention.ms=0"},
			"growing":         nil,
			"sequences":       nil,
			"transactions":    nil,
		},
		written: map[string][]string{},
		table:   map[string]string{},
		epochs:  map[string]int32{},
		rng:     rand.New(rand.NewPCG(1, 2)),
		groups:  newExchangeGroups(),
	}
	for codec := range x.codecs {
		x.settings["codec-"+codec] = nil
	}
	return x
}

func (x *exchange) round(t *testing.T, kind string, round int) {
	t.Helper()
	more := []string{"transaction.state.log.num.partitions=2", "metadata.log.max.record.bytes.between.snapshots=4000",
		"offsets.topic.num.partitions=5", "group.initial.rebalance.delay.ms=0", "group.consumer.session.timeout.ms=600000", "group.consumer.max.session.timeout.ms=600000",
		"group.consumer.heartbeat.interval.ms=200", "group.consumer.min.heartbeat.interval.ms=200", "log.cleaner.backoff.ms=100"}
	var b *broker
	if kind == "apache" {
		b = startApache(t, x.dir, more...)
	} else {
		b = startBroker(t, x.dir, more...)
	}
	if round == 0 {
		x.createTopics(t, b)
		x.groups.createGroups(t, b)
	} else {
		x.checkUnchanged(t, b, kind, round)
		x.groups.checkUnchanged(t, b)
	}
	x.change(t, b, round)
	x.write(t, b, kind, round)
	x.writeTable(t, b, round)
	x.groups.changeGroups(t, b, round+2, x.written["by-time"])
	x.deleteRecords(t, b)
	x.readAll(t, b, kind, round)
	var err error
	if x.image, err = b.image(t); err != nil {
		t.Fatal(err)
	}
	b.stop(t)
	if t.Failed() {
		t.FailNow()
	}
	run(t, exec.Command(ottla, "log", "verify", x.dir))
	// Apache does not complete the indexes of its metadata log.
	if kind == "ottla" && os.Getenv("AGAINST") != "apache" {
		checkFiles(t, x.dir)
	}
	if stray, _ := filepath.Glob(filepath.Join(x.dir, "*-stray")); len(stray) > 0 {
		t.Fatalf("%s in round %d set aside %v", kind, round, stray)
	}
}

// createTopics creates the permanent topics.
func (x *exchange) createTopics(t *testing.T, b *broker) {
	t.Helper()
	for topic, settings := range x.settings {
		b.create(t, topic, 1, settings...)
	}
	b.create(t, "again", 1)
	b.create(t, "doomed-0", 2)
	r, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(t.Context(), b.client)
	if err != nil || r.ErrorCode != 0 {
		t.Fatal(err, kerr.ErrorForCode(r.ErrorCode))
	}
	x.producer = record.ProducerState{ID: r.ProducerID, Epoch: r.ProducerEpoch}
}

// checkUnchanged checks that b serves what the broker before served.
func (x *exchange) checkUnchanged(t *testing.T, b *broker, kind string, round int) {
	t.Helper()
	image, err := "", error(nil) // of the last attempt: a leader may be missing at first
	defer func() {
		if image != x.image {
			t.Logf("%s in round %d: %v\n%s", kind, round, err, firstDifference(image, x.image))
		}
	}()
	eventually(t, "the broker serves what the one before did", func() bool {
		image, err = b.image(t)
		return err == nil && image == x.image
	})
	x.readAll(t, b, kind, round)
	if got := b.readCommitted(t, round-1); got != x.committed {
		t.Errorf("%s in round %d reads other committed records:\n%s", kind, round, firstDifference(got, x.committed))
	}
	if strings.Contains(x.committed, "commit false") {
		t.Errorf("records of aborted transactions are among the committed:\n%s", x.committed)
	}
}

func (x *exchange) readAll(t *testing.T, b *broker, kind string, round int) {
	t.Helper()
	for topic, want := range x.written {
		slices.Sort(want)
		if got, want := b.read(t, topic), sortedLines(strings.Join(want, "\n")); got != want {
			t.Errorf("%s in round %d, topic %s:\n%s", kind, round, topic, firstDifference(got, want))
		}
	}
	x.readTable(t, b, kind, round)
	details, err := b.admin.ListTopics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	details.EachPartition(func(d kadm.PartitionDetail) {
		p := fmt.Sprintf("%s-%d", d.Topic, d.Partition)
		if d.LeaderEpoch < x.epochs[p] {
			t.Errorf("%s in round %d: leader epoch of %s fell from %d to %d", kind, round, p, x.epochs[p], d.LeaderEpoch)
		}
		x.epochs[p] = d.LeaderEpoch
	})
}

// change changes topics, configurations and offsets. It is called in every round.
func (x *exchange) change(t *testing.T, b *broker, round int) {
	t.Helper()
	ctx := t.Context()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	deleted, err := b.admin.DeleteTopics(ctx, fmt.Sprintf("doomed-%d", round), "again")
	must(err)
	must(deleted.Error())
	delete(x.written, "again")
	delete(x.epochs, "again-0")
	b.create(t, fmt.Sprintf("doomed-%d", round+1), 2)
	b.create(t, "again", 1)
	grown, err := b.admin.CreatePartitions(ctx, 1, "growing")
	must(err)
	must(grown.Error())
	value := fmt.Sprint(1_000_000 + round)
	altered, err := b.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "max.message.bytes", Value: &value}}, "growing")
	must(err)
	must(altered[0].Err)
	altered, err = b.admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "message.max.bytes", Value: &value}}, 1)
	must(err)
	must(altered[0].Err)
	altered, err = b.admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "log.cleaner.io.buffer.size", Value: &value}})
	must(err)
	must(altered[0].Err)
	var offsets kadm.Offsets
	offsets.AddOffset("sequences", 0, int64(round), 0)
	offsets.AddOffset("by-size", 0, int64(round)+7, -1)
	eventually(t, "offsets are committed", func() bool { // which creates the topic
		return b.admin.CommitAllOffsets(ctx, "exchange", offsets) == nil
	})
}

// deleteRecords deletes all but the last three records of topic "deleted-records".
func (x *exchange) deleteRecords(t *testing.T, b *broker) {
	t.Helper()
	const topic = "deleted-records"
	ends, err := b.admin.ListEndOffsets(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	end, _ := ends.Lookup(topic, 0)
	var before kadm.Offsets
	before.AddOffset(topic, 0, end.Offset-3, -1)
	r, err := b.admin.DeleteRecords(t.Context(), before)
	if err != nil || r.Error() != nil {
		t.Fatal(err, r.Error())
	}
	x.written[topic] = x.written[topic][len(x.written[topic])-3:]
}

// image prints everything that the broker knows, except records: topics, configurations, offsets,
// producers and committed offsets. It returns an error while a partition has no leader.
func (b *broker) image(t *testing.T) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var out []string
	add := func(format string, args ...any) { out = append(out, fmt.Sprintf(format, args...)) }
	details, err := b.admin.ListTopics(ctx)
	if err != nil {
		return "", err
	}
	for _, d := range details {
		add("topic %s %s, %d partitions", d.Topic, d.ID, len(d.Partitions))
	}
	details.EachPartition(func(d kadm.PartitionDetail) {
		add("partition %s-%d leader %d replicas %v isr %v", d.Topic, d.Partition, d.Leader, d.Replicas, d.ISR)
	})
	starts, err := b.admin.ListStartOffsets(ctx, details.Names()...)
	if err != nil {
		return "", err
	}
	starts.Each(func(o kadm.ListedOffset) { add("start %s-%d %d %v", o.Topic, o.Partition, o.Offset, o.Err) })
	ends, err := b.admin.ListEndOffsets(ctx, details.Names()...)
	if err != nil {
		return "", err
	}
	ends.Each(func(o kadm.ListedOffset) { add("end %s-%d %d %v", o.Topic, o.Partition, o.Offset, o.Err) })
	maxima, err := b.admin.ListMaxTimestampOffsets(ctx, details.Names()...)
	if err != nil {
		return "", err
	}
	maxima.Each(func(o kadm.ListedOffset) {
		add("max %s-%d %d %d %v", o.Topic, o.Partition, o.Offset, o.Timestamp, o.Err)
	})
	producers, err := b.admin.DescribeProducers(ctx, details.TopicsSet())
	if err != nil {
		return "", err
	}
	producers.EachProducer(func(p kadm.DescribedProducer) {
		add("producer of %s-%d: %d epoch %d sequence %d at %d", p.Topic, p.Partition, p.ProducerID, p.ProducerEpoch, p.LastSequence, p.LastTimestamp)
	})
	add("%s", b.groups(t))
	configs, err := b.admin.DescribeTopicConfigs(ctx, details.Names()...)
	if err != nil {
		return "", err
	}
	for _, brokers := range [][]int32{{1}, {}} {
		c, err := b.admin.DescribeBrokerConfigs(ctx, brokers...)
		if err != nil {
			return "", err
		}
		configs = append(configs, c...)
	}
	for _, c := range configs {
		for _, k := range c.Configs {
			if k.Key == "min.insync.replicas" && k.Source == kmsg.ConfigSourceDynamicDefaultBrokerConfig && k.MaybeValue() == "1" {
				continue // the controller stores it for the ELR, and only Apache describes it as set
			}
			switch k.Source {
			case kmsg.ConfigSourceDynamicTopicConfig, kmsg.ConfigSourceDynamicBrokerConfig, kmsg.ConfigSourceDynamicDefaultBrokerConfig:
				add("config of %q: %s=%s", c.Name, k.Key, k.MaybeValue())
			}
		}
	}
	slices.Sort(out)
	return strings.Join(out, "\n"), nil
}

// create creates a topic. The settings have the form key=value.
func (b *broker) create(t *testing.T, topic string, partitions int32, settings ...string) {
	t.Helper()
	configs := map[string]*string{}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		configs[key] = &value
	}
	if r, err := b.admin.CreateTopic(t.Context(), partitions, 1, configs, topic); err != nil || r.Err != nil {
		t.Fatalf("create %s: %v %v", topic, err, r.Err)
	}
}

// complaint matches everything that DumpLogSegments can report about a file. gaps matches what it
// reports for every segment that does not begin at offset 0, and of a log that is compacted.
var (
	complaint = regexp.MustCompile(`(?i)isvalid: false|invalid bytes|is followed by|mismatch|out of order|not found|exception|could not`)
	gaps      = regexp.MustCompile(`Non-consecutive offsets in .*/compacted-0/.*\n(  -?\d+ is followed by \d+\n)+|Non-consecutive offsets in .*\n  -1 is followed by \d+\n`)
)

// checkFiles reads every file in dir with Apache's DumpLogSegments.
func checkFiles(t *testing.T, dir string) {
	t.Helper()
	logs := files(t, dir, ".log")
	indexes := slices.Concat(files(t, dir, ".index"), files(t, dir, ".timeindex"))
	if len(logs) < 25 {
		t.Fatalf("only %d segments", len(logs))
	}
	dump := func(files []string, flags ...string) string {
		t.Helper()
		out, status := runHosted(t, strings.Join(append([]string{toolPackage + "DumpLogSegments", "--files", strings.Join(files, ",")}, flags...), " "))
		out = gaps.ReplaceAllString(out, "")
		if at := complaint.FindStringIndex(out); at != nil {
			t.Errorf("DumpLogSegments %v:\n%s", flags, tail(out[:min(len(out), at[1]+1000)]))
		}
		if status != 0 {
			t.Errorf("DumpLogSegments %v: exit status %d:\n%s", flags, status, tail(out))
		}
		return out
	}
	out := dump(indexes, "--index-sanity-check")
	for _, index := range indexes {
		if !strings.Contains(out, index+" passed sanity check.") && !strings.Contains(out, index+" is empty.") {
			t.Errorf("%s does not pass the sanity check", index)
		}
	}
	dump(slices.Concat(logs, indexes, files(t, dir, ".snapshot")), "--deep-iteration", "--verify-index-only")
	metadata := filepath.Join(dir, "__cluster_metadata-0")
	checkpoints, _ := filepath.Glob(filepath.Join(metadata, "*.checkpoint"))
	segments, _ := filepath.Glob(filepath.Join(metadata, "*.log"))
	if len(checkpoints) == 0 {
		t.Error("no snapshot of the metadata")
	}
	for _, file := range slices.Concat(checkpoints, segments) {
		out := dump([]string{file}, "--cluster-metadata-decoder")
		if !strings.Contains(out, `payload: {"type":"`) {
			t.Errorf("no record of metadata in %s:\n%s", file, tail(out))
		}
	}
}

// files returns the files with this suffix in the directories of live partitions and
// of the metadata log.
func files(t *testing.T, dir, suffix string) (found []string) {
	t.Helper()
	partitions, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range partitions {
		if !p.IsDir() || strings.HasSuffix(p.Name(), "-delete") {
			continue
		}
		of, err := filepath.Glob(filepath.Join(dir, p.Name(), "*"+suffix))
		if err != nil {
			t.Fatal(err)
		}
		found = append(found, of...)
	}
	return found
}
