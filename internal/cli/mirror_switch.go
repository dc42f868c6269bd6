package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/admin"
	"ottla/internal/admin/mirrors"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
)

// noteWaiting returns the progress callback of a switch.
func (a *app) noteWaiting() func(mirrors.Progress) {
	return atMostEvery(copyNoteInterval, func(p mirrors.Progress) { a.note("waiting for %s: %s left", p.Waiting, humanize.Count(p.Left)) })
}

// A MirrorPromoted is the result of a promotion, or of its dry run.
type MirrorPromoted struct {
	mirrors.Promotion
	DryRun bool `json:"dry_run"`
}

func (a *app) mirrorPromote() *cobra.Command {
	var o mirrors.PromoteOptions
	return a.leaf(leaf{
		use: "promote NAME", short: "Switch over as planned: check that the source's clients have stopped, copy the rest, and make the topics writable.",
		example: "ottla mirror promote old --dry-run   # exit 10 while clients use the source\nottla mirror promote old",
		args:    cobra.ExactArgs(1), complete: a.completeMirrors, result: MirrorPromoted{},
		flags: func(f *pflag.FlagSet) {
			f.DurationVar(&o.Quiet, "idle", mirrors.DefaultQuiet, "for how long no offset may move at the source")
			f.BoolVar(&o.SkipOlder, "skip-older", false, "promote although partitions have the problem older_at_source; those records stay at the source only")
			f.BoolVar(&o.SkipTombstoneCheck, "skip-tombstone-check", false, "promote although partitions have the problem missed_tombstones; they may have deleted keys and aborted records")
			f.BoolVar(&o.SkipGroupCheck, "skip-group-check", false, "promote although the source does not show whether all its groups were seen; some may keep outdated offsets")
			a.changes(f)
		},
		run: a.withMirrors(func(ctx context.Context, c *mirrors.Client, args []string) error {
			plan, err := c.PlanPromotion(ctx, args[0], o)
			for _, note := range plan.Notes {
				a.note("%s", note)
			}
			if err != nil {
				return err
			}
			if len(plan.Older) > 0 {
				a.note("warning: the source has %s; unless retention explains that, delete the topic here to have it copied again", olderOffsets(plan.Older))
			}
			partitions := humanize.Plural(plan.Partitions, "partition")
			if a.dryRun {
				line := fmt.Sprintf("would promote mirror %s: the source is idle; %s, %s, %s left to copy", plan.Mirror, partitions, humanize.Plural(plan.Groups, "group"), humanize.Plural(plan.Lag, "record"))
				if plan.Stopped {
					line = "mirror " + plan.Mirror + " is promoted already"
				}
				return a.showLine(MirrorPromoted{plan, true}, plan.Mirror, line)
			}
			if !plan.Stopped {
				if agreed, err := a.confirm(fmt.Sprintf("stop mirror %s for good, and make %s writable", plan.Mirror, partitions)); err != nil || !agreed {
					return err
				}
			}
			m, err := c.Promote(ctx, plan, a.noteWaiting())
			if err != nil {
				return err
			}
			err = a.showLine(MirrorPromoted{Promotion: plan}, m.Name, fmt.Sprintf("promoted mirror %s: %s writable", m.Name, humanize.PluralOf(m.PartitionCount, "partition is", "partitions are")))
			if m.Lag > 0 {
				a.note("warning: the source has got %s since, which this cluster lacks", humanize.Plural(m.Lag, "record"))
			}
			a.note("start the clients here; writes that still reach the source show in: %s", quote.Command("ottla mirror describe", "", m.Name))
			return err
		}),
	})
}

// olderOffsets counts the offsets of some ranges, and names the partitions with the most.
func olderOffsets(older []mirrors.Range) string {
	var sum int64
	var names []string
	for _, r := range slices.SortedStableFunc(slices.Values(older), func(a, b mirrors.Range) int { return cmp.Compare(b.To-b.From, a.To-a.From) }) {
		sum, names = sum+r.To-r.From, append(names, fmt.Sprintf("%s-%d", r.Topic, r.Partition))
	}
	return fmt.Sprintf("%s before this cluster's log start, in %s", humanize.Plural(sum, "offset"), few(names))
}

// A MirrorFailedOver is the result of a failover, or of its dry run.
type MirrorFailedOver struct {
	mirrors.Failover
	DryRun bool `json:"dry_run"`
}

func (a *app) mirrorFailover() *cobra.Command {
	return a.leaf(leaf{
		use: "failover NAME", short: "Switch over without the source: abort open transactions, make the topics writable, and report what is lost.",
		example: "ottla mirror failover east --dry-run\nottla mirror failover east --yes -o json >failover.json",
		args:    cobra.ExactArgs(1), complete: a.completeMirrors, result: MirrorFailedOver{}, flags: a.changes,
		run: a.withMirrors(func(ctx context.Context, c *mirrors.Client, args []string) error {
			plan := func() (*admin.Plan[mirrors.Failover], error) { return c.Failover(ctx, args[0], a.noteWaiting()) }
			return carryOut(ctx, a, plan, nil, func(_ *admin.Preview, f mirrors.Failover) error {
				if a.dryRun {
					c.FindTorn(ctx, &f, a.noteWaiting())
				}
				return a.showFailover(f)
			})
		}),
	})
}

func (a *app) showFailover(f mirrors.Failover) error {
	headline := a.tense(fmt.Sprintf("failed over mirror %s: %s writable", f.Mirror, humanize.PluralOf(len(f.Partitions), "partition is", "partitions are")),
		fmt.Sprintf("would fail over mirror %s, and make %s writable", f.Mirror, humanize.Plural(len(f.Partitions), "partition")))
	if f.Stopped {
		headline = "mirror " + f.Mirror + " had stopped already"
	}
	err := a.showOne(MirrorFailedOver{f, a.dryRun}, f.Mirror, func(w io.Writer) {
		fmt.Fprintln(w, headline)
		a.writeLosses(w, f)
	})
	a.note("warning: offsets that are kept outside this cluster, as in Flink's checkpoints, may lie beyond the end here; new records get those offsets, and such a consumer skips them")
	return err
}

var abortedListing = listing[mirrors.Transaction]{
	columns: []column[mirrors.Transaction]{
		{title: "PRODUCER", right: true, cell: func(t mirrors.Transaction) string { return number(t.ProducerID) }},
		{title: "EPOCH", right: true, cell: func(t mirrors.Transaction) string { return number(t.ProducerEpoch) }},
		{title: "TORN", cell: func(t mirrors.Transaction) string { return string(t.Torn) }},
		{title: "ABORTED IN", cell: func(t mirrors.Transaction) string { return few(t.Aborted) }},
		{title: "COMMITTED IN", cell: func(t mirrors.Transaction) string { return orDash(few(t.Committed)) }},
	},
}

// writeLosses prints the partitions that lack records, and the transactions that are aborted.
func (a *app) writeLosses(w io.Writer, f mirrors.Failover) {
	fmt.Fprintln(w, f.MissingRecords())
	lacking := slices.DeleteFunc(slices.Clone(f.Partitions), func(p mirrors.Partition) bool { return p.Lag == 0 })
	slices.SortStableFunc(lacking, func(a, b mirrors.Partition) int { return cmp.Compare(b.Lag, a.Lag) })
	mirroredPartitionListing.shortTable(a, w, lacking)
	if len(f.Transactions) > 0 {
		fmt.Fprintf(w, "%s aborted\n", humanize.PluralOf(len(f.Transactions), "open transaction is", "open transactions are"))
		abortedListing.shortTable(a, w, f.Transactions)
	} else if len(f.Problems) == 0 {
		fmt.Fprintln(w, "no transaction is open")
	}
	for _, problem := range slices.Concat(f.Flaws(), f.Problems) {
		fmt.Fprintf(w, "problem: %s\n", problem)
	}
}

// A MirrorReversed is the result of a reversal, or of its dry run.
type MirrorReversed struct {
	mirrors.Reversal
	DryRun bool `json:"dry_run"`
}

var cutListing = listing[mirrors.Cut]{
	columns: []column[mirrors.Cut]{
		{title: "TOPIC", cell: func(c mirrors.Cut) string { return c.Topic }},
		{title: "PARTITION", right: true, cell: func(c mirrors.Cut) string { return number(c.Partition) }},
		{title: "TRUNCATED TO", right: true, cell: func(c mirrors.Cut) string { return offset(c.Offset) }},
		{title: "END", right: true, cell: func(c mirrors.Cut) string { return offset(c.End) }},
		{title: "LOSES", right: true, cell: func(c mirrors.Cut) string { return offset(c.End - c.Offset) }},
	},
}

func (a *app) mirrorReverse() *cobra.Command {
	var to destinationFlags
	var source sourceFlags
	return a.leaf(leaf{
		use: "reverse NAME", short: "After a promotion or a failover, truncate the old source's topics to what both clusters share, and have it mirror this cluster.",
		example: "ottla mirror reverse east -b west-1:9092 --to-bootstrap-server east-1:9092 --dry-run\n" +
			"ottla mirror reverse east --profile west --to-profile east --source-config west-reader.properties",
		args: cobra.ExactArgs(1), complete: a.completeMirrors, result: MirrorReversed{},
		flags: func(f *pflag.FlagSet) {
			to.set, source.set = f, f
			f.StringVar(&to.bootstrap, "to-bootstrap-server", "", "brokers of the old source, which must run ottla, `host:port,…`")
			f.StringVar(&to.commandConfig, "to-command-config", "", "client properties `file` with which this command connects to the old source")
			f.StringVar(&to.profile, "to-profile", "", "`name` of the old source's profile")
			f.StringArrayVar(&to.properties, "to-property", nil, "a client property for the old source, `key=value`; may be repeated")
			f.StringVar(&source.address, "source", "", "`host:port,…` at which the old source's brokers reach this cluster (default: the address that this command uses)")
			f.StringVar(&source.file, "source-config", "", "client properties `file` with which they connect; this command's own are never passed on")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			if to.bootstrap == "" && to.commandConfig == "" && to.profile == "" {
				return usagef("mirror reverse: specify the old source with --to-bootstrap-server or --to-profile")
			}
			return a.withMirrors(func(ctx context.Context, c *mirrors.Client, args []string) error {
				return a.reverseMirror(ctx, c, args[0], to, source)
			})(ctx, args)
		},
	})
}

func (a *app) reverseMirror(ctx context.Context, c *mirrors.Client, name string, to destinationFlags, source sourceFlags) error {
	seeds, err := a.client.Seeds()
	if err != nil {
		return err
	}
	address, properties, err := a.sourceOf(source, strings.Join(seeds, ","))
	if err != nil {
		return err
	}
	config, err := a.destinationConfig("mirror reverse", to)
	if err != nil {
		return err
	}
	old, err := a.dialWith(ctx, config)
	if err != nil {
		return fmt.Errorf("the old source: %w", err)
	}
	defer old.Close()
	plan, err := c.PlanReversal(ctx, name, mirrors.New(old, a.timeout), address, properties)
	if err != nil {
		return err
	}
	if plan.KeepsSettings {
		a.note("topic settings do not follow on the way back, because mirror %s overrides the retention; the old source keeps its own", name)
	}
	if len(plan.Older) > 0 {
		a.note("warning: the old source also deletes %s; to keep them, first leave settings out of: %s --follow", olderOffsets(plan.Older), quote.Command("ottla mirror update", "", name))
	}
	if len(plan.Emptied) > 0 {
		a.note("the old source empties and copies %s again, because the truncated records may have replaced earlier ones; see copied_again in -o json",
			humanize.Plural(len(plan.Emptied), "compacted partition"))
	}
	cuts := slices.DeleteFunc(slices.Clone(plan.Cuts), func(c mirrors.Cut) bool { return c.Offset == c.End })
	lost := fmt.Sprintf("%s in %s of %s", humanize.Plural(plan.Lost, "offset"), humanize.Count(len(cuts)), humanize.Plural(len(plan.Cuts), "partition"))
	report := func(w io.Writer, headline string) {
		fmt.Fprintln(w, headline)
		if len(cuts) > 0 {
			cutListing.table(w, cuts, false) // all of them: this is the only record of what is lost
		}
		if len(plan.DeletedACLs) > 0 {
			fmt.Fprintf(w, "the old source loses %s that this cluster lacks:\n", humanize.Plural(len(plan.DeletedACLs), "ACL"))
		}
		for _, l := range plan.DeletedACLs {
			fmt.Fprintln(w, " ", l)
		}
	}
	if a.dryRun {
		return a.showOne(MirrorReversed{plan, true}, name, func(w io.Writer) { report(w, "would reverse mirror "+name+", and truncate "+lost+" at the old source") })
	}
	if !plan.Begun {
		if !a.yes {
			report(quote.Lines(a.err), "the old source loses "+lost)
		}
		if agreed, err := a.confirm("truncate " + humanize.Plural(plan.Lost, "offset") + " at the old source, and make its topics read-only"); err != nil || !agreed {
			return err
		}
	}
	if err := c.Reverse(ctx, plan); err != nil {
		return err
	}
	return a.showOne(MirrorReversed{Reversal: plan}, name, func(w io.Writer) {
		report(w, "reversed mirror "+name+": the old source truncates "+lost+", and follows "+address)
	})
}
