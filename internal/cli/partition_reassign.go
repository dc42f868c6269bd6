package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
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
	fewer := 0
	for _, m := range moves {
		if m.Shrinks() {
			fewer++
		}
	}
	if fewer > 0 || a.dryRun {
		agreed, err := a.confirm(fmt.Sprintf("lower the replication factor of %s", humanize.Plural(fewer, "partition")))
		if err != nil || !agreed {
			return err
		}
	}
	how.NoWait = how.NoWait || len(to) == 0 // a cancellation takes effect at once
	return a.showReassigned(admin.Reassign(ctx, c, moves, a.withMoveNotes(how)))
}

// showDryRun shows where partitions would move.
func (a *app) showDryRun(moves []admin.Reassignment) error {
	a.note("dry run: nothing changed")
	rows := make([]admin.MovedPartition, 0, len(moves))
	for _, m := range moves {
		rows = append(rows,
			admin.MovedPartition{Topic: m.Topic, Partition: m.Partition, Brokers: m.To, Result: "would move"})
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
	n, err := admin.ParseCount(rate)
	if err != nil {
		return 0, usagef("--throttle %s: write bytes per second, such as 50M", rate)
	}
	return n, nil
}
