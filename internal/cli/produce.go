package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/base/topicpartition"
	"ottla/internal/cli/recordfile"
	"ottla/internal/clientconfig"
	"ottla/internal/protocol"
)

// A Produced sums up what `produce` wrote.
type Produced struct {
	Topic      string              `json:"topic" doc:"of several, the first by name"`
	Records    int64               `json:"records"`
	Millis     float64             `json:"elapsed_ms"`
	Partitions []ProducedPartition `json:"partitions"`
}

// A ProducedPartition tells which offsets the records have that went to a partition.
type ProducedPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Records   int64  `json:"records"`
	First     int64  `json:"first_offset"`
	Last      int64  `json:"last_offset"`
}

// topics returns the topics that have got records, sorted.
func (p Produced) topics() (names []string) {
	for _, r := range p.Partitions {
		names = append(names, r.Topic)
	}
	return slices.Compact(names)
}

func (p Produced) line() string {
	topics, target := p.topics(), p.Topic
	if len(topics) > 1 {
		target = humanize.Plural(len(topics), "topic")
	}
	var parts []string
	for _, r := range p.Partitions {
		offsets := fmt.Sprintf("offset %d", r.First)
		if r.Last > r.First {
			offsets = fmt.Sprintf("offsets %d–%d", r.First, r.Last)
		}
		part := fmt.Sprintf("partition %d %s", r.Partition, offsets)
		if len(topics) > 1 {
			part = r.Topic + " " + part
		}
		parts = append(parts, part)
	}
	line := fmt.Sprintf("%s to %s in %.0f ms", humanize.Plural(p.Records, "record"), target, p.Millis)
	if len(parts) > 0 {
		line += ": " + few(parts)
	}
	return line
}

// produceFlags are the flags of `produce`.
type produceFlags struct {
	topic, format, input, key string
	headers                   []string
	partition                 int32
	keep, tombstone, create   bool
	acks, codec               string
	acksFlag                  *pflag.Flag // tells whether --acks was given
	keyField                  string
	asJSON                    bool
	jsonColumns               []string
	csv                       recordfile.CSVOptions
	schemas                   produceSchemas
}

func (a *app) produce() *cobra.Command {
	var p produceFlags
	return a.leaf(leaf{
		use: "produce TOPIC", short: "Produce records from stdin: lines, a custom format, JSON Lines or CSV.",
		example: "seq 5 | ottla produce hello\necho 'k1 v1' | ottla produce hello -f '%k %v\\n'\n" +
			"ottla produce clicks --key-field user.id <clicks.jsonl\nottla produce orders -i csv --as-json --key-field id --json-columns amount <orders.csv\n" +
			"ottla produce orders -i jsonl <orders.jsonl\nottla produce orders -i csv --key-column id --value-column status <orders.csv\n" +
			`echo '{"id":1}' | ottla produce orders --value-schema topic`,
		args: cobra.ArbitraryArgs, complete: a.completeTopics, result: Produced{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&p.topic, "topic", "", "the topic, as an alternative to the argument")
			f.StringVarP(&p.format, "format", "f", "", "input format: %k key, %v value, …; as in rpk")
			f.StringVarP(&p.input, "input", "i", "lines", "input type: lines, jsonl, csv, or raw for lines that may have any byte but LF")
			f.StringVar(&p.csv.KeyColumn, "key-column", "", "with -i csv: `name` of the key column (default key)")
			f.StringVar(&p.csv.ValueColumn, "value-column", "", "with -i csv: `name` of the value column (default value); other columns are then ignored")
			f.BoolVar(&p.csv.NoHeader, "no-header", false, "with -i csv: the first row is a record, and the columns are key and value")
			f.BoolVar(&p.asJSON, "as-json", false, "with -i csv: the value is the whole row, as a JSON object of strings")
			f.StringSliceVar(&p.jsonColumns, "json-columns", nil, "with --as-json: `names` of the columns that have JSON, such as numbers, instead of text")
			f.StringVarP(&p.key, "key", "k", "", "key of every record")
			f.StringVar(&p.keyField, "key-field", "", "take the key from the field `name` of each value, a JSON object; user.id is nested")
			f.StringArrayVarP(&p.headers, "header", "H", nil, "header `name=value` of every record; may be repeated")
			f.Int32VarP(&p.partition, "partition", "p", -1, "produce to this partition only")
			f.BoolVar(&p.keep, "keep-partitions", false, "with -i jsonl or csv: produce each record to the partition given in the input")
			f.BoolVar(&p.tombstone, "tombstone", false, "produce an empty or missing value as null (a tombstone); with -k, also for an empty input")
			f.BoolVar(&p.create, "create", false, "create the topic if it does not exist, with the broker's defaults; with --keep-partitions, with enough partitions")
			f.StringVar(&p.acks, "acks", "all", "acknowledgements to wait for: all, 1 or 0")
			p.acksFlag = f.Lookup("acks")
			f.StringVarP(&p.codec, "compression", "z", "", "compression codec: none, gzip, snappy, lz4 or zstd")
			p.schemas.add(f)
		},
		run: func(ctx context.Context, args []string) error {
			if len(args) > 1 {
				return recordsAsArguments(args[0], args[1:])
			}
			if len(args) > 0 {
				p.topic = args[0]
			}
			return a.runProduce(ctx, p)
		},
	})
}

func (p *produceFlags) options() ([]kgo.Opt, error) {
	if _, err := clientconfig.Acks(p.acks); err != nil {
		return nil, usagef("--acks %s: %s", p.acks, err)
	}
	opts := []kgo.Opt{kgo.DefaultProduceTopic(p.topic)}
	if p.codec != "" {
		codec, err := clientconfig.Compression(p.codec)
		if err != nil {
			return nil, usagef("-z %s: %s", p.codec, err)
		}
		opts = append(opts, codec)
	}
	if p.choosesPartition() {
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	return append(opts, kgo.UnknownTopicRetries(3)), nil
}

// choosesPartition reports whether the user says which partition a record goes to.
func (p *produceFlags) choosesPartition() bool { return p.keep || p.partition >= 0 }

// complete sets the topic, key, partition and headers that the flags give to every record.
func (p *produceFlags) complete(r *kgo.Record) error {
	r.Topic = cmp.Or(p.topic, r.Topic)
	if r.Topic == "" {
		return usagef("produce: specify a topic, as in: ottla produce hello")
	}
	if p.key != "" {
		r.Key = []byte(p.key)
	}
	if p.partition >= 0 {
		r.Partition = p.partition
	}
	if p.tombstone && len(r.Value) == 0 {
		r.Value = nil
	}
	for _, h := range p.headers {
		name, value, ok := strings.Cut(h, "=")
		if !ok {
			return usagef("-H %s: write name=value", h)
		}
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	return nil
}

// resolveDeliverAt writes the time of the header that delays a record in a form that brokers read.
// It must have a date, since the other forms of a time lie in the past.
func (p *produceFlags) resolveDeliverAt(now time.Time) error {
	for i, h := range p.headers {
		text, delays := strings.CutPrefix(h, protocol.DeliverAtHeader+"=")
		if _, asIs := protocol.ParseDeliverAt(text); !delays || asIs {
			continue
		}
		if w, ok := parseWrittenTime(text, now); !ok || !w.hasDate {
			return usagef("-H %s: write a time, such as 2030-01-31T08:00:00Z, or milliseconds since 1970", h)
		}
		ms, err := parseTimeOfChange(text, now)
		if err != nil {
			return err
		}
		p.headers[i] = protocol.DeliverAtHeader + "=" + time.UnixMilli(ms).UTC().Format(time.RFC3339Nano)
	}
	return nil
}

func (a *app) runProduce(ctx context.Context, p produceFlags) error {
	source, err := p.reader(a.In, a.note)
	if err != nil {
		return err
	}
	if err := p.resolveDeliverAt(time.Now()); err != nil {
		return err
	}
	opts, err := p.options()
	if err != nil {
		return err
	}
	if p.acksFlag.Changed { // as a property, since idempotence depends on it
		a.properties = append(a.properties, "acks="+p.acks)
	}
	c, settings, err := a.producerConfig(p.choosesPartition())
	if err != nil {
		return err
	}
	if err := a.openSchemas(ctx, &p.schemas, p.topic); err != nil {
		return err
	}
	if settings.Partitioner != nil {
		opts = append(opts, kgo.RecordPartitioner(settings.Partitioner))
	}
	delivery := a.newDelivery(c, settings)
	topics := &targetTopics{app: a, create: p.create, keep: p.keep, known: map[string]*targetTopic{}}
	out, err := a.dialProducer(ctx, settings.BatchSize, topics.batchLimit, append(opts, delivery.options()...))
	if err != nil {
		return err
	}
	defer out.close()
	topics.adm = kadm.NewClient(out.unsized)
	sizedByInput := p.create && p.keep // the first record says how many partitions a new topic needs
	if p.topic != "" && !sizedByInput {
		if err := topics.ensure(ctx, p.topic, p.partition); err != nil { // before somebody has typed the first record
			return err
		}
	}
	if a.Terminal && p.format == "" {
		a.note("one record per line; Ctrl-D ends the input")
	}
	start := time.Now()
	tally := produceTally{partitions: map[topicpartition.ByName]*ProducedPartition{}, delivery: delivery, topics: topics}
	finishing, stopFinishing := outlast(ctx, finishTime)
	defer stopFinishing()
	producing, stop := delivery.watch(finishing, out)
	defer stop()
	readErr := send(producing, out, source, &p, topics, &tally)
	if readErr == nil && p.topic != "" && len(topics.known) == 0 { // sizedByInput, and the input is empty
		readErr = topics.ensure(producing, p.topic, -1)
	}
	topics.noteGrown()
	flushErr := out.current.Flush(context.WithoutCancel(ctx)) // every record is acknowledged or has failed
	err = errors.Join(tally.failure(), readErr, flushErr)
	if ctx.Err() != nil { // readErr only says that the read was interrupted
		err = ctx.Err()
		if lost := tally.failure(); lost != nil {
			err = &stopError{lost}
		}
	}
	sum := tally.sum(p.topic, time.Since(start))
	if err != nil && sum.Records == 0 {
		return err
	}
	return errors.Join(err, a.showOne(sum, sum.Topic, func(w io.Writer) { fmt.Fprintln(w, sum.line()) }))
}

// send produces all records of the source. It stops early if one fails or ctx ends; the tally then
// has the error.
func send(ctx context.Context, out *producer, source recordfile.Reader, p *produceFlags, topics *targetTopics, tally *produceTally) error {
	for ctx.Err() == nil && !tally.failed() {
		r, err := source.ReadRecord()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the input: %w", err)
		}
		if err := p.complete(r); err != nil {
			return err
		}
		if err := p.schemas.encode(r); err != nil {
			return source.Errorf("%s", err)
		}
		out.makeRoom(ctx, r)
		if tally.failed() { // while the input was waited for: a later record must not take the place of lost ones
			return nil
		}
		chosen := int32(-1)
		if p.choosesPartition() {
			chosen = r.Partition
		}
		if err := topics.ensure(ctx, r.Topic, chosen); err != nil {
			return err
		}
		topics.known[r.Topic].client = out.current
		out.current.Produce(ctx, r, tally.add)
	}
	return nil
}

// produceTally counts what was acknowledged. The client calls add from its own goroutines.
type produceTally struct {
	mu         sync.Mutex
	partitions map[topicpartition.ByName]*ProducedPartition
	delivery   *delivery
	topics     *targetTopics
	err        error // the first refusal
	unanswered unanswered
}

func (t *produceTally) failed() bool { return t.failure() != nil }

// failure returns why records failed, or nil.
func (t *produceTally) failure() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.unanswered.records == 0 {
		return t.err
	}
	lost := t.unanswered
	return errors.Join(t.err, &lost)
}

// An unanswered reports records that were given up without an acknowledgement. The broker may have
// written them, so that a script which sends them again may double them.
type unanswered struct {
	records int64
	topic   string
	err     error // the last that the client met
	hint    string
}

func (e *unanswered) Unwrap() error { return e.err }

func (e *unanswered) Error() string {
	return fmt.Sprintf("%s to %s: no acknowledgement; the broker may have written them anyway: %s (%s)",
		humanize.Plural(e.records, "record"), e.topic, admin.WhereAndWhy(e.err), cmp.Or(e.hint, "see: ottla cluster health"))
}

func (t *produceTally) add(r *kgo.Record, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err = t.delivery.outcome(err); err != nil {
		hint := produceHint(err, r)
		if errors.Is(err, kerr.InvalidRecord) && t.topics.validates(r.Topic) { // the client drops the broker's message
			hint = "the topic validates schemas; encode JSON with --value-schema topic, or --key-schema topic"
		}
		switch {
		case mayBeWritten(err):
			t.unanswered = unanswered{t.unanswered.records + 1, r.Topic, err, hint}
		case t.err == nil:
			t.err = admin.Failed("produce to "+r.Topic, err, "", hint)
		}
		return
	}
	key := topicpartition.ByName{Topic: r.Topic, Partition: r.Partition}
	p := t.partitions[key]
	if p == nil {
		p = &ProducedPartition{Topic: r.Topic, Partition: r.Partition, First: r.Offset, Last: r.Offset}
		t.partitions[key] = p
	}
	p.Records++
	p.First, p.Last = min(p.First, r.Offset), max(p.Last, r.Offset)
}

func produceHint(err error, r *kgo.Record) string {
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return "create it: " + quote.Command("ottla topic create", "", r.Topic)
	case errors.Is(err, kerr.MessageTooLarge):
		return "see max.message.bytes: " + quote.Command("ottla config get topic", "", r.Topic, "max.message.bytes")
	case errors.Is(err, kerr.NotEnoughReplicas), errors.Is(err, kerr.LeaderNotAvailable):
		return "see: " + quote.Command("ottla topic describe", "", r.Topic)
	case errors.Is(err, kerr.PolicyViolation):
		return "a mirrored topic is read-only until its mirror is promoted or failed over; see: ottla mirror list"
	case errors.Is(err, kerr.InvalidRecord) && r.Key == nil:
		return "a topic with cleanup.policy=compact rejects records without a key: add -k KEY, or -f '%k %v\\n'"
	}
	return ""
}

func (t *produceTally) sum(topic string, elapsed time.Duration) Produced {
	t.mu.Lock()
	defer t.mu.Unlock()
	sum := Produced{Topic: topic, Millis: float64(elapsed.Microseconds()) / 1000, Partitions: []ProducedPartition{}}
	for _, p := range t.partitions {
		sum.Records += p.Records
		sum.Partitions = append(sum.Partitions, *p)
		if sum.Topic == "" || p.Topic < sum.Topic {
			sum.Topic = p.Topic
		}
	}
	slices.SortFunc(sum.Partitions, func(a, b ProducedPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return sum
}
