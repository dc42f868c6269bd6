package cli

import (
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/observe/grouplag"
)

var seekListing = listing[admin.Seek]{
	columns: []column[admin.Seek]{
		{title: "TOPIC", cell: func(s admin.Seek) string { return s.Topic }},
		{title: "PARTITION", right: true, cell: func(s admin.Seek) string { return number(s.Partition) }},
		{title: "COMMITTED", right: true, cell: func(s admin.Seek) string { return committedOffset(s.Before) }},
		{title: "NEW", right: true, cell: func(s admin.Seek) string { return humanize.Count(s.After) }},
		{title: "CHANGE", right: true, cell: seekChange},
		{title: "NEW LAG", right: true, cell: func(s admin.Seek) string {
			lag := (&grouplag.Position{Committed: s.After, End: s.End}).Lag() // a plan knows only offsets
			return humanize.Estimate(offset(lag.Records), lag.RecordsEstimated)
		}},
		{title: "START", right: true, wide: true, cell: func(s admin.Seek) string { return humanize.Count(s.Start) }},
		{title: "END", right: true, wide: true, cell: func(s admin.Seek) string { return humanize.Count(s.End) }},
	},
	name:  func(s admin.Seek) string { return fmt.Sprintf("%s-%d", s.Topic, s.Partition) },
	empty: "no committed offsets to reset (specify topics instead of --all-topics)",
}

// seekChange says by how many records an offset moves.
func seekChange(s admin.Seek) string {
	switch {
	case s.Before < 0:
		return "-"
	case s.After > s.Before:
		return "+" + humanize.Count(s.After-s.Before)
	}
	return humanize.Count(s.After - s.Before)
}

// seekFlags are the flags of `group seek` that say where to.
type seekFlags struct {
	set                             *pflag.FlagSet
	toEarliest, toLatest, toCurrent bool
	toOffset, shiftBy               int64
	byDuration                      string
	toDatetime                      string
	fromFile                        string
}

func (s *seekFlags) add(f *pflag.FlagSet) {
	s.set = f
	f.BoolVar(&s.toEarliest, "to-earliest", false, "reset to the earliest offset")
	f.BoolVar(&s.toLatest, "to-latest", false, "reset to the latest offset, after all records")
	f.BoolVar(&s.toCurrent, "to-current", false, "reset to the committed offset, or to the latest if there is none")
	f.Int64Var(&s.toOffset, "to-offset", 0, "reset to this offset, in every partition")
	f.Int64Var(&s.shiftBy, "shift-by", 0, "shift the committed offset by this many `records`; a negative number rewinds")
	f.StringVar(&s.byDuration, "by-duration", "", "reset to this `duration` before now: 2h, 7d, or PT2H as in Kafka")
	f.StringVar(&s.toDatetime, "to-datetime", "", "reset to the first record at or after this `time`, such as 2026-01-02T15:04Z; it needs a zone unless the local one is UTC")
	f.StringVar(&s.fromFile, "from-file", "", "reset to the offsets in a CSV `file` (- for stdin): topic,partition,offset on each line, as --export prints them")
}

// goal checks the flags and returns where to go.
func (s *seekFlags) goal(now time.Time, stdin io.Reader) (admin.SeekGoal, error) {
	offsets, shift := s.set.Changed("to-offset"), s.set.Changed("shift-by")
	if choices(s.toEarliest, s.toLatest, s.toCurrent, offsets, shift, s.byDuration != "", s.toDatetime != "", s.fromFile != "") != 1 {
		return admin.SeekGoal{}, usagef("group seek: specify one of --to-earliest, --to-latest, --to-current, --to-offset, --shift-by, --by-duration, --to-datetime and --from-file")
	}
	switch {
	case s.toEarliest:
		return admin.SeekGoal{Rule: admin.StartRule{Kind: "start"}}, nil
	case s.toLatest:
		return admin.SeekGoal{Rule: admin.StartRule{Kind: "end"}}, nil
	case s.toCurrent:
		return admin.SeekGoal{From: admin.SeekCurrent}, nil
	case offsets:
		return admin.SeekGoal{Rule: admin.StartRule{Kind: "at", N: s.toOffset}}, nil
	case shift:
		return admin.SeekGoal{Rule: admin.StartRule{Kind: "at", N: s.shiftBy}, From: admin.SeekShift}, nil
	case s.byDuration != "":
		ms, err := parseSpan(s.byDuration)
		return admin.SeekGoal{Rule: admin.StartRule{Kind: "time", N: max(now.UnixMilli()-ms, 0)}}, err
	case s.toDatetime != "":
		ms, err := parseTimeOfChange(s.toDatetime, now)
		return admin.SeekGoal{Rule: admin.StartRule{Kind: "time", N: ms}}, err
	}
	file, err := readSeekFile(s.fromFile, stdin)
	return admin.SeekGoal{From: admin.SeekFile, File: file}, err
}

func (a *app) groupSeek() *cobra.Command {
	var where seekFlags
	var topics []string
	var all, export, queue bool
	return a.leaf(leaf{
		use: "seek GROUP [TOPIC[:PARTITION,…]…]", short: "Reset a consumer group's offsets. The group must have no members.",
		example: "ottla group seek flink-logs logs --to-earliest --dry-run\nottla group seek flink-logs logs:0,1 --shift-by -100\n" +
			"ottla group seek flink-logs --all-topics --by-duration 2h --yes\n" +
			"ottla group seek flink-logs --all-topics --to-current --export --dry-run >offsets.csv   # and later --from-file offsets.csv",
		args: cobra.MinimumNArgs(1), complete: a.completeGroups, result: []admin.Seek{},
		flags: func(f *pflag.FlagSet) {
			where.add(f)
			f.StringArrayVar(&topics, "topic", nil, "topics, as an alternative to the arguments")
			f.BoolVar(&all, "all-topics", false, "all partitions in which the group has a committed offset")
			f.BoolVar(&export, "export", false, "print the new offsets as CSV, for --from-file")
			f.BoolVar(&queue, "queue", false, "if the group does not exist, create it as a share group")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			topics = append(args[1:], topics...)
			goal, err := where.goal(time.Now(), a.In)
			if err != nil {
				return err
			}
			goal.Share, goal.OnlyLook = queue, export && a.dryRun
			goal.MustExist = all || goal.OnlyLook // else the output is an empty or made-up backup
			switch {
			case goal.From == admin.SeekFile && (all || len(topics) > 0):
				return usagef("group seek: --from-file cannot be combined with topics or --all-topics")
			case goal.From != admin.SeekFile && all == (len(topics) > 0):
				return usagef("group seek: specify topics, as in: %s, or --all-topics", quote.Command("ottla group seek", "--to-earliest", args[0], "hello"))
			}
			set, err := parsePartitions(topics)
			if err != nil {
				return err
			}
			if goal.From == admin.SeekFile {
				set = kadm.TopicsSet{}
				goal.File.Each(func(o kadm.Offset) { set.Add(o.Topic, o.Partition) })
			}
			return planned[[]admin.Seek]{
				plan: func(p *admin.Planner, _ *kgo.Client) (*admin.Plan[[]admin.Seek], error) {
					return p.Seek(ctx, args[0], set, goal)
				},
				show:   func(rows []admin.Seek) error { return a.showSeeks(rows, export) },
				detail: func(rows []admin.Seek) { seekListing.table(a.err, rows, a.format == "wide") },
			}.run(ctx, a)
		},
	})
}

// showSeeks prints the new offsets, with --export as CSV.
func (a *app) showSeeks(rows []admin.Seek, export bool) error {
	if !export {
		return seekListing.show(a, rows)
	}
	out := csv.NewWriter(a.out)
	for _, s := range rows {
		if err := out.Write([]string{s.Topic, number(s.Partition), strconv.FormatInt(s.After, 10)}); err != nil {
			return err
		}
	}
	out.Flush()
	return out.Error()
}
