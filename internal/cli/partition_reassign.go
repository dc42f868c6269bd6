package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin"
	"ottla/internal/base/quote"
	"ottla/internal/base/sleep"
)

// An assignment is where a partition has its replicas, and where it is to have them. If it is to
// have none, what moves it now ends.
type assignment struct {
	topic     string
	partition int32
	from, to  []int32
}

// reassign has the cluster move partitions to the brokers, or if none are named end the moves that
// are under way.
func (a *app) reassign(ctx context.Context, adm *kadm.Client, set kadm.TopicsSet, to []int32, how moving) error {
	details, err := adm.ListTopics(ctx, set.Topics()...)
	if err != nil {
		return admin.Failed("look up the partitions", err, "", "")
	}
	var moves []assignment
	fewer := 0
	for _, t := range set.Sorted() {
		for _, p := range t.Partitions {
			m := assignment{t.Topic, p, details[t.Topic].Partitions[p].Replicas, to}
			if moves = append(moves, m); len(to) > 0 && len(m.from) > len(to) {
				fewer++
			}
		}
	}
	if a.dryRun && len(to) > 0 {
		return a.showDryRun(moves)
	}
	if fewer > 0 || a.dryRun {
		agreed, err := a.confirm(fmt.Sprintf("leave %s with fewer replicas than now", plenty(fewer, "partition")))
		if err != nil || !agreed {
			return err
		}
	}
	how.leave = how.leave || len(to) == 0 // what ends a move does so at once
	return a.carryOut(ctx, adm, moves, how)
}

// showDryRun shows where partitions would move.
func (a *app) showDryRun(moves []assignment) error {
	a.note("dry run: nothing changed")
	rows := make([]MovedPartition, 0, len(moves))
	for _, m := range moves {
		rows = append(rows,
			MovedPartition{Topic: m.topic, Partition: m.partition, Brokers: m.to, Result: "would move"})
	}
	return movedListing.show(a, rows)
}

// moving says how replicas are to move.
type moving struct {
	leave    bool  // do not wait for the end
	throttle int64 // bytes per second that a broker sends and fetches for it; 0: as many as it can
}

// atOnce is how many partitions move at a time while the command waits. When a partition changes
// its leader, its clients have to find the new one. If all of a broker's did so together, clients
// and brokers would notice.
const atOnce = 5

// The results of a move that has not ended.
const isWaiting, isMoving = "waiting", "moving"

// carryOut has the cluster move partitions, some at a time. It waits until the new replicas are in
// sync and the old ones gone. If it is to leave, all of them begin at once.
func (a *app) carryOut(ctx context.Context, adm *kadm.Client, moves []assignment, how moving) error {
	if how.throttle > 0 {
		if err := throttle(ctx, adm, moves, how.throttle); err != nil {
			return err
		}
	}
	rows := make([]MovedPartition, len(moves))
	for i, m := range moves {
		rows[i] = MovedPartition{Topic: m.topic, Partition: m.partition, Brokers: m.to, Result: isWaiting}
	}
	var errs []error
	if how.leave {
		errs = beginMoves(ctx, adm, rows)
	} else {
		errs = a.moveInTurn(ctx, adm, rows)
	}
	switch {
	case how.throttle == 0:
	case how.leave || ctx.Err() != nil:
		a.note("the throttle stays until you end it: %s", quote.Command("ottla partition move", "--throttle 0", rows[0].Topic))
	default:
		topics := kadm.TopicsSet{}
		for _, m := range moves {
			topics.Add(m.topic, m.partition)
		}
		errs = append(errs, unthrottle(ctx, adm, topics.Topics()))
	}
	return errors.Join(append(errs, movedListing.show(a, rows))...)
}

// beginMoves asks the cluster to begin moves, and notes in their rows what it says.
func beginMoves(ctx context.Context, adm *kadm.Client, rows []MovedPartition) (errs []error) {
	var req kadm.AlterPartitionAssignmentsReq
	for _, m := range rows {
		req.Assign(m.Topic, m.Partition, m.Brokers)
	}
	answers, err := adm.AlterPartitionAssignments(ctx, req)
	if err != nil {
		return []error{admin.Failed("move partitions", err, "", "")}
	}
	for i := range rows {
		m := &rows[i]
		r := answers[m.Topic][m.Partition]
		switch {
		case r.Err != nil:
			hint := "ottla broker list shows the brokers"
			if len(m.Brokers) == 0 {
				hint = "ottla partition list shows where the replicas are"
			}
			if errors.Is(r.Err, kerr.UnknownTopicOrPartition) {
				hint = "ottla partition list shows what there is"
			}
			m.Result = admin.ErrorName(r.Err)
			errs = append(errs, admin.Failed(fmt.Sprintf("move %s-%d", r.Topic, r.Partition), r.Err, r.ErrMessage, hint))
		case len(m.Brokers) == 0:
			m.Result = "stays"
		default:
			m.Result = isMoving
		}
	}
	return errs
}

// moveInTurn begins moves, atOnce at most, and others as these end, until all are done. If ctx ends
// first, the brokers go on with those that have begun.
func (a *app) moveInTurn(ctx context.Context, adm *kadm.Client, rows []MovedPartition) (errs []error) {
	began, noted := 0, time.Now()
	for {
		left, err := endMoves(ctx, adm, rows[:began])
		if err != nil {
			return append(errs, admin.Failed("look how far the move is", err, "", "the brokers go on with what has begun; the same command again moves the rest"))
		}
		next := min(len(rows), began+atOnce-left)
		if next > began {
			errs = append(errs, beginMoves(ctx, adm, rows[began:next])...)
			began = next
		} else if left == 0 {
			return errs
		}
		if time.Since(noted) > moveNote {
			noted = time.Now()
			var waiting []string
			for _, m := range rows[:began] {
				if m.Result == isMoving {
					waiting = append(waiting, fmt.Sprintf("%s-%d", m.Topic, m.Partition))
				}
			}
			a.note("partitions moved: %d of %d; waiting for %s", began-len(waiting), len(rows), orDash(few(waiting)))
		}
		if err := sleep.For(ctx, moveLook); err != nil {
			return append(errs, err)
		}
	}
}

// endMoves notes which moves have ended, and returns how many have not.
func endMoves(ctx context.Context, adm *kadm.Client, rows []MovedPartition) (left int, err error) {
	set := kadm.TopicsSet{}
	for _, m := range rows {
		if m.Result == isMoving {
			set.Add(m.Topic, m.Partition)
		}
	}
	if len(set) == 0 {
		return 0, nil
	}
	under, err := adm.ListPartitionReassignments(ctx, set)
	if err != nil {
		return 0, err
	}
	for i := range rows {
		m := &rows[i]
		if m.Result != isMoving {
			continue
		}
		if _, moving := under[m.Topic][m.Partition]; moving {
			left++
		} else {
			m.Result = "moved"
		}
	}
	return left, nil
}
