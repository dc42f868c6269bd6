package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
)

func (a *app) topicAddPartitions() *cobra.Command {
	var to, add int
	return a.leaf(leaf{
		use: "add-partitions NAME", short: "Increase a topic's partition count.",
		example: "ottla topic add-partitions hello --to 12\nottla topic add-partitions hello --add 3",
		args:    cobra.ExactArgs(1), complete: a.completeTopics, result: admin.PartitionsAdded{},
		flags: func(f *pflag.FlagSet) {
			f.IntVar(&to, "to", 0, "new total number of partitions")
			f.IntVar(&add, "add", 0, "number of partitions to add")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			if (to == 0) == (add == 0) {
				return usagef("topic add-partitions: specify --to N or --add N")
			}
			return planned[admin.PartitionsAdded]{
				plan: func(p *admin.Planner, client *kgo.Client) (*admin.Plan[admin.PartitionsAdded], error) {
					topic, err := a.oneTopic(ctx, a.adminOf(client), args[0])
					if err != nil {
						return nil, err
					}
					if add > 0 {
						return p.Partitions(ctx, topic.Topic, len(topic.Partitions)+add)
					}
					return p.Partitions(ctx, topic.Topic, to+add)
				},
				show: func(p admin.PartitionsAdded) error {
					return a.showLine(p, p.Topic, fmt.Sprintf(a.tense("%s: %d partitions, were %d", "%s would have %d partitions, and has %d"), p.Topic, p.After, p.Before))
				},
			}.run(ctx, a)
		},
	})
}

func (a *app) topicDelete() *cobra.Command {
	var how deletion
	return a.leaf(leaf{
		use: "delete NAME…", short: "Delete topics with all their records.",
		example: "ottla topic delete hello\nottla topic delete 'test-*' --yes\nottla topic delete -r '^tmp' --dry-run",
		args:    cobra.MinimumNArgs(1), complete: a.completeTopics, result: []admin.Deleted{},
		flags: func(f *pflag.FlagSet) {
			a.deletionFlags(f, &how, "topic")
			forceFlag(f, &how.force, "a named topic")
		},
		run: func(ctx context.Context, args []string) error {
			return a.delete(ctx, how, "topic", args, func(p *admin.Planner, client *kgo.Client) (*admin.Plan[[]admin.Deleted], []string, error) {
				topics, err := a.matchTopics(ctx, a.adminOf(client), args, how.regex, false)
				if err != nil && !(how.ifExists && errors.Is(err, kerr.UnknownTopicOrPartition)) {
					return nil, nil, err
				}
				plan, err := p.DeleteTopics(ctx, topicNames(topics)...)
				return plan, topicNames(topics), err
			})
		},
	})
}
