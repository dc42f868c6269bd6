package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
)

var compactListing = listing[admin.Compacted]{
	columns: []column[admin.Compacted]{
		{title: "TOPIC", cell: func(c admin.Compacted) string { return c.Topic }},
		{title: "PARTITION", right: true, cell: func(c admin.Compacted) string { return number(c.Partition) }},
		{title: "COMPACTED TO", right: true, cell: func(c admin.Compacted) string { return offset(c.Offset) }},
		{title: "DONE ON", cell: func(c admin.Compacted) string {
			copies := humanize.Word(len(c.Replicas), "broker ", "brokers ") + humanize.JoinIDs(c.Replicas, ",")
			if c.Tiered {
				copies += " and the object store"
			}
			return copies
		}},
	},
	name: func(c admin.Compacted) string { return fmt.Sprintf("%s-%d", c.Topic, c.Partition) },
}

func (a *app) topicCompact() *cobra.Command {
	var partitions []int32
	var patience time.Duration
	return a.leaf(leaf{
		use: "compact NAME", short: "Compact a topic now, and wait until each replica and the object store are done.",
		example: "ottla topic compact customers\nottla topic compact customers -p 3 --wait 10m",
		args:    cobra.ExactArgs(1), complete: a.completeTopics, result: []admin.Compacted{},
		flags: func(f *pflag.FlagSet) {
			f.Int32SliceVarP(&partitions, "partition", "p", nil, "only these partitions")
			f.DurationVar(&patience, "wait", 30*time.Second, "fail once no broker could work for this long, as for a replica that is down, an open transaction or a table that lags")
		},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, args []string) error {
			if patience < time.Second {
				return usagef("--wait %s: allow at least 1s", patience)
			}
			topic, err := a.oneTopic(ctx, kadm.NewClient(client), args[0])
			if err != nil {
				return err
			}
			told := map[string]bool{}
			done, err := admin.Compact(ctx, a.ask(client), topic, partitions, patience, atMostEvery(2*time.Second, func(waits []string) {
				for _, wait := range waits {
					if !told[wait] {
						told[wait] = true
						a.note("%s", wait)
					}
				}
			}))
			if errors.As(err, new(*admin.CompactionStalledError)) {
				err = fmt.Errorf("%w (run it again when that has passed, or with a longer --wait)", err)
			}
			return compactListing.showPartial(a, done, err)
		}),
	})
}
