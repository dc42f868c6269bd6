package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/sleep"
)

// An AmbiguousBrokerError reports that partitions do not have their replicas on exactly one broker.
type AmbiguousBrokerError struct {
	Brokers []int32 // that have replicas; sorted
}

func (e *AmbiguousBrokerError) Error() string {
	return fmt.Sprintf("brokers %v have replicas of these partitions", e.Brokers)
}

// OnlyBroker returns the broker that has the only replica of each partition in set. If there is no
// such broker, it returns an [*AmbiguousBrokerError].
func OnlyBroker(ctx context.Context, c *Cluster, set kadm.TopicsSet) (int32, error) {
	details, err := c.admin.ListTopics(ctx, set.Topics()...)
	if err != nil {
		return 0, Failed("look up the partitions", err, "", "")
	}
	var brokers []int32
	for topic, partitions := range set {
		for p := range partitions {
			brokers = append(brokers, details[topic].Partitions[p].Replicas...)
		}
	}
	slices.Sort(brokers)
	if brokers = slices.Compact(brokers); len(brokers) != 1 {
		return 0, &AmbiguousBrokerError{brokers}
	}
	return brokers[0], nil
}

// A LogDirMove moves replicas to another log directory of their broker.
type LogDirMove struct {
	Partitions kadm.TopicsSet // must list its partitions: see [WholeTopics]
	Broker     int32
	Dir        string               // one of the broker's log.dirs
	NoWait     bool                 // return as soon as the broker has accepted the move
	Progress   func(LogDirProgress) // called after each poll, on the caller's goroutine; may be nil
}

// LogDirProgress describes the replicas that are still being copied.
type LogDirProgress struct {
	Partitions              int
	CopiedBytes, TotalBytes int64
}

// MoveToLogDir starts a move and waits for its end. If ctx ends first, the broker continues by
// itself. The rows are sorted by topic and partition. They are nil if the request failed. Otherwise
// the error joins the errors of single partitions.
func MoveToLogDir(ctx context.Context, c *Cluster, move LogDirMove) ([]MovedPartition, error) {
	var req kadm.AlterReplicaLogDirsReq
	req.Add(move.Dir, move.Partitions)
	responses, err := c.admin.AlterBrokerReplicaLogDirs(ctx, move.Broker, req)
	if err != nil {
		return nil, Failed(fmt.Sprintf("move partitions on broker %d", move.Broker), err, "", "")
	}
	rows := []MovedPartition{}
	var errs []error
	for _, r := range responses.Sorted() {
		m := MovedPartition{r.Topic, r.Partition, []int32{move.Broker}, move.Dir, moveRunning}
		if r.Err != nil {
			m.Result = ErrorName(r.Err)
			errs = append(errs, Failed(fmt.Sprintf("move %s-%d to %s", r.Topic, r.Partition, move.Dir), r.Err, "",
				fmt.Sprintf("ottla broker describe %d shows the log directories", move.Broker)))
		}
		rows = append(rows, m)
	}
	if !move.NoWait {
		errs = append(errs, move.await(ctx, c, rows))
	}
	return rows, errors.Join(errs...)
}

// await polls the broker until no row is moving.
func (move LogDirMove) await(ctx context.Context, c *Cluster, rows []MovedPartition) error {
	for {
		dirs, err := c.admin.DescribeBrokerLogDirs(ctx, move.Broker, move.Partitions)
		if err != nil {
			return Failed("check the progress of the move", err, "", "the broker continues the move")
		}
		left := endLogDirMoves(dirs, rows)
		if left.Partitions == 0 {
			return nil
		}
		if move.Progress != nil {
			move.Progress(left)
		}
		if err := sleep.For(ctx, movePollInterval); err != nil {
			return err
		}
	}
}

// endLogDirMoves records which replicas have arrived, and returns the progress of the others.
func endLogDirMoves(dirs kadm.DescribedLogDirs, rows []MovedPartition) (left LogDirProgress) {
	for i := range rows {
		m := &rows[i]
		if m.Result != moveRunning {
			continue
		}
		if at, ok := dirs.Lookup(m.Dir, m.Topic, m.Partition); ok && !at.IsFuture {
			m.Result = moveDone
			continue
		} else if ok {
			left.CopiedBytes += at.Size
		}
		left.Partitions++
		for name := range dirs {
			if from, ok := dirs.Lookup(name, m.Topic, m.Partition); ok && !from.IsFuture {
				left.TotalBytes += from.Size
			}
		}
	}
	return left
}
