package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
)

var movedListing = listing[admin.MovedPartition]{
	columns: []column[admin.MovedPartition]{
		{title: "TOPIC", cell: func(m admin.MovedPartition) string { return m.Topic }},
		{title: "PARTITION", right: true, cell: func(m admin.MovedPartition) string { return number(m.Partition) }},
		{title: "BROKERS", cell: func(m admin.MovedPartition) string { return ids(m.Brokers) }},
		{title: "DIRECTORY", cell: func(m admin.MovedPartition) string { return orDash(m.Dir) }},
		{title: "RESULT", cell: func(m admin.MovedPartition) string { return m.Result }},
	},
	name:  func(m admin.MovedPartition) string { return fmt.Sprintf("%s-%d", m.Topic, m.Partition) },
	empty: "there is nothing to move",
}

func (a *app) partitionMove() *cobra.Command {
	var dir, file string
	var to []int32
	var broker int32
	var back bool
	var how admin.ReassignOptions
	var rate string
	return a.leaf(leaf{
		use: "move TOPIC[:PARTITION]…", short: "Reassign partitions to other brokers, or move them to another log directory, without downtime.",
		example: "ottla partition move hello:0 --to 2,3\nottla partition move hello:0 --to 2,3 --throttle 50M\nottla partition move hello --cancel\nottla partition move hello:0 hello:1 --dir /disk2/ottla\nottla partition move --from-file reassignment.json",
		args:    cobra.ArbitraryArgs, complete: a.completeTopics, result: []admin.MovedPartition{},
		flags: func(f *pflag.FlagSet) {
			f.Int32SliceVar(&to, "to", nil, "the target brokers of the replicas, the preferred leader first")
			f.StringVar(&file, "from-file", "", "take partitions and targets from a JSON `file` of kafka-reassign-partitions.sh")
			f.BoolVar(&back, "cancel", false, "cancel a reassignment in progress; the replicas stay where they were")
			f.StringVar(&dir, "dir", "", "the log directory to move to, one of the broker's log.dirs")
			f.Int32Var(&broker, "broker", -1, "with --dir, the broker whose replicas move; needed if the partitions have several")
			f.StringVar(&rate, "throttle", "", "with --to or --from-file, replication throttle in bytes per second and broker, such as 50M; --throttle 0 alone removes a remaining throttle")
			f.BoolVar(&how.NoWait, "no-wait", false, "return immediately; the reassignment continues in the background")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			var err error
			if how.Throttle, err = parseThrottle(rate); err != nil {
				return err
			}
			switch {
			case file != "" && (len(args) > 0 || len(to) > 0 || dir != "" || broker >= 0):
				return usagef("partition move: --from-file cannot be combined with partitions, --to, --dir or --broker")
			case file != "":
				return a.reassignFromFile(ctx, file, back, how)
			case len(args) == 0:
				return usagef("partition move: name partitions, or use --from-file")
			}
			free := rate != "" && how.Throttle == 0
			if choices(dir != "", len(to) > 0, back, free) != 1 {
				return usagef("partition move: use one of --to BROKER,…, --dir /… and --cancel")
			}
			set, err := parsePartitions(args)
			if err != nil {
				return err
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			if err := admin.WholeTopics(ctx, kadm.NewClient(client), set); err != nil {
				return err
			}
			c := a.ask(client)
			if len(to) > 0 || back {
				return a.reassign(ctx, set, to, how)
			}
			if a.dryRun {
				a.note("dry run: nothing changed")
				return nil
			}
			if free {
				return admin.RemoveThrottle(ctx, c, set.Topics())
			}
			return a.moveToLogDir(ctx, c, admin.LogDirMove{Partitions: set, Broker: broker, Dir: dir, NoWait: how.NoWait})
		},
	})
}

// moveToLogDir runs a move and prints its outcome. A negative broker stands for the only one that
// has replicas of the partitions.
func (a *app) moveToLogDir(ctx context.Context, c *admin.Cluster, move admin.LogDirMove) (err error) {
	if move.Broker < 0 {
		move.Broker, err = admin.OnlyBroker(ctx, c, move.Partitions)
	}
	if errors.As(err, new(*admin.AmbiguousBrokerError)) {
		return usagef("partition move: %s; choose one with --broker ID", err)
	}
	if err != nil {
		return err
	}
	move.Progress = atMostEvery(moveNoteInterval, func(p admin.LogDirProgress) {
		a.note("%s of %s copied; partitions in progress: %d", humanize.Bytes(p.CopiedBytes), humanize.Bytes(p.TotalBytes), p.Partitions)
	})
	rows, err := admin.MoveToLogDir(ctx, c, move)
	return movedListing.showPartial(a, rows, err)
}
