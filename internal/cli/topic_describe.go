package cli

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
)

var partitionListing = listing[admin.Partition]{
	columns: []column[admin.Partition]{
		{title: "TOPIC", cell: func(p admin.Partition) string { return p.Topic }},
		{title: "PARTITION", right: true, cell: func(p admin.Partition) string { return number(p.Partition) }},
		{title: "LEADER", right: true, cell: func(p admin.Partition) string { return number(p.Leader) }},
		{title: "EPOCH", right: true, wide: true, cell: func(p admin.Partition) string { return number(p.LeaderEpoch) }},
		{title: "REPLICAS", cell: func(p admin.Partition) string { return ids(p.Replicas) }},
		{title: "ISR", cell: func(p admin.Partition) string { return ids(p.ISR) }},
		{title: "OFFLINE", wide: true, cell: func(p admin.Partition) string { return ids(p.Offline) }},
		{title: "LAG", right: true, cell: func(p admin.Partition) string { return offset(p.Lag) }},
		{title: "START", right: true, cell: func(p admin.Partition) string { return offset(p.Start) }},
		{title: "END", right: true, cell: func(p admin.Partition) string { return offset(p.End) }},
		{title: "STATE", cell: admin.Partition.State},
	},
	name:  func(p admin.Partition) string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition) },
	empty: "no partitions",
}

func (a *app) topicDescribe() *cobra.Command {
	var regex bool
	var names []string
	return a.leaf(leaf{
		use: "describe NAME…", short: "Describe topics: partitions, leaders, replicas, ISR, offsets, rates, groups and configuration.",
		example: "ottla topic describe hello\nottla topic describe 'cdc.*' -o json\nottla topic describe hello -o wide",
		args:    cobra.ArbitraryArgs, complete: a.completeTopics, result: []admin.TopicDetail{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVarP(&regex, "regex", "r", false, "treat names as regular expressions instead of globs")
			f.StringSliceVar(&names, "topic", nil, "topics, as an alternative to the arguments")
		},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, args []string) error {
			patterns := append(args, names...)
			topics, err := a.matchTopics(ctx, kadm.NewClient(client), patterns, regex, false)
			if err != nil {
				return err
			}
			if len(topics) == 0 {
				a.note("no topic matches")
			}
			c := a.ask(client)
			details, err := c.DescribeTopics(ctx, topics)
			a.noteAge(c)
			if err != nil {
				return err
			}
			for _, name := range exactNames(patterns, regex) {
				if !slices.ContainsFunc(details, func(d admin.TopicDetail) bool { return d.Name == name }) {
					return admin.Failed("topic "+name, kerr.UnknownTopicOrPartition, "it was deleted just now", "")
				}
			}
			for _, d := range details {
				if d.ConfigsDenied {
					a.note("the settings of %s are not shown: that requires the DESCRIBE_CONFIGS permission on the topic", d.Name)
				}
			}
			if len(details) > 0 && a.format != "name" {
				if err := c.AddGroups(ctx, details); err != nil {
					a.note("the groups are not shown: %v", err)
				}
			}
			return a.showTopics(details)
		}),
	})
}

func (a *app) showTopics(details []admin.TopicDetail) error {
	return blocks(a, details, func(d admin.TopicDetail) string { return d.Name }, func(w io.Writer, d admin.TopicDetail) {
		writeTopic(w, &d, a.format == "wide")
	})
}

func writeTopic(w io.Writer, d *admin.TopicDetail, wide bool) {
	fmt.Fprintf(w, "%s  id %s  %s\n", d.Name, d.ID, humanize.Plural(len(d.Partitions), "partition"))
	for _, key := range slices.Sorted(maps.Keys(d.Configs)) {
		fmt.Fprintf(w, "  %s=%s\n", key, d.Configs[key])
	}
	withRates := partitionListing
	if d.TopicUse != (admin.TopicUse{}) { // else no broker measures them
		withRates.columns = slices.Concat(withRates.columns, rateColumns)
	}
	withRates.table(w, d.Partitions, wide)
	fmt.Fprintf(w, "last write: %s  last read: %s\n", lastUse(d.LastWrite, d.WatchedSince), lastUse(d.LastRead, d.WatchedSince))
	if len(d.Groups) > 0 {
		topicGroupListing.table(w, d.Groups, wide)
	}
}

var rateColumns = []column[admin.Partition]{
	{title: "WRITTEN", right: true, cell: func(p admin.Partition) string { return humanize.Bytes(p.In) + "/s" }},
	{title: "READ", right: true, cell: func(p admin.Partition) string { return humanize.Bytes(p.Out) + "/s" }},
}

var topicGroupListing = listing[admin.TopicGroup]{
	columns: []column[admin.TopicGroup]{
		{title: "GROUP", cell: func(g admin.TopicGroup) string { return g.Name }},
		{title: "MEMBERS", right: true, cell: func(g admin.TopicGroup) string { return number(g.Members) }},
		{title: "LAG", right: true, cell: func(g admin.TopicGroup) string { return lagRecords(g.Backlog) }},
		{title: "BEHIND", right: true, cell: func(g admin.TopicGroup) string { return behind(g.LagSeconds, g.LagEstimated) }},
	},
}
