package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
	"ottla/internal/base/sleep"
)

func (a *app) balance() *cobra.Command {
	return group("balance", "Automatic partition rebalancing: status, plan, run, pause, history.",
		a.balanceStatus(), a.balancePlan(), a.balanceRun(), a.balancePause(), a.balanceHistory())
}

var loadListing = listing[admin.BrokerLoad]{
	columns: []column[admin.BrokerLoad]{
		{title: "BROKER", right: true, cell: func(b admin.BrokerLoad) string { return number(b.ID) }},
		{title: "IN", right: true, cell: func(b admin.BrokerLoad) string { return humanize.Bytes(b.In) + "/s" }},
		{title: "SHARE", right: true, cell: func(b admin.BrokerLoad) string { return share(b.InShare) }},
		{title: "OUT", right: true, cell: func(b admin.BrokerLoad) string { return humanize.Bytes(b.Out) + "/s" }},
		{title: "SHARE", right: true, cell: func(b admin.BrokerLoad) string { return share(b.OutShare) }},
		{title: "CPU", right: true, cell: func(b admin.BrokerLoad) string { return fmt.Sprintf("%.2f of %.3g", b.CPU, b.Cores) }},
		{title: "SHARE", right: true, cell: func(b admin.BrokerLoad) string { return share(b.CPUShare) }},
		{title: "DISK", right: true, cell: func(b admin.BrokerLoad) string {
			return fmt.Sprintf("%s of %s", humanize.Bytes(b.DiskUsed), humanize.Bytes(b.DiskSize))
		}},
		{title: "SHARE", right: true, cell: func(b admin.BrokerLoad) string { return share(b.DiskShare) }},
	},
	name: func(b admin.BrokerLoad) string { return number(b.ID) },
}

func share(part float64) string {
	if part == 0 {
		return "-"
	}
	return fmt.Sprintf("%.0f%%", 100*part)
}

// whatMoves says in a few words what moves: a replica or only the lead.
func whatMoves(m admin.Move) string {
	if slices.Contains(m.Replicas, m.From) {
		return "lead"
	}
	return "replica"
}

var moveColumns = []column[admin.Move]{
	{title: "PARTITION", cell: func(m admin.Move) string { return fmt.Sprintf("%s-%d", m.Topic, m.Partition) }},
	{title: "MOVES", cell: whatMoves},
	{title: "FROM", right: true, cell: func(m admin.Move) string { return number(m.From) }},
	{title: "TO", right: true, cell: func(m admin.Move) string { return number(m.To) }},
	{title: "COPIES", right: true, cell: func(m admin.Move) string { return humanize.Bytes(m.Bytes) }},
	{title: "WHY", cell: func(m admin.Move) string { return m.Why }},
}

func nameOfMove(m admin.Move) string { return fmt.Sprintf("%s-%d", m.Topic, m.Partition) }

var planListing = listing[admin.Move]{columns: moveColumns, name: nameOfMove, empty: "no partitions need to move"}

var historyListing = listing[admin.Move]{
	columns: append([]column[admin.Move]{
		{title: "ENDED", cell: func(m admin.Move) string { return moment(m.Ended) }},
		{title: "TOOK", right: true, cell: func(m admin.Move) string { return m.Ended.Sub(*m.Began).Round(time.Second).String() }},
		{title: "OUTCOME", cell: func(m admin.Move) string { return m.Outcome }},
	}, moveColumns...),
	name: nameOfMove, empty: "no partitions have moved since the active controller was elected",
}

func (a *app) balanceStatus() *cobra.Command {
	var watch bool
	return a.leaf(leaf{
		use: "status", short: "Show each broker's load relative to its fair share, and the rebalancing in progress.",
		example: "ottla balance status\nottla balance status -w",
		args:    cobra.NoArgs, result: admin.BalanceStatus{},
		flags: func(f *pflag.FlagSet) { f.BoolVarP(&watch, "watch", "w", false, "refresh continuously") },
		run: a.withClient(func(ctx context.Context, client *kgo.Client, _ []string) error {
			for {
				is, err := a.ask(client).Balance(ctx)
				if err != nil {
					return err
				}
				if watch && a.Terminal {
					a.clearScreen()
				}
				if err := a.showBalance(is); err != nil || !watch {
					return err
				}
				if err := errors.Join(a.out.Flush(), sleep.For(ctx, 2*time.Second)); err != nil {
					return err
				}
			}
		}),
	})
}

func (a *app) showBalance(s admin.BalanceStatus) error {
	return a.showOne(s, s.State, func(w io.Writer) {
		fmt.Fprintf(w, "%s: %s\n", s.State, s.Why)
		if s.Wanted > 0 {
			fmt.Fprintf(w, "wanted: %s; %s\n", humanize.Plural(s.Wanted, "broker"), s.WantedWhy)
		}
		loadListing.table(w, s.Brokers, false)
		if len(s.Moving) > 0 {
			planListing.table(w, s.Moving, false)
		}
	})
}

func (a *app) balancePlan() *cobra.Command {
	return a.leaf(leaf{
		use: "plan", short: "Show the planned partition reassignments without running them, even if balancing is paused.",
		example: "ottla balance plan",
		args:    cobra.NoArgs, result: []admin.Move{},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, _ []string) error {
			plan, err := a.plan(ctx, client)
			if err != nil {
				return err
			}
			return planListing.show(a, plan)
		}),
	})
}

// plan asks what would move now, and tells people if nobody knows.
func (a *app) plan(ctx context.Context, client *kgo.Client) ([]admin.Move, error) {
	plan, unknown, err := a.ask(client).Plan(ctx)
	if unknown != "" {
		a.note("no plan is available: %s", unknown)
	}
	return plan, err
}

func (a *app) balanceRun() *cobra.Command {
	var how admin.ReassignOptions
	var rate string
	return a.leaf(leaf{
		use: "run", short: "Rebalance partitions now, as `balance plan` shows, even if balancing is paused.",
		example: "ottla balance run\nottla balance run --throttle 50M --yes",
		args:    cobra.NoArgs, result: []admin.MovedPartition{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&rate, "throttle", "", "replication throttle for the reassignment, in bytes per second and broker, such as 50M")
			f.BoolVar(&how.NoWait, "no-wait", false, "return immediately; the reassignment continues in the background")
			a.changes(f)
		},
		run: func(ctx context.Context, _ []string) error {
			var err error
			if how.Throttle, err = parseThrottle(rate); err != nil {
				return err
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			plan, err := a.plan(ctx, client)
			if err != nil || len(plan) == 0 {
				return errors.Join(err, movedListing.show(a, nil))
			}
			agreed, err := a.confirm(fmt.Sprintf("move %s", humanize.Plural(len(plan), "partition")))
			if err != nil || !agreed {
				return err
			}
			return a.showReassigned(admin.RunBalance(ctx, a.ask(client), plan, a.withMoveNotes(how)))
		},
	})
}

func (a *app) balancePause() *cobra.Command {
	var undo bool
	return a.leaf(leaf{
		use: "pause", short: "Pause automatic rebalancing until `--undo`. Reassignments in progress finish.",
		example: "ottla balance pause\nottla balance pause --undo",
		args:    cobra.NoArgs,
		flags:   func(f *pflag.FlagSet) { f.BoolVar(&undo, "undo", false, "resume automatic rebalancing") },
		run: a.withClient(func(ctx context.Context, client *kgo.Client, _ []string) error {
			if err := a.ask(client).PauseBalance(ctx, !undo, false); err != nil {
				return err
			}
			told := "automatic rebalancing is paused; to resume: ottla balance pause --undo"
			if undo {
				told = "automatic rebalancing is resumed"
			}
			a.note("%s", told)
			return nil
		}),
	})
}

func (a *app) balanceHistory() *cobra.Command {
	return a.leaf(leaf{
		use: "history", short: "Show past rebalancing moves and their reasons, newest first.",
		example: "ottla balance history",
		args:    cobra.NoArgs, result: []admin.Move{},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, _ []string) error {
			moved, err := a.ask(client).Moved(ctx)
			if err != nil {
				return err
			}
			return historyListing.show(a, moved)
		}),
	})
}
