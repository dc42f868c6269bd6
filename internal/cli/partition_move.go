package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
	"ottla/internal/base/sleep"
)

// A MovedPartition is a partition of which replicas were to go elsewhere.
type MovedPartition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Brokers   []int32 `json:"brokers" doc:"that are to have it; with dir, the one whose replica moves"`
	Dir       string  `json:"dir,omitempty" doc:"the log directory that it is to go to"`
	Result    string  `json:"result" doc:"moved, moving, waiting if it has not begun, stays, or Kafka's name of what went wrong"`
}

var movedListing = listing[MovedPartition]{
	columns: []column[MovedPartition]{
		{title: "TOPIC", cell: func(m MovedPartition) string { return m.Topic }},
		{title: "PARTITION", right: true, cell: func(m MovedPartition) string { return number(m.Partition) }},
		{title: "BROKERS", cell: func(m MovedPartition) string { return ids(m.Brokers) }},
		{title: "DIRECTORY", cell: func(m MovedPartition) string { return orDash(m.Dir) }},
		{title: "RESULT", cell: func(m MovedPartition) string { return m.Result }},
	},
	name:  func(m MovedPartition) string { return fmt.Sprintf("%s-%d", m.Topic, m.Partition) },
	empty: "there is nothing to move",
}

func (a *app) partitionMove() *cobra.Command {
	var dir string
	var to []int32
	var broker int32
	var back bool
	var how moving
	var rate string
	return a.leaf(leaf{
		use: "move TOPIC[:PARTITION]…", short: "Move partitions to other brokers, or to another log directory, while they serve.",
		example: "ottla partition move hello:0 --to 2,3\nottla partition move hello:0 --to 2,3 --throttle 50M\nottla partition move hello --cancel\nottla partition move hello:0 hello:1 --dir /disk2/ottla",
		args:    cobra.MinimumNArgs(1), complete: a.completeTopics, result: []MovedPartition{},
		flags: func(f *pflag.FlagSet) {
			f.Int32SliceVar(&to, "to", nil, "the brokers that are to have the replicas, the preferred leader first")
			f.BoolVar(&back, "cancel", false, "end what --to began, if it has not ended: the replicas stay where they were")
			f.StringVar(&dir, "dir", "", "the log directory to move to, one of the broker's log.dirs")
			f.Int32Var(&broker, "broker", -1, "with --dir, the broker whose replicas move; needed if the partitions have several")
			f.StringVar(&rate, "throttle", "", "with --to, the most bytes per second that a broker sends and fetches for it, such as 50M; alone, 0 ends a throttle that was left")
			f.BoolVar(&how.leave, "no-wait", false, "return at once; the brokers go on")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			var err error
			if how.throttle, err = parseThrottle(rate); err != nil {
				return err
			}
			free := rate != "" && how.throttle == 0
			if choices(dir != "", len(to) > 0, back, free) != 1 {
				return usagef("partition move: say where to: --to BROKER,… or --dir /…; or --cancel")
			}
			set, err := parsePartitions(args)
			if err != nil {
				return err
			}
			adm, err := a.admin(ctx)
			if err != nil {
				return err
			}
			defer adm.Close()
			if err := admin.WholeTopics(ctx, adm, set); err != nil {
				return err
			}
			if len(to) > 0 || back {
				return a.reassign(ctx, adm, set, to, how)
			}
			if a.dryRun {
				a.note("dry run: nothing changed")
				return nil
			}
			if free {
				return unthrottle(ctx, adm, set.Topics())
			}
			if broker < 0 {
				if broker, err = onlyBroker(ctx, adm, set); err != nil {
					return err
				}
			}
			return a.move(ctx, adm, set, broker, dir, how.leave)
		},
	})
}

// onlyBroker returns the broker that has the one replica of each partition.
func onlyBroker(ctx context.Context, adm *kadm.Client, set kadm.TopicsSet) (int32, error) {
	details, err := adm.ListTopics(ctx, set.Topics()...)
	if err != nil {
		return 0, admin.Failed("look up the partitions", err, "", "")
	}
	var brokers []int32
	for topic, partitions := range set {
		for p := range partitions {
			brokers = append(brokers, details[topic].Partitions[p].Replicas...)
		}
	}
	slices.Sort(brokers)
	if brokers = slices.Compact(brokers); len(brokers) != 1 {
		return 0, usagef("partition move: brokers %v have replicas of these partitions; say whose are to move: --broker ID", brokers)
	}
	return brokers[0], nil
}

// moveLook is how often the command looks how far the replicas are, and moveNote how often it says
// so.
const moveLook, moveNote = 200 * time.Millisecond, 5 * time.Second

// move has a broker move replicas and, unless leave is set, waits until they are there.
func (a *app) move(ctx context.Context, adm *kadm.Client, set kadm.TopicsSet, broker int32, dir string, leave bool) error {
	var req kadm.AlterReplicaLogDirsReq
	req.Add(dir, set)
	answers, err := adm.AlterBrokerReplicaLogDirs(ctx, broker, req)
	if err != nil {
		return admin.Failed(fmt.Sprintf("move partitions on broker %d", broker), err, "", "")
	}
	var rows []MovedPartition
	var errs []error
	for _, r := range answers.Sorted() {
		m := MovedPartition{r.Topic, r.Partition, []int32{broker}, dir, isMoving}
		if r.Err != nil {
			m.Result = admin.ErrorName(r.Err)
			errs = append(errs, admin.Failed(fmt.Sprintf("move %s-%d to %s", r.Topic, r.Partition, dir), r.Err, "",
				fmt.Sprintf("ottla broker describe %d shows the log directories", broker)))
		}
		rows = append(rows, m)
	}
	if !leave {
		errs = append(errs, a.awaitMoved(ctx, adm, set, rows))
	}
	return errors.Join(append(errs, movedListing.show(a, rows))...)
}

// awaitMoved waits until the replicas are where they are to be. If ctx ends first, the broker goes
// on by itself.
func (a *app) awaitMoved(ctx context.Context, adm *kadm.Client, set kadm.TopicsSet, rows []MovedPartition) error {
	noted := time.Now()
	for {
		left, there, all := 0, int64(0), int64(0)
		dirs, err := adm.DescribeBrokerLogDirs(ctx, rows[0].Brokers[0], set)
		if err != nil {
			return admin.Failed("look how far the move is", err, "", "the broker goes on with it")
		}
		for i := range rows {
			m := &rows[i]
			if m.Result != isMoving {
				continue
			}
			if at, ok := dirs.Lookup(m.Dir, m.Topic, m.Partition); ok && !at.IsFuture {
				m.Result = "moved"
				continue
			} else if ok {
				there += at.Size
			}
			left++
			for name := range dirs {
				if from, ok := dirs.Lookup(name, m.Topic, m.Partition); ok && !from.IsFuture {
					all += from.Size
				}
			}
		}
		if left == 0 {
			return nil
		}
		if time.Since(noted) > moveNote {
			noted = time.Now()
			a.note("%s of %s copied; partitions on their way: %d", size(there), size(all), left)
		}
		if err := sleep.For(ctx, moveLook); err != nil {
			return err
		}
	}
}
