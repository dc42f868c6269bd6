package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/loadtest"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/base/textfile"
	"ottla/internal/config"
)

func (a *app) bench() *cobra.Command {
	return group("bench", "Benchmarks: produce, consume, end-to-end latency; compare runs; estimate costs.",
		a.benchKind("produce", "Write records and measure the time from the intended send to the acknowledgement.",
			"ottla bench produce --records 5M --size 100\nottla bench produce --throughput 50000 --records 1M --max-p99 10ms\n"+
				"ottla bench produce --topic t --num-records 200000 --record-size 200 --throughput -1 --output kafka"),
		a.benchKind("consume", "Read records as fast as they come.",
			"ottla bench consume --records 5M\nottla bench consume --topic t --num-records 200000 --output kafka"),
		a.benchKind("e2e", "Write and read records and measure the time from the intended send to the receipt.",
			"ottla bench e2e --throughput 1000 --records 60000\nottla bench e2e --records 10000 --output kafka"),
		a.benchCompare(), a.benchCost())
}

// benchFlags are the flags of all kinds of bench. Where kafka-producer-perf-test 4.4 has the same
// flag, its name and meaning are the same.
type benchFlags struct {
	kind            string
	topic           string
	records, size   string
	throughput      string
	payloadFile     string
	warmup          time.Duration
	warmupRecords   int64
	transactionalID string
	properties      []string
	partitions      int32
	replicas        int16
	save            string
	targets         targets
	seed            uint64

	number  int64 // parsed records
	bytes   int   // parsed size
	rate    float64
	payload [][]byte

	delivery *delivery
}

func (a *app) benchKind(kind, short, example string) *cobra.Command {
	b := &benchFlags{kind: kind}
	return a.leaf(leaf{
		use: kind, short: short, example: example, result: loadtest.Result{}, formats: []string{"kafka"},
		flags: func(f *pflag.FlagSet) {
			f.SetNormalizeFunc(perfTestNames)
			f.StringVar(&b.topic, "topic", "bench", "topic to use; created if it does not exist")
			if kind == "consume" {
				f.StringVar(&b.records, "records", "", "records to read, such as 200000 or 5M; by default all that the topic has (also --num-records)")
			} else {
				f.StringVar(&b.records, "records", "1M", "records to measure, such as 200000 or 5M (also --num-records)")
			}
			f.DurationVar(&b.warmup, "warmup", 2*time.Second, "time at the beginning that is not counted")
			f.StringArrayVar(&b.properties, "command-property", nil, "a client property, `key=value`, as -X")
			f.Int32VarP(&b.partitions, "partitions", "p", 6, "partitions, if the topic is created")
			f.Int16Var(&b.replicas, "replication-factor", -1, "replication factor, if the topic is created")
			f.StringVar(&b.save, "save", "", "save the run as `DIR`/bench-N.json and .hgrm; creates DIR if it is missing")
			f.Float64Var(&b.targets.minRate, "min-rate", 0, "exit 10 if the throughput is lower, in records per second")
			if kind == "consume" {
				return
			}
			f.DurationVar(&b.targets.maxP99, "max-p99", 0, "exit 10 if the p99 latency is higher")
			f.StringVar(&b.size, "size", "100", "bytes of a value, such as 100 or 1KiB (also --record-size)")
			f.StringVar(&b.throughput, "throughput", "-1", "records per second, evenly spaced; -1 is as fast as possible")
			f.StringVar(&b.payloadFile, "payload-file", "", "`file` with values, one a line, picked at random")
			f.Int64Var(&b.warmupRecords, "warmup-records", 0, "records at the beginning that are not counted, instead of --warmup")
			f.StringVar(&b.transactionalID, "transactional-id", "", "write in transactions of 3 s under this id")
			f.Uint64Var(&b.seed, "random-seed", 0, "seed of the values")
		},
		run: func(ctx context.Context, _ []string) error {
			if err := b.parse(); err != nil {
				return err
			}
			return a.runBench(ctx, b)
		},
	})
}

// perfTestNames accepts the names that Apache's perf tools have for our flags.
func perfTestNames(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	switch name {
	case "num-records", "messages":
		name = "records"
	case "record-size":
		name = "size"
	case "producer-props":
		name = "command-property"
	}
	return pflag.NormalizedName(name)
}

// parse reads the numbers and makes the values.
func (b *benchFlags) parse() (err error) {
	if b.kind == "consume" && b.records == "" {
		return nil
	}
	if b.number, err = admin.ParseCount(b.records); err != nil || b.number < 1 {
		return usagef("--records %s: write a number, such as 200000 or 5M", b.records)
	}
	if b.kind == "consume" {
		return nil
	}
	n, err := config.ParseSize(b.size)
	if err != nil || n < 0 || n > 1<<30 {
		return usagef("--size %s: write a number of bytes, such as 100 or 1KiB", b.size)
	}
	b.bytes = int(n)
	if b.rate = -1; b.throughput != "-1" {
		count, err := admin.ParseCount(b.throughput)
		if err != nil {
			return usagef("--throughput %s: write records per second, or -1", b.throughput)
		}
		b.rate = float64(count)
	}
	if b.payloadFile != "" {
		return b.readPayload()
	}
	return nil
}

func (b *benchFlags) readPayload() error {
	file, err := os.Open(b.payloadFile)
	if err != nil {
		return usagef("--payload-file: %s", err)
	}
	defer file.Close() // it was only read
	for lines := textfile.NewLines(b.payloadFile, file); ; {
		line, err := lines.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return usagef("--payload-file: %s", err)
		}
		if line = bytes.TrimRight(line, textfile.Blanks); len(line) > 0 {
			b.payload = append(b.payload, line)
		}
	}
	if len(b.payload) == 0 {
		return usagef("--payload-file %s has no lines", b.payloadFile)
	}
	return nil
}

// load returns what is to be sent: letters, or lines of the payload file.
func (b *benchFlags) load() *loadtest.Load {
	l := &loadtest.Load{Records: b.number, Rate: b.rate, Warmup: b.warmup, WarmupRecords: b.warmupRecords}
	if len(b.payload) == 0 {
		l.Value = loadtest.Letters(b.bytes, b.seed)
		return l
	}
	random := rand.New(rand.NewPCG(b.seed, 0))
	l.Value = func() []byte { return b.payload[random.IntN(len(b.payload))] }
	return l
}

// largestBatchOfOne returns an upper bound for the size of a batch with one record, in bytes.
func (b *benchFlags) largestBatchOfOne() int32 {
	largest := b.bytes
	for _, value := range b.payload {
		largest = max(largest, len(value))
	}
	return int32(batchOverhead + largest)
}

func (a *app) runBench(ctx context.Context, b *benchFlags) error {
	if b.save != "" {
		if err := os.MkdirAll(b.save, 0o755); err != nil { // before the run, which would be lost
			return usagef("--save: %s", err)
		}
	}
	a.properties = append(a.properties, b.properties...)
	c, settings, err := a.producerConfig(b.kind == "consume")
	if err != nil {
		return err
	}
	b.delivery = a.newDelivery(c, settings)
	opts := b.delivery.options()
	if b.transactionalID != "" {
		opts = []kgo.Opt{kgo.TransactionalID(b.transactionalID)}
	}
	if settings.Partitioner != nil {
		opts = append(opts, kgo.RecordPartitioner(settings.Partitioner))
	}
	if settings.BatchSize > 0 { // a larger record gets a batch of its own
		opts = append(opts, kgo.ProducerBatchMaxBytes(max(settings.BatchSize, b.largestBatchOfOne())))
	}
	if !c.Has("compression.type") { // franz-go's default is snappy, Java's none
		opts = append(opts, kgo.ProducerBatchCompression(kgo.NoCompression()))
	}
	partitions, err := a.benchTopic(ctx, b)
	if err != nil {
		return err
	}
	client, err := a.dial(ctx, opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	m, err := a.measure(ctx, client, b)
	if m == nil {
		return err
	}
	r := m.Result()
	r.Kind, r.Topic, r.Partitions, r.Settings = b.kind, b.topic, partitions, b.settings(c.Public())
	if b.save != "" {
		if saveErr := loadtest.Save(b.save, &r, m); saveErr != nil {
			r.Saved = nil
			err = errors.Join(err, fmt.Errorf("save the run: %w", saveErr))
		}
	}
	if r.Errors > 0 {
		err = errors.Join(err, admin.Failed(fmt.Sprintf("%s of %d records failed, the first", humanize.Count(r.Errors), b.number), m.Err(), "", produceHint(m.Err(), &kgo.Record{Topic: b.topic})))
	}
	return errors.Join(err, a.showBench(r), b.targets.missed(r))
}

func (b *benchFlags) settings(props map[string]string) map[string]string {
	out := map[string]string{"records": b.records, "warmup": b.warmup.String()}
	if b.kind != "consume" {
		out["size"], out["throughput"] = b.size, b.throughput
	}
	maps.Copy(out, props)
	return out
}

func (a *app) showBench(r loadtest.Result) error {
	if a.format == "kafka" {
		kafkaLine(a.out, r)
		return nil
	}
	return a.showOne(r, r.Topic, func(w io.Writer) { writeBench(w, r) })
}

// benchTopic creates the topic if it is missing, and returns how many partitions it has. It uses a
// client of its own, because kgo remembers for a while that a topic was missing.
func (a *app) benchTopic(ctx context.Context, b *benchFlags) (int, error) {
	client, err := a.dial(ctx)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	adm := a.adminOf(client)
	topics, err := adm.ListTopics(ctx, b.topic)
	if err != nil {
		return 0, admin.Failed("look for topic "+b.topic, err, "", "")
	}
	t := topics[b.topic]
	if t.Err == nil {
		return len(t.Partitions), nil
	}
	if !errors.Is(t.Err, kerr.UnknownTopicOrPartition) || b.kind == "consume" {
		return 0, admin.Failed("topic "+b.topic, t.Err, "", "fill one: ottla bench produce --topic "+quote.Words(b.topic))
	}
	resp, err := adm.CreateTopic(ctx, b.partitions, b.replicas, nil, b.topic)
	if err != nil {
		return 0, admin.Failed("create topic "+b.topic, err, resp.ErrMessage, "")
	}
	a.note("topic %s created: %s", b.topic, humanize.Plural(b.partitions, "partition"))
	return int(b.partitions), nil
}
