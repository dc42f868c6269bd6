package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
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
			f.BoolVar(&a.dryRun, "dry-run", false, "validate on the broker, and change nothing")
		},
		run: func(ctx context.Context, args []string) error {
			if (to == 0) == (add == 0) {
				return usagef("topic add-partitions: specify --to N or --add N")
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			topic, err := a.oneTopic(ctx, a.adminOf(client), args[0])
			if err != nil {
				return err
			}
			now := len(topic.Partitions)
			after := to + add
			if add > 0 {
				after = now + add
			}
			p := admin.PartitionsAdded{Topic: args[0], Before: now, After: after, DryRun: a.dryRun}
			if err := a.ask(client).AddPartitions(ctx, p); err != nil {
				return err
			}
			return a.showOne(p, p.Topic, func(w io.Writer) {
				fmt.Fprintf(w, "%s: %d partitions, were %d; keys hash to other partitions from now on\n", p.Topic, p.After, p.Before)
			})
		},
	})
}

func (a *app) topicDelete() *cobra.Command {
	var how deletion
	var guard ownGuard
	return a.leaf(leaf{
		use: "delete NAME…", short: "Delete topics with all their records.",
		example: "ottla topic delete hello\nottla topic delete 'test-*' --yes\nottla topic delete -r '^tmp' --dry-run",
		args:    cobra.MinimumNArgs(1), complete: a.completeTopics, result: []admin.Deleted{},
		flags: func(f *pflag.FlagSet) {
			a.deletionFlags(f, &how, "topic")
			guard.flag(f, "a named topic")
		},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, args []string) error {
			topics, err := a.matchTopics(ctx, a.adminOf(client), args, how.regex, false)
			if err != nil && !(how.ifExists && errors.Is(err, kerr.UnknownTopicOrPartition)) {
				return err
			}
			var names []string
			partitions := 0
			for _, t := range topics {
				if admin.IsInternal(t) && !guard.force {
					return refuseOwn("topic "+t.Topic, "its state would be lost")
				}
				names = append(names, t.Topic)
				partitions += len(t.Partitions)
			}
			if tiered, grace := a.ask(client).GraceTime(ctx, names...); grace > 0 {
				a.note("tiered storage keeps the remote segments of %s for %s (ottla.remote.delete.delay.ms); "+
					"until then, ottla tier restore brings them back, but not the records that were not yet uploaded",
					strings.Join(tiered, ", "), humanize.ExactMillis(grace.Milliseconds()))
			}
			if err := a.noteDeadLetters(ctx, a.ask(client), names, "also deletes %s"); err != nil {
				return err
			}
			return a.delete("topic", humanize.Plural(partitions, "partition"), names, how.missing(args, names), func() (map[string]error, error) { return a.ask(client).DeleteTopics(ctx, names...) })
		}),
	})
}

// noteDeadLetters says what a change of topics means for their failed jobs, before it is confirmed.
func (a *app) noteDeadLetters(ctx context.Context, c *admin.Cluster, topics []string, format string) error {
	letters, err := c.DeadLettersFrom(ctx, topics)
	for _, d := range letters {
		a.note(format, d.String())
	}
	return err
}
