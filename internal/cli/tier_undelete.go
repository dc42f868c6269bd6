package cli

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
	"ottla/internal/config"
)

var undeleteListing = listing[admin.Undeleted]{
	columns: []column[admin.Undeleted]{
		{title: "TOPIC", cell: func(u admin.Undeleted) string { return u.Topic }},
		{title: "PARTITION", right: true, cell: func(u admin.Undeleted) string { return number(u.Partition) }},
		{title: "START", right: true, cell: func(u admin.Undeleted) string { return offset(u.Before) }},
		{title: "NEW START", right: true, cell: func(u admin.Undeleted) string { return offset(u.After) }},
		{title: "OFFSETS", right: true, cell: func(u admin.Undeleted) string { return offset(u.After) + "-" + offset(u.Before-1) }},
		{title: "RECORDS", right: true, cell: func(u admin.Undeleted) string { return humanize.Count(u.Before - u.After) }},
	},
	name: func(u admin.Undeleted) string { return fmt.Sprintf("%s-%d", u.Topic, u.Partition) },
}

func (a *app) tierUndelete() *cobra.Command {
	var within string
	var partitions []int32
	return a.leaf(leaf{
		use: "undelete TOPIC[:PARTITION,…]", short: "Bring back records that a trim or retention deleted from a tiered topic, within the grace time.",
		example: "ottla tier undelete hello --dry-run\nottla tier undelete hello:0 --within 10m --yes",
		args:    cobra.ExactArgs(1), complete: a.completeTopics, result: []admin.Undeleted{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&within, "within", "", "take back only the deletions of the last `duration`, such as 10m (default: all within ottla.remote.delete.delay.ms)")
			f.Int32SliceVarP(&partitions, "partition", "p", nil, "only these partitions")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			age, err := parseWithin(within)
			if err != nil {
				return err
			}
			set, err := parsePartitions(args)
			if err != nil {
				return err
			}
			named := set.Sorted()[0]
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			topic, err := a.oneTopic(ctx, kadm.NewClient(client), named.Topic)
			if errors.Is(err, kerr.UnknownTopicOrPartition) {
				a.note("for a deleted topic, see: ottla tier restore --help")
			}
			if err != nil {
				return err
			}
			return a.undelete(ctx, a.ask(client), topic, append(partitions, named.Partitions...), age)
		},
	})
}

// parseWithin reads the value of --within. It returns 0 only if that is empty.
func parseWithin(text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	ms, err := config.ParseMilliseconds(text)
	if err != nil || lacksUnit(text) || ms <= 0 {
		return 0, usagef("--within: %q is not a positive duration (write 90s, 10m, 2d)", text)
	}
	return time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond, nil
}

func (a *app) undelete(ctx context.Context, c *admin.Cluster, topic kadm.TopicDetail, only []int32, within time.Duration) error {
	plan, err := admin.PlanUndelete(ctx, c, topic, only, within)
	if err != nil {
		return err
	}
	rows := plan.Partitions
	if len(rows) > 0 && !a.dryRun {
		records, _ := countUndeleted(rows)
		if agreed, err := a.confirm(fmt.Sprintf("undelete %s of %s", humanize.Plural(records, "record"), topic.Topic)); err != nil || !agreed {
			return errors.Join(plan.Refused, err)
		}
		rows, err = admin.Undelete(ctx, c, plan)
	}
	table := undeleteListing
	table.empty = nothingToUndelete(plan.Grace, within)
	err = table.showPartial(a, rows, errors.Join(plan.Refused, err))
	if _, left := countUndeleted(rows); left > 0 {
		a.note("the topic's retention keeps only a part: %s deleted (%s)",
			humanize.PluralOf(left, "older record stays", "older records stay"), admin.UndeleteRetentionHint(topic.Topic))
	}
	if len(rows) > 0 && !a.dryRun {
		a.note("consumer groups that have skipped these records do not go back to them (see: ottla group seek --help)")
	}
	return err
}

// countUndeleted returns how many offsets come back, and how many retention does not keep.
func countUndeleted(rows []admin.Undeleted) (back, left int64) {
	for _, u := range rows {
		back, left = back+u.Before-u.After, left+u.After-u.Oldest
	}
	return back, left
}

func nothingToUndelete(grace, within time.Duration) string {
	if grace == 0 {
		return "nothing to undelete: deletions have no grace time (ottla.remote.delete.delay.ms is 0)"
	}
	text := "nothing to undelete"
	if within > 0 {
		text += " from the last " + humanize.ExactMillis(within.Milliseconds())
	}
	return fmt.Sprintf("%s: deleted records are kept for a grace time of %s (ottla.remote.delete.delay.ms)", text, humanize.ExactMillis(grace.Milliseconds()))
}
