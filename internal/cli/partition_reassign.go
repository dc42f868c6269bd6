package cli

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
	"ottla/internal/base/quote"
)

// reassign moves partitions to the brokers to. Without brokers it cancels the moves in progress.
func (a *app) reassign(ctx context.Context, c *admin.Cluster, set kadm.TopicsSet, to []int32, how admin.ReassignOptions) error {
	moves, err := admin.PlanReassignments(ctx, c, set, to)
	if err != nil {
		return err
	}
	if a.dryRun && len(to) > 0 {
		return a.showDryRun(moves)
	}
	if agreed, err := a.confirmShrinking(moves); err != nil || !agreed {
		return err
	}
	how.NoWait = how.NoWait || len(to) == 0 // a cancellation takes effect at once
	return a.showReassigned(admin.Reassign(ctx, c, moves, a.withMoveNotes(how)))
}

// reassignFromFile carries out a file of kafka-reassign-partitions.sh, or cancels its moves.
func (a *app) reassignFromFile(ctx context.Context, path string, cancel bool, how admin.ReassignOptions) error {
	file, err := admin.ReadPartitionFile(path)
	if err != nil {
		return err
	}
	client, err := a.dial(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	c := a.ask(client)
	if cancel {
		return a.reassign(ctx, c, file.Partitions(), nil, how)
	}
	moves, toDirs, err := file.PlanReassignments(ctx, c)
	switch {
	case err != nil:
		return err
	case how.NoWait && len(toDirs) > 0:
		return usagef("partition move: --no-wait cannot be combined with the log_dirs of %s: a replica changes its directory after it has arrived", path)
	case a.dryRun:
		return a.showDryRun(moves, toDirs...)
	}
	if agreed, err := a.confirmShrinking(moves); err != nil || !agreed {
		return err
	}
	result, err := admin.Reassign(ctx, c, moves, a.withMoveNotes(how))
	for i := 0; i < len(toDirs) && err == nil; i++ {
		var rows []admin.MovedPartition
		rows, err = admin.MoveToLogDir(ctx, c, toDirs[i])
		result.Partitions = append(result.Partitions, rows...)
	}
	return a.showReassigned(result, err)
}

// showDryRun shows where partitions would move.
func (a *app) showDryRun(moves []admin.Reassignment, toDirs ...admin.LogDirMove) error {
	a.note("dry run: nothing changed")
	rows := make([]admin.MovedPartition, 0, len(moves))
	for _, m := range moves {
		rows = append(rows,
			admin.MovedPartition{Topic: m.Topic, Partition: m.Partition, Brokers: m.To, Result: "would move"})
	}
	for _, m := range toDirs {
		for _, t := range m.Partitions.Sorted() {
			for _, p := range t.Partitions {
				rows = append(rows, admin.MovedPartition{Topic: t.Topic, Partition: p, Brokers: []int32{m.Broker}, Dir: m.Dir, Result: "would move"})
			}
		}
	}
	return movedListing.show(a, rows)
}

// moveNoteInterval is the pause between two notes about the progress of a move.
const moveNoteInterval = 5 * time.Second

// withMoveNotes returns how with a progress callback that prints notes.
func (a *app) withMoveNotes(how admin.ReassignOptions) admin.ReassignOptions {
	how.Progress = atMostEvery(moveNoteInterval, func(p admin.ReassignProgress) {
		a.note("partitions moved: %d of %d; waiting for %s", p.Ended, p.Total, orDash(few(p.Running)))
	})
	return how
}

// showReassigned prints the outcome of reassignments, and returns their error.
func (a *app) showReassigned(result admin.ReassignResult, err error) error {
	if result.Throttled {
		a.note("the throttle stays until you remove it: %s", quote.Command("ottla partition move", "--throttle 0", result.Partitions[0].Topic))
	}
	return movedListing.showPartial(a, result.Partitions, err)
}

// parseThrottle reads the flag --throttle. It is 0 if that is not given.
func parseThrottle(rate string) (int64, error) {
	if rate == "" {
		return 0, nil
	}
	n, err := admin.ParseRate(rate)
	if err != nil {
		return 0, usagef("--throttle %s: write bytes per second, such as 50M", rate)
	}
	return n, nil
}
