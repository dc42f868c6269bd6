package cli

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/admin"
	"ottla/internal/admin/query"
)

// consumeFlags are the flags of `consume`.
type consumeFlags struct {
	query.Query
	topics         []string
	regex, toEnd   bool
	number         int64
	format         string
	offsets, until []string
	group, queue   string
	registry       string
	decode         string
	openDecoder    decoderOpener // by --registry and --decode
	committed      bool
	set            *pflag.FlagSet // tells which flags were given
}

func (a *app) consume() *cobra.Command {
	var c consumeFlags
	return a.leaf(leaf{
		use: "consume TOPIC…", short: "Consume records, by default from the earliest offset and without a group; runs until Ctrl-C, -n, -e or --until.",
		example: "ottla consume hello -n 5 -f '%p@%o %v\\n'\nottla consume hello --offset -10 -e -o jsonl\n" +
			"ottla consume 'cdc.*' --offset @1h --key 4711\nottla consume logs --offset @2h --until @1h --search timeout\n" +
			"ottla consume orders -e --field buyer.city=Berlin --field 'total>100' --header source=web -o csv\nottla consume hello -f '%d{go[15:04:05]} %k %v %h{%k=%v }\\n'\nottla consume hello --group readers -n 5   # consume the next five, and commit their offsets\nottla consume jobs --queue workers",
		args: cobra.ArbitraryArgs, complete: a.completeTopics, result: []admin.Record{}, formats: []string{"csv"},
		flags: func(f *pflag.FlagSet) {
			c.set = f
			f.StringSliceVar(&c.topics, "topic", nil, "topics, as an alternative to the arguments")
			f.BoolVarP(&c.regex, "regex", "r", false, "treat names as regular expressions instead of globs")
			f.Int64VarP(&c.number, "number", "n", 0, "stop after this many records")
			f.BoolVarP(&c.toEnd, "end", "e", false, "stop at each partition's current end offset, or at its first open transaction")
			f.StringVarP(&c.format, "format", "f", "%v\\n", "output format: %t topic, %p partition, %o offset, %k key, %v value, %d time, %h{%k=%v } headers, …; as in rpk")
			f.StringArrayVar(&c.offsets, "offset", nil, "where to start: start (the default), end, `N`, -N (before the end), +N (after the start); @TIME, such as @2h, @03:10 or @2026-01-02T03:10, selects the records with that timestamp or a later one")
			f.StringArrayVar(&c.until, "until", nil, "stop before this offset, at the current end at the latest: `N`, -N or +N; @TIME selects the records with an earlier timestamp")
			f.Int32SliceVarP(&c.Partitions, "partition", "p", nil, "only these partitions")
			f.StringArrayVar(&c.Keys, "key", nil, "only records with this `key`, or any of several; a binary key in hex, such as '00 00 00 2a'")
			f.StringArrayVar(&c.Texts, "search", nil, "only records with this `text` in the key, the value or a header; may be repeated")
			f.BoolVarP(&c.IgnoreCase, "ignore-case", "i", false, "with --search, ignore the case of letters")
			f.StringArrayVar(&c.Fields, "field", nil, "only records whose JSON or decoded field meets this `condition`, with =, !=, <, <=, >, >= or contains; may be repeated")
			f.StringArrayVar(&c.Headers, "header", nil, "only records with a header that meets this `condition`, such as trace=7; may be repeated")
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
	out, err := a.newRecordOutput(&c)
	if err != nil {
		return err
	}
	if c.openDecoder, err = a.decoding(&c); err != nil {
		return err
	}
	if err := c.completeQuery(time.Now()); err != nil {
		return err
	}
	if c.queue != "" {
		return out.end(a.consumeQueue(ctx, c, out))
	}
	if c.committed, err = a.readsCommitted(c.committed); err != nil {
		return err
	}
	if c.group != "" {
		return out.end(a.consumeInGroup(ctx, c, out))
	}
	return out.end(a.consumeQuery(ctx, c, out))
}

// completeQuery checks the conditions, and sets the range from --offset and --until, which implies
// --end.
func (c *consumeFlags) completeQuery(now time.Time) error {
	for _, values := range []*[]string{&c.Keys, &c.Texts, &c.Fields, &c.Headers} {
		*values = slices.DeleteFunc(*values, func(v string) bool { return v == "" })
	}
	if err := c.Check(); err != nil {
		return usagef("consume: %w", err)
	}
	var badFrom, badTo error
	c.From, c.Since, badFrom = c.parseBound("--offset", c.offsets, now)
	c.To, c.Until, badTo = c.parseBound("--until", c.until, now)
	if err := errors.Join(badFrom, badTo); err != nil {
		return err
	}
	if c.To.Kind == c.From.Kind && c.To.N < c.From.N || !c.Until.IsZero() && c.Until.Before(c.Since) {
		return usagef("consume: --until %s is before --offset %s", strings.Join(c.until, " and "), strings.Join(c.offsets, " and "))
	}
	c.toEnd = c.toEnd || len(c.until) > 0
	return nil
}

// parseBound reads the values of --offset or --until: an offset, a time, or one of each.
//
// A group commits every record up to an offset, so it cannot leave out late ones. For a group, a
// time stands for the offset of the first record at or after it.
func (c *consumeFlags) parseBound(flag string, values []string, now time.Time) (offset admin.StartRule, t time.Time, err error) {
	read := parseTime
	if c.group != "" { // the range decides which offsets are committed
		read = parseTimeOfChange
	}
	for _, value := range values {
		rule, err := parseOffset(flag, value, read, now)
		switch isTime := rule.Kind == "time" && c.group == ""; {
		case err != nil:
			return offset, t, err
		case isTime && t.IsZero():
			t = time.UnixMilli(rule.N)
		case !isTime && offset.Kind == "":
			offset = rule
		default:
			return offset, t, usagef("consume: %s is given twice; only an offset and a time combine, and not with --group", flag)
		}
	}
	return offset, t, nil
}
