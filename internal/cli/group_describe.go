package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/deadletters"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/base/sleep"
	"ottla/internal/observe/grouplag"
)

// lagColumns are the first columns of a group's partitions. position is the title of its offset.
func lagColumns(position string) []column[admin.GroupPartition] {
	return []column[admin.GroupPartition]{
		{title: "TOPIC", cell: func(p admin.GroupPartition) string { return p.Topic }},
		{title: "PARTITION", right: true, cell: func(p admin.GroupPartition) string { return number(p.Partition) }},
		{title: position, right: true, cell: func(p admin.GroupPartition) string { return committedOffset(p.Committed) }},
		{title: "END", right: true, cell: func(p admin.GroupPartition) string { return offset(p.End) }},
		{title: "LAG", right: true, cell: func(p admin.GroupPartition) string { return lagRecords(p.Backlog) }},
		{title: "BEHIND", right: true, cell: func(p admin.GroupPartition) string { return behind(p.LagSeconds, p.LagEstimated) }},
	}
}

var groupPartitionListing = listing[admin.GroupPartition]{
	columns: append(lagColumns("COMMITTED"), []column[admin.GroupPartition]{
		{title: "MEMBER", cell: func(p admin.GroupPartition) string { return orDash(p.ClientID) }},
		{title: "HOST", cell: func(p admin.GroupPartition) string { return orDash(p.Host) }},
		{title: "MEMBER ID", wide: true, cell: func(p admin.GroupPartition) string { return orDash(p.MemberID) }},
		{title: "METADATA", wide: true, cell: func(p admin.GroupPartition) string { return orDash(p.Metadata) }},
	}...),
	name: func(p admin.GroupPartition) string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition) },
}

var sharePartitionListing = listing[admin.GroupPartition]{
	columns: append(lagColumns("START"), []column[admin.GroupPartition]{
		{title: "IN FLIGHT", right: true, cell: func(p admin.GroupPartition) string { return offset(p.Queue.InFlight) }},
		{title: "OLDEST", right: true, cell: func(p admin.GroupPartition) string { return behind(p.Queue.OldestSeconds, false) }},
		{title: "DELAYED", right: true, cell: func(p admin.GroupPartition) string { return offset(p.Queue.Delayed) }},
		{title: "MEMBERS", right: true, cell: func(p admin.GroupPartition) string { return humanize.Count(int64(p.Queue.Members)) }},
	}...),
}

var groupMemberListing = listing[admin.GroupMember]{
	columns: []column[admin.GroupMember]{
		{title: "MEMBER", cell: func(m admin.GroupMember) string { return orDash(m.ClientID) }},
		{title: "INSTANCE", cell: func(m admin.GroupMember) string { return orDash(m.InstanceID) }},
		{title: "HOST", cell: func(m admin.GroupMember) string { return orDash(m.Host) }},
		{title: "PARTITIONS", right: true, cell: func(m admin.GroupMember) string { return humanize.Count(partitionsOf(m)) }},
		{title: "EPOCH", wide: true, right: true, cell: func(m admin.GroupMember) string { return offset(int64(m.Epoch)) }},
		{title: "MEMBER ID", wide: true, cell: func(m admin.GroupMember) string { return m.ID }},
	},
}

var streamsMemberListing = listing[admin.GroupMember]{
	columns: slices.Concat(groupMemberListing.columns, []column[admin.GroupMember]{
		{title: "PROCESS", wide: true, cell: func(m admin.GroupMember) string { return orDash(m.Tasks.Process) }},
		{title: "ACTIVE", cell: func(m admin.GroupMember) string { return orDash(strings.Join(m.Tasks.Active, ",")) }},
		{title: "STANDBY", cell: func(m admin.GroupMember) string { return orDash(strings.Join(m.Tasks.Standby, ",")) }},
		{title: "WARM-UP", cell: func(m admin.GroupMember) string { return orDash(strings.Join(m.Tasks.Warmup, ",")) }},
	}),
}

var rebalanceListing = listing[admin.Rebalance]{
	columns: []column[admin.Rebalance]{
		{title: "REBALANCED", cell: func(r admin.Rebalance) string { return r.Ended.Local().Format(time.DateTime) }},
		{title: "TOOK", right: true, cell: func(r admin.Rebalance) string {
			return humanize.CompactDuration(time.Duration(r.DurationMs) * time.Millisecond)
		}},
		{title: "MEMBER", cell: func(r admin.Rebalance) string { return orDash(r.ClientID) }},
		{title: "HOST", cell: func(r admin.Rebalance) string { return orDash(r.Host) }},
		{title: "MEMBER ID", wide: true, cell: func(r admin.Rebalance) string { return orDash(r.MemberID) }},
		{title: "WHY", cell: whyRebalanced},
	},
}

func whyRebalanced(r admin.Rebalance) string {
	why := r.Why
	if r.Reason != "" {
		why += ": “" + r.Reason + "”"
	}
	if r.Further > 0 {
		why += fmt.Sprintf("; %d more like it before", r.Further)
	}
	return why
}

func partitionsOf(m admin.GroupMember) (n int64) {
	for _, list := range m.Assigned {
		n += int64(len(list))
	}
	return n
}

// behind formats an age in seconds: "~2.1 s" if it is an estimate, "-" if it is unknown.
func behind(seconds *float64, estimated bool) string {
	if seconds == nil {
		return "-"
	}
	return humanize.Estimate(humanize.CompactDuration(time.Duration(*seconds*float64(time.Second))), estimated)
}

// lagRecords formats a lag in records: "~400" if it is an estimate, "-" if it is unknown.
func lagRecords(b admin.Backlog) string {
	return humanize.Estimate(offset(b.Lag), b.LagRecordsEstimated)
}

// lagInRecords is lagRecords with the unit, for a lag that is known.
func lagInRecords(b admin.Backlog) string {
	return humanize.Estimate(humanize.Plural(b.Lag, "record"), b.LagRecordsEstimated)
}

// describeFlags are the flags of `group describe`.
type describeFlags struct {
	regex, members, watch bool
	interval              time.Duration
	maxLag                int64
	maxBehind             time.Duration
}

func (a *app) groupDescribe() *cobra.Command {
	var d describeFlags
	var names []string
	return a.leaf(leaf{
		use: "describe [NAME…]", short: "Describe consumer groups: members, offsets, consumer lag in records and in seconds, and the latest rebalances.",
		example: "ottla group describe flink-logs\nottla group describe flink-logs -w\nottla group describe 'flink-*' --members\n" +
			"ottla group describe flink-logs --max-behind 5m   # exit 10 if the lag exceeds 5 minutes",
		args: cobra.ArbitraryArgs, complete: a.completeGroups, result: []admin.GroupDetail{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVarP(&d.regex, "regex", "r", false, "treat names as regular expressions instead of globs")
			f.StringSliceVar(&names, "group", nil, "groups, as an alternative to the arguments")
			f.BoolVar(&d.members, "members", false, "show members instead of partitions")
			f.BoolVarP(&d.watch, "watch", "w", false, "refresh continuously")
			f.DurationVar(&d.interval, "interval", 2*time.Second, "refresh interval")
			f.Int64Var(&d.maxLag, "max-lag", -1, "exit with code 10 if a group's lag exceeds this many `records`")
			f.DurationVar(&d.maxBehind, "max-behind", -1, "exit with code 10 if a group's lag exceeds this duration")
		},
		run: func(ctx context.Context, args []string) error {
			if d.watch && (d.maxLag >= 0 || d.maxBehind >= 0) {
				return usagef("group describe: -w cannot be combined with --max-lag or --max-behind, because it never exits")
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			return a.describeGroups(ctx, client, append(args, names...), d)
		},
	})
}

func (a *app) describeGroups(ctx context.Context, client *kgo.Client, patterns []string, f describeFlags) error {
	adm := kadm.NewClient(client)
	for {
		listed, incomplete := matchGroups(ctx, adm, patterns, f.regex)
		if incomplete != nil && len(listed) == 0 {
			return incomplete
		}
		details, err := a.ask(client).DescribeGroups(ctx, listed)
		// kgo asks one broker for a group's coordinator, and gives up if that one is down.
		for began := time.Now(); admin.NotReached(err) && time.Since(began) < a.timeout && sleep.For(ctx, retryPause) == nil; {
			details, err = a.ask(client).DescribeGroups(ctx, listed)
		}
		if err != nil {
			return err
		}
		for _, name := range exactNames(patterns, f.regex) {
			if incomplete == nil && !slices.ContainsFunc(details, func(g admin.GroupDetail) bool { return g.Name == name }) {
				incomplete = noGroup(name, nil)
			}
		}
		for i, g := range details {
			if g.DeadLetters != nil {
				details[i].DeadLetters = deadletters.Count(ctx, client, a.timeout, g.Name, *g.DeadLetters)
			}
		}
		unknown := a.ask(client).AddRebalances(ctx, details)
		if f.watch && a.Terminal {
			a.clearScreen()
		}
		if unknown != nil && ctx.Err() == nil {
			a.note("the latest rebalances are unknown: %v", unknown)
		}
		if err := a.showGroups(details, f.members); err != nil || !f.watch {
			return errors.Join(err, tooFarBehind(details, f), incomplete)
		}
		if err := errors.Join(a.out.Flush(), sleep.For(ctx, f.interval)); err != nil {
			return err
		}
	}
}

func (a *app) showGroups(details []admin.GroupDetail, members bool) error {
	return blocks(a, details, func(g admin.GroupDetail) string { return g.Name }, func(w io.Writer, g admin.GroupDetail) {
		writeGroup(w, &g, members, a.format == "wide")
	})
}

func writeGroup(w io.Writer, g *admin.GroupDetail, members, wide bool) {
	fmt.Fprintf(w, "%s   %s   %s   %s\n", g.Name, g.State, humanize.Plural(len(g.Members), "member"), headline(g))
	if wait := g.WaitInWords(); wait != "" {
		fmt.Fprintln(w, wait)
	}
	if len(g.MissingTopics) > 0 {
		fmt.Fprintf(w, "missing topics: %s\n", strings.Join(g.MissingTopics, ", "))
	}
	if g.DeadLetters != nil {
		writeDeadLetters(w, g.Name, g.DeadLetters)
	}
	for _, m := range g.Missed {
		fmt.Fprintf(w, "missed %s: removed before the group had finished them\n", m)
	}
	for i := range g.BuiltInDeadLetters {
		writeDeadLetters(w, g.Name, &g.BuiltInDeadLetters[i])
	}
	switch {
	case members && len(g.Members) > 0 && g.Members[0].Tasks != nil:
		streamsMemberListing.table(w, g.Members, wide)
	case members && len(g.Members) > 0:
		groupMemberListing.table(w, g.Members, wide)
	case !members && len(g.Partitions) > 0 && admin.IsShare(g.Type):
		sharePartitionListing.table(w, g.Partitions, wide)
	case !members && len(g.Partitions) > 0:
		groupPartitionListing.table(w, g.Partitions, wide)
	}
	if len(g.Rebalances) > 0 {
		fmt.Fprintln(w)
		rebalanceListing.table(w, g.Rebalances, wide)
	}
}

func writeDeadLetters(w io.Writer, group string, d *admin.DeadLetters) {
	if d.Count > 0 {
		fmt.Fprintf(w, "%s (to replay: %s)\n", d, quote.Command("ottla group replay", "", group))
	} else {
		fmt.Fprintln(w, d)
	}
	switch {
	case d.Problem != "" && d.Waiting > 0:
		fmt.Fprintf(w, "dead letters cannot be written, and %s: %s\n", humanize.PluralOf(d.Waiting, "failed job waits", "failed jobs wait"), d.Problem)
	case d.Problem != "":
		fmt.Fprintf(w, "dead letters cannot be written: %s\n", d.Problem)
	}
}

// headline returns in a few words how far behind a group is.
func headline(g *admin.GroupDetail) string {
	switch {
	case g.ReplaysOf != "":
		return "the progress of the replays of " + g.ReplaysOf
	case g.Lag < 0:
		return "lag unknown"
	case g.LagSeconds == nil:
		return "lag " + lagInRecords(g.Backlog)
	}
	return fmt.Sprintf("lag %s, %s", lagInRecords(g.Backlog), behind(g.LagSeconds, g.LagEstimated))
}

// tooFarBehind returns a conditionError if a group exceeds --max-lag or --max-behind, or if its lag
// is not known: then it may exceed them. A quiet partition may never get a committed offset, so one
// without counts only if it has records, and the group has no members or no offset at all.
func tooFarBehind(details []admin.GroupDetail, f describeFlags) error {
	for _, g := range details {
		if f.maxLag >= 0 && g.Lag > f.maxLag {
			return &conditionError{fmt.Sprintf("group %s is %s behind, over %s", g.Name, lagInRecords(g.Backlog), humanize.Count(f.maxLag))}
		}
		if f.maxBehind >= 0 && g.LagSeconds != nil && *g.LagSeconds > f.maxBehind.Seconds() {
			return &conditionError{fmt.Sprintf("group %s is %s behind, over %s", g.Name, behind(g.LagSeconds, g.LagEstimated), f.maxBehind)}
		}
		if f.maxLag < 0 && f.maxBehind < 0 {
			continue
		}
		if len(g.Partitions) == 0 {
			return &conditionError{fmt.Sprintf("the lag of group %s is unknown: it has no assigned partitions and no committed offsets", g.Name)}
		}
		for _, p := range g.Partitions {
			if p.Committed == grouplag.NoCommit && p.End >= 0 {
				if p.Unattended || g.Lag < 0 && p.End > 0 {
					return &conditionError{fmt.Sprintf("the lag of group %s is unknown: it has committed no offset for %s-%d", g.Name, p.Topic, p.Partition)}
				}
			} else if p.Lag < 0 || f.maxBehind >= 0 && p.LagSeconds == nil {
				return &conditionError{fmt.Sprintf("the lag of group %s in %s-%d is unknown (see: %s)", g.Name, p.Topic, p.Partition,
					quote.Command("ottla partition list", "", p.Topic))}
			}
		}
	}
	return nil
}
