package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/topicpartition"
	"ottla/internal/schema/serde"
)

// consumeFlags are the flags of `consume`.
type consumeFlags struct {
	topics         []string
	regex, toEnd   bool
	number         int64
	format, offset string
	key, group     string
	until, search  string
	ignoreCase     bool
	stop           *admin.StartRule // --until; nil if not given
	queue          string
	registry       string
	decode         string
	openRegistry   registryOpener // by --registry and --decode
	partitions     []int32
	committed      bool
	set            *pflag.FlagSet // tells which flags were given
}

func (a *app) consume() *cobra.Command {
	var c consumeFlags
	return a.leaf(leaf{
		use: "consume TOPIC…", short: "Consume records, by default from the earliest offset and without a group; runs until Ctrl-C, -n, -e or --until.",
		example: "ottla consume hello -n 5 -f '%p@%o %v\\n'\nottla consume hello --offset -10 -e -o jsonl\n" +
			"ottla consume 'cdc.*' --offset @1h --key 4711\nottla consume logs --offset @2h --until @1h --search timeout\nottla consume hello -f '%d{go[15:04:05]} %k %v %h{%k=%v }\\n'\nottla consume hello --group readers -n 5   # consume the next five, and commit their offsets\nottla consume jobs --queue workers",
		args: cobra.ArbitraryArgs, complete: a.completeTopics, result: []admin.Record{},
		flags: func(f *pflag.FlagSet) {
			c.set = f
			f.StringSliceVar(&c.topics, "topic", nil, "topics, as an alternative to the arguments")
			f.BoolVarP(&c.regex, "regex", "r", false, "treat names as regular expressions instead of globs")
			f.Int64VarP(&c.number, "number", "n", 0, "stop after this many records")
			f.BoolVarP(&c.toEnd, "end", "e", false, "stop at each partition's current end offset, or at its first open transaction")
			f.StringVarP(&c.format, "format", "f", "%v\\n", "output format: %t topic, %p partition, %o offset, %k key, %v value, %d time, %h{%k=%v } headers, …; as in rpk")
			f.StringVar(&c.offset, "offset", "start", "start offset: start, end, `N`, -N (before the end), +N (after the start), @TIME such as @2h, @03:10 or @2026-01-02T03:10")
			f.StringVar(&c.until, "until", "", "stop before this offset or time, at the current end at the latest: `N`, -N, +N or @TIME, as for --offset")
			f.StringVar(&c.search, "search", "", "only records with this `text` in the key, the value or a header")
			f.BoolVarP(&c.ignoreCase, "ignore-case", "i", false, "with --search, ignore the case of letters")
			f.Int32SliceVarP(&c.partitions, "partition", "p", nil, "only these partitions")
			f.StringVar(&c.key, "key", "", "only records with this key")
			f.StringVarP(&c.group, "group", "g", "", "consume as a member of this consumer `group`: resume at its committed offsets, and commit what was printed; --offset applies to a new group")
			f.StringVar(&c.queue, "queue", "", "consume as a member of this share `group`: each record goes to one member, and is accepted once it is printed")
			f.StringVar(&c.registry, "registry", "", "`URL` of another schema registry than the cluster's, to decode Avro, Protobuf and JSON Schema records")
			f.StringVar(&c.decode, "decode", "auto", "`when` the cluster's registry decodes a record: auto if its schema belongs to the topic, always, or never")
			f.BoolVar(&c.committed, "read-committed", false, "skip records of open and aborted transactions; the default, unless a client property sets isolation.level")
		},
		run: func(ctx context.Context, args []string) error {
			c.topics = append(args, c.topics...)
			if len(c.topics) == 0 {
				return usagef("consume: specify a topic, as in: ottla consume hello")
			}
			return a.runConsume(ctx, c)
		},
	})
}

func (a *app) runConsume(ctx context.Context, c consumeFlags) error {
	printer, err := a.recordPrinter(c.format, c.registry == "")
	if err != nil {
		return err
	}
	if c.openRegistry, err = a.decoding(&c); err != nil {
		return err
	}
	start, err := c.parseRange(time.Now())
	if err != nil {
		return err
	}
	if c.queue != "" {
		return errors.Join(a.consumeQueue(ctx, c, start, printer), printer.end())
	}
	if c.committed, err = a.readsCommitted(c.committed); err != nil {
		return err
	}
	opts := []kgo.Opt{kgo.KeepControlRecords()}
	if c.committed {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if c.group != "" {
		return errors.Join(a.consumeInGroup(ctx, c, start, opts, printer), printer.end())
	}
	client, err := a.dial(ctx, append(opts, kgo.KeepRetryableFetchErrors())...)
	if err != nil {
		return err
	}
	defer client.Close()
	plan, err := a.awaitPlan(ctx, client, c, start)
	if err != nil {
		return err
	}
	assigned := map[string]map[int32]kgo.Offset{}
	for tp, r := range plan {
		if c.toEnd && r.from >= r.to {
			continue
		}
		if assigned[tp.Topic] == nil {
			assigned[tp.Topic] = map[int32]kgo.Offset{}
		}
		assigned[tp.Topic][tp.Partition] = kgo.NewOffset().At(r.from)
	}
	if len(assigned) > 0 {
		client.AddConsumePartitions(assigned)
	}
	return errors.Join(a.follow(ctx, client, newReading(c, client, plan, printer), nil), printer.end())
}

// parseRange returns --offset, and sets c.stop from --until, which implies --end.
func (c *consumeFlags) parseRange(now time.Time) (admin.StartRule, error) {
	read := parseTime
	if c.group != "" { // the range decides which offsets are committed
		read = parseTimeOfChange
	}
	start, err := parseOffset("--offset", c.offset, read, now)
	if err != nil || !c.set.Changed("until") {
		return start, err
	}
	stop, err := parseOffset("--until", c.until, read, now)
	if err == nil && stop.Kind == start.Kind && stop.N < start.N {
		err = usagef("consume: --until %s is before --offset %s", c.until, c.offset)
	}
	c.stop, c.toEnd = &stop, true
	return start, err
}

// A reading is how far `consume` has come.
type reading struct {
	consumeFlags
	plan    map[topicpartition.ByName]readRange
	open    map[topicpartition.ByName]bool // partitions with records left to read before --end
	out     recordPrinter
	decoder *serde.Registry // nil for none
	printed int64
}

func newReading(c consumeFlags, client *kgo.Client, plan map[topicpartition.ByName]readRange, out recordPrinter) *reading {
	r := &reading{consumeFlags: c, plan: plan, open: map[topicpartition.ByName]bool{}, out: out, decoder: c.openRegistry(client)}
	for tp, rng := range plan {
		if rng.from < rng.to {
			r.open[tp] = true
		}
	}
	return r
}

// take prints a record if it matches the flags. It reports whether --number is reached.
func (r *reading) take(ctx context.Context, record *kgo.Record) (enough bool, err error) {
	tp := topicpartition.ByName{Topic: record.Topic, Partition: record.Partition}
	if record.Offset >= r.plan[tp].to-1 {
		delete(r.open, tp)
	}
	if r.isBeyond(record) || record.Attrs.IsControl() {
		return false, nil
	}
	readable, by := r.decoder.Readable(ctx, record)
	if !r.matches(readable) {
		return false, nil
	}
	if err := r.out.print(readable, record, by); err != nil {
		return false, err
	}
	r.printed++
	return r.number > 0 && r.printed >= r.number, nil
}

// isBeyond reports whether a record is at or after the offset at which to stop.
func (r *reading) isBeyond(record *kgo.Record) bool {
	return r.toEnd && record.Offset >= r.plan[topicpartition.ByName{Topic: record.Topic, Partition: record.Partition}].to
}

// follow prints records until --number or --end is reached, or ctx ends. If it reads in a group, m
// is the member, else nil.
func (a *app) follow(ctx context.Context, client *kgo.Client, r *reading, m *member) error {
	if a.Terminal && !r.toEnd && len(r.open) == 0 {
		a.note("no records yet; waiting for new ones (Ctrl-C stops)")
	}
	outages := outages{}
	for !r.toEnd || !m.done(r.open) {
		fetches := m.poll(ctx, client)
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := outages.check(fetches, r.group, a.retryTimeout()); err != nil {
			return err
		}
		printed, enough, err := r.takeAll(ctx, client, fetches)
		if err == nil {
			err = a.out.Flush()
		}
		if err != nil {
			return err
		}
		m.written(client, printed) // only now: a group must not commit what a failed write has lost
		if enough {
			return nil
		}
	}
	a.noteOpenTransactions(r.plan)
	return nil
}

// takeAll prints the records of a poll until --number is reached, and reports whether it is. It
// returns the records and markers within the range that it has passed.
func (r *reading) takeAll(ctx context.Context, client *kgo.Client, fetches kgo.Fetches) (taken []*kgo.Record, enough bool, err error) {
	for iter := fetches.RecordIter(); !iter.Done() && !enough; {
		record := iter.Next()
		if enough, err = r.take(ctx, record); err != nil {
			return nil, false, err
		}
		if r.isBeyond(record) {
			client.PauseFetchPartitions(map[string][]int32{record.Topic: {record.Partition}})
		} else {
			taken = append(taken, record)
		}
	}
	return taken, enough, nil
}

// outages are those of the partitions that are read.
type outages map[topicpartition.ByName]*admin.Outage

// check returns the first error of the fetches that is not worth waiting for any longer.
func (o outages) check(fetches kgo.Fetches, group string, patience time.Duration) error {
	for _, e := range fetches.Errors() {
		if e.Topic == "" {
			return admin.Failed("consume as a member of group "+group, e.Err, "", "")
		}
		tp := topicpartition.ByName{Topic: e.Topic, Partition: e.Partition}
		if o[tp] == nil {
			o[tp] = new(admin.Outage)
		}
		if o[tp].Tolerates(e.Err, patience) {
			continue
		}
		return admin.Failed(fmt.Sprintf("fetch %s-%d", e.Topic, e.Partition), e.Err, "", "")
	}
	return nil
}

// A recordPrinter prints records, as the registry made them readable. end is called once behind the
// last, and closes a JSON array.
type recordPrinter struct {
	print func(readable, written *kgo.Record, by serde.Schemas) error
	end   func() error
}

// recordPrinter returns the printer that -o and -f ask for. With withRaw, JSON also has the bytes
// of what was decoded, so that `produce` can copy the records.
func (a *app) recordPrinter(layout string, withRaw bool) (recordPrinter, error) {
	asJSON := func(write func(any) error) func(_, _ *kgo.Record, _ serde.Schemas) error {
		return func(readable, written *kgo.Record, by serde.Schemas) error {
			if withRaw {
				return write(admin.RecordOf(readable, by).WithRaw(written))
			}
			return write(admin.RecordOf(readable, by))
		}
	}
	nothing := func() error { return nil }
	switch a.format {
	case "jsonl":
		return recordPrinter{print: asJSON(func(r any) error { return writeJSON(a.out, r, false) }), end: nothing}, nil
	case "json":
		write, end := a.jsonArray()
		return recordPrinter{print: asJSON(write), end: end}, nil
	case "name":
		return recordPrinter{print: func(r, _ *kgo.Record, _ serde.Schemas) error {
			_, err := fmt.Fprintf(a.out, "%s-%d@%d\n", r.Topic, r.Partition, r.Offset)
			return err
		}, end: nothing}, nil
	case "wide":
		layout = "%t-%p@%o %d{go[2006-01-02T15:04:05.000Z07:00]} %k %v\\n"
	}
	f, err := kgo.NewRecordFormatter(layout)
	if err != nil {
		return recordPrinter{}, usagef("-f %s: %s", layout, err)
	}
	var buf []byte
	told := map[string]bool{}
	return recordPrinter{print: func(r, _ *kgo.Record, by serde.Schemas) error {
		for _, s := range []*serde.Schema{by.Key, by.Value} {
			if problem := s.Problem(); problem != "" && !told[s.Error] {
				told[s.Error] = true
				a.note("%s-%d@%d is printed without decoding: %s", r.Topic, r.Partition, r.Offset, problem)
			}
		}
		buf = f.AppendRecord(buf[:0], r)
		_, err := a.out.Write(buf)
		return err
	}, end: nothing}, nil
}

// jsonArray returns a function that prints the next element of a JSON array, on a line of its own,
// and one that ends the array.
func (a *app) jsonArray() (print func(value any) error, end func() error) {
	separator := "["
	print = func(value any) error {
		a.out.WriteString(separator)
		separator = ","
		return writeJSON(a.out, value, false)
	}
	end = func() error {
		if separator == "[" {
			a.out.WriteString("[")
		}
		_, err := a.out.WriteString("]\n")
		return err
	}
	return print, end
}
