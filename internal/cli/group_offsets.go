package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/quote"
)

var offsetDeletedListing = listing[admin.OffsetDeleted]{
	columns: []column[admin.OffsetDeleted]{
		{title: "TOPIC", cell: func(o admin.OffsetDeleted) string { return o.Topic }},
		{title: "PARTITION", right: true, cell: func(o admin.OffsetDeleted) string { return number(o.Partition) }},
		{title: "COMMITTED", right: true, cell: func(o admin.OffsetDeleted) string { return committedOffset(o.Committed) }},
	},
	name:  func(o admin.OffsetDeleted) string { return fmt.Sprintf("%s-%d", o.Topic, o.Partition) },
	empty: "no committed offsets in these partitions",
}

func (a *app) groupDeleteOffsets() *cobra.Command {
	var topics []string
	return a.leaf(leaf{
		use: "delete-offsets GROUP TOPIC[:PARTITION,…]…", short: "Delete a group's committed offsets for topics that it no longer consumes.",
		example: "ottla group delete-offsets flink-logs old-topic\nottla group delete-offsets flink-logs logs:3,4 --dry-run",
		args:    cobra.MinimumNArgs(1), complete: a.completeGroups, result: []admin.OffsetDeleted{},
		flags: func(f *pflag.FlagSet) {
			f.StringArrayVar(&topics, "topic", nil, "topics, as an alternative to the arguments")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			topics = append(args[1:], topics...)
			if len(topics) == 0 {
				return usagef("group delete-offsets: specify topics, as in: %s", quote.Command("ottla group delete-offsets", "", args[0], "hello"))
			}
			set, err := parsePartitions(topics)
			if err != nil {
				return err
			}
			return planned[[]admin.OffsetDeleted]{
				plan: func(p *admin.Planner, client *kgo.Client) (*admin.Plan[[]admin.OffsetDeleted], error) {
					groups, err := matchGroups(ctx, a.adminOf(client), args[:1], false)
					if err != nil {
						return nil, err
					}
					if len(groups) != 1 {
						return nil, usagef("group delete-offsets: specify one group, not a pattern")
					}
					return p.DeleteOffsets(ctx, args[0], admin.IsShare(groups[0].GroupType), set)
				},
				show: offsetDeletedListing.on(a),
			}.run(ctx, a)
		},
	})
}
