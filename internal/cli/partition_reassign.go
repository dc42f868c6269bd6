package cli

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/quote"
)

// A movePlan is that of reassignments.
type movePlan = admin.Plan[admin.ReassignResult]

// move carries out a plan of reassignments, and prints their outcome.
func (a *app) move(ctx context.Context, plan func(*admin.Planner, *kgo.Client) (*movePlan, error)) error {
	return planned[admin.ReassignResult]{plan: plan, show: func(result admin.ReassignResult) error { return a.showReassigned(result, nil) }}.run(ctx, a)
}

// reassign moves partitions to the brokers to. Without brokers it cancels the moves in progress.
func (a *app) reassign(ctx context.Context, set kadm.TopicsSet, to []int32, how admin.ReassignOptions) error {
	how.NoWait = how.NoWait || len(to) == 0 // a cancellation takes effect at once
	return a.move(ctx, func(p *admin.Planner, client *kgo.Client) (*movePlan, error) {
		moves, err := admin.PlanReassignments(ctx, a.ask(client), set, to)
		if err != nil {
			return nil, err
		}
		return p.Moves(ctx, moves, a.withMoveNotes(how))
	})
}

// reassignFromFile carries out a file of kafka-reassign-partitions.sh, or cancels its moves.
func (a *app) reassignFromFile(ctx context.Context, path string, cancel bool, how admin.ReassignOptions) error {
	file, err := admin.ReadPartitionFile(path)
	if err != nil {
		return err
	}
	if cancel {
		return a.reassign(ctx, file.Partitions(), nil, how)
	}
	return a.move(ctx, func(p *admin.Planner, client *kgo.Client) (*movePlan, error) {
		moves, toDirs, err := file.PlanReassignments(ctx, a.ask(client))
		if err != nil {
			return nil, err
		}
		if how.NoWait && len(toDirs) > 0 {
			return nil, usagef("partition move: --no-wait cannot be combined with the log_dirs of %s: a replica changes its directory after it has arrived", path)
		}
		return p.Moves(ctx, moves, a.withMoveNotes(how), toDirs...)
	})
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
