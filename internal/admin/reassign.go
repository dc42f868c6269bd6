package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/sleep"
)

// A Reassignment changes the brokers that have the replicas of a partition.
type Reassignment struct {
	Topic     string
	Partition int32
	From      []int32 // the current replicas; a throttle limits them as senders
	To        []int32 // the preferred leader first; empty cancels the reassignment in progress
}

// PlanReassignments returns the reassignments that put the partitions in set on the brokers to,
// sorted by topic and partition. Without brokers they cancel the reassignments in progress. set
// must list its partitions: see [WholeTopics].
func PlanReassignments(ctx context.Context, c *Cluster, set kadm.TopicsSet, to []int32) ([]Reassignment, error) {
	details, err := c.admin.ListTopics(ctx, set.Topics()...)
	if err != nil {
		return nil, Failed("look up the partitions", err, "", "")
	}
	var moves []Reassignment
	for _, t := range set.Sorted() {
		for _, p := range t.Partitions {
			moves = append(moves, Reassignment{t.Topic, p, details[t.Topic].Partitions[p].Replicas, to})
		}
	}
	return moves, nil
}

// A MovedPartition is the outcome of a move to other brokers, or to another log directory.
type MovedPartition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Brokers   []int32 `json:"brokers" doc:"the target replicas; with dir, the broker whose replica moves"`
	Dir       string  `json:"dir,omitempty" doc:"the target log directory"`
	Result    string  `json:"result" doc:"moved, moving, waiting (not started), stays (cancelled), or the name of Kafka's error"`
}

// The values of MovedPartition.Result, other than the names of errors.
const (
	moveWaiting  = "waiting"
	moveRunning  = "moving"
	moveDone     = "moved"
	moveCanceled = "stays"
)

// ReassignOptions say how replicas move. The zero value waits for the end, without a throttle.
type ReassignOptions struct {
	NoWait   bool                   // start all reassignments at once, and return
	Throttle int64                  // bytes per second that each broker sends, and fetches; 0 is no limit
	Progress func(ReassignProgress) // called after each poll, on the caller's goroutine; may be nil
}

// ReassignProgress says how far the reassignments are.
type ReassignProgress struct {
	Ended, Total int      // partitions; failed ones have ended, too
	Running      []string // partitions that move now, such as hello-0
}

// A ReassignResult is the outcome of [Reassign].
type ReassignResult struct {
	Partitions []MovedPartition // in the order of the reassignments; nil if none was attempted
	Throttled  bool             // the throttle stays in place until [RemoveThrottle]
}

// maxConcurrentMoves is how many partitions move at a time while Reassign waits. Clients have to
// find the new leader of each partition. If all leaders of a broker changed together, latency would
// suffer.
const maxConcurrentMoves = 5

// movePollInterval is the pause between two queries for the state of moves.
const movePollInterval = 200 * time.Millisecond

// Reassign moves partitions, a few at a time, and waits until the new replicas are in sync and the
// old ones are removed. It then removes its throttle. If ctx ends first, the brokers finish the
// moves that have started, and the throttle stays.
//
// The error joins the errors of single partitions. The result is valid beside it.
func Reassign(ctx context.Context, c *Cluster, moves []Reassignment, opts ReassignOptions) (ReassignResult, error) {
	rows := make([]MovedPartition, len(moves))
	if len(moves) == 0 {
		return ReassignResult{Partitions: rows}, nil
	}
	if opts.Throttle > 0 {
		if err := setThrottle(ctx, c, moves, opts.Throttle); err != nil {
			return ReassignResult{}, err
		}
	}
	topics := kadm.TopicsSet{}
	for i, m := range moves {
		rows[i] = MovedPartition{Topic: m.Topic, Partition: m.Partition, Brokers: m.To, Result: moveWaiting}
		topics.Add(m.Topic, m.Partition)
	}
	var errs []error
	if opts.NoWait {
		errs = beginMoves(ctx, c.admin, rows)
	} else {
		errs = moveInTurn(ctx, c.admin, rows, opts.Progress)
	}
	result := ReassignResult{Partitions: rows}
	switch {
	case opts.Throttle <= 0:
	case opts.NoWait || ctx.Err() != nil:
		result.Throttled = true
	default:
		errs = append(errs, RemoveThrottle(ctx, c, topics.Topics()))
	}
	return result, errors.Join(errs...)
}

// beginMoves starts reassignments, and records the cluster's responses in their rows.
func beginMoves(ctx context.Context, adm *kadm.Client, rows []MovedPartition) (errs []error) {
	var req kadm.AlterPartitionAssignmentsReq
	for _, m := range rows {
		req.Assign(m.Topic, m.Partition, m.Brokers)
	}
	responses, err := adm.AlterPartitionAssignments(ctx, req)
	if err != nil {
		return []error{Failed("move partitions", err, "", "")}
	}
	for i := range rows {
		m := &rows[i]
		r := responses[m.Topic][m.Partition]
		switch {
		case r.Err != nil:
			hint := "ottla broker list shows the brokers"
			if len(m.Brokers) == 0 {
				hint = "ottla partition list shows where the replicas are"
			}
			if errors.Is(r.Err, kerr.UnknownTopicOrPartition) {
				hint = "see: ottla partition list"
			}
			m.Result = ErrorName(r.Err)
			errs = append(errs, Failed(fmt.Sprintf("move %s-%d", r.Topic, r.Partition), r.Err, r.ErrMessage, hint))
		case len(m.Brokers) == 0:
			m.Result = moveCanceled
		default:
			m.Result = moveRunning
		}
	}
	return errs
}

// moveInTurn keeps up to maxConcurrentMoves reassignments running until all have ended.
func moveInTurn(ctx context.Context, adm *kadm.Client, rows []MovedPartition, progress func(ReassignProgress)) (errs []error) {
	began := 0
	for {
		left, err := endMoves(ctx, adm, rows[:began])
		if err != nil {
			return append(errs, Failed("check the progress of the move", err, "", "the brokers finish the moves that have started; repeat the command to move the rest"))
		}
		next := min(len(rows), began+maxConcurrentMoves-left)
		if next > began {
			errs = append(errs, beginMoves(ctx, adm, rows[began:next])...)
			began = next
		} else if left == 0 {
			return errs
		}
		if progress != nil {
			running := runningMoves(rows)
			progress(ReassignProgress{Ended: began - len(running), Total: len(rows), Running: running})
		}
		if err := sleep.For(ctx, movePollInterval); err != nil {
			return append(errs, err)
		}
	}
}

func runningMoves(rows []MovedPartition) (names []string) {
	for _, m := range rows {
		if m.Result == moveRunning {
			names = append(names, fmt.Sprintf("%s-%d", m.Topic, m.Partition))
		}
	}
	return names
}

// endMoves records which moves have ended, and returns how many have not.
func endMoves(ctx context.Context, adm *kadm.Client, rows []MovedPartition) (left int, err error) {
	set := kadm.TopicsSet{}
	for _, m := range rows {
		if m.Result == moveRunning {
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
		if m.Result != moveRunning {
			continue
		}
		if _, moving := under[m.Topic][m.Partition]; moving {
			left++
		} else {
			m.Result = moveDone
		}
	}
	return left, nil
}
