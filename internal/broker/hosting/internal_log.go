package hosting

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
	"ottla/internal/coordinator/runner"
	"ottla/internal/errcode"
	"ottla/internal/metadata"
	"ottla/internal/record"
	"ottla/internal/replica"
	"ottla/internal/storage"
)

// InternalLog returns the replica of an internal topic's partition, for its coordinator.
func InternalLog(c Cluster, replicas *replica.Set, topicID uuid.UUID, partition int32) (runner.Log, error) {
	p, err := replicas.Get(topicID, partition)
	if err != nil {
		return nil, err
	}
	return internalLog{p, c}, nil
}

// An internalLog is a partition of an internal topic that this broker leads, as its
// coordinator uses it.
type internalLog struct {
	*replica.Partition
	cluster Cluster
}

// Append implements runner.Log.
func (l internalLog) Append(batch []byte, leaderEpoch int32) (end int64, err error) {
	h, err := record.ParseHeader(batch)
	if err != nil {
		return 0, err
	}
	options := replica.AppendOptions{LeaderEpoch: leaderEpoch, Acks: acksAll, Coordinator: true}
	a, err := l.Partition.Append(batch, h, options)
	if errors.Is(err, replica.ErrOpening) { // it moves to another directory, or begins a new epoch
		AwaitReady(context.Background(), l.Partition, time.Now().Add(ReadyWait))
		a, err = l.Partition.Append(batch, h, options)
	}
	switch {
	case errcode.Is[*replica.NotLeaderError](err), errcode.Is[*replica.LeaderEpochError](err), errors.Is(err, replica.ErrUnknownPartition), errors.Is(err, replica.ErrClosed),
		errors.Is(err, storage.ErrClosed):
		return 0, fmt.Errorf("%w: %w", runner.ErrNotLeader, err)
	case err != nil:
		return 0, err
	}
	return a.LastOffset + 1, nil
}

const (
	confirmAttempt = time.Second            // how long the replicas have to respond at first
	confirmPause   = 100 * time.Millisecond // before they are asked again
)

// Confirm implements runner.Log. Like a write, it waits for a replica that is needed until that
// responds or has left the ISR.
func (l internalLog) Confirm(ctx context.Context, leaderEpoch int32) error {
	// The coordinators get a change of the metadata before it is published.
	err := l.cluster.View.Await(ctx, func(img *metadata.Image) bool {
		p := img.Partition(l.TopicID(), l.ID())
		return p != nil && p.LeaderEpoch >= leaderEpoch
	})
	if err != nil {
		return err
	}
	for timeout := confirmAttempt; ; {
		err := l.confirmOnce(ctx, timeout)
		if err == nil || errors.Is(err, runner.ErrNotLeader) || sleep.For(ctx, confirmPause) != nil {
			return err
		}
		// An attempt that times out abandons a connection that is still being made. On a slow link,
		// TLS, authentication and the check of the cluster id would then never fit into one
		// attempt.
		if errors.Is(err, context.DeadlineExceeded) {
			timeout *= 3
		}
	}
}

// confirmOnce asks the replicas. If too few are in sync and the others do not respond, only the
// controller could tell of a successor. The coordinator then serves as long as it hears from that.
func (l internalLog) confirmOnce(ctx context.Context, timeout time.Duration) error {
	img := l.cluster.View.Image()
	if p := img.Partition(l.TopicID(), l.ID()); p == nil || p.Leader != l.cluster.View.NodeID {
		return runner.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := l.cluster.confirmEpoch(ctx, img, l.Topic(), l.ID())
	switch {
	case errors.Is(err, kerr.FencedLeaderEpoch):
		return fmt.Errorf("%w: %w", runner.ErrNotLeader, err)
	case errors.Is(err, errTooFewInSync) && !l.cluster.MayBeStale():
		return nil
	}
	return err
}

// Writable implements runner.Log.
func (l internalLog) Writable() bool { return !l.UnderMinISR() }

// Acknowledged implements runner.Log.
func (l internalLog) Acknowledged() int64 { return l.DurableOffset() }

// Bounds implements runner.Log.
func (l internalLog) Bounds() (start, end int64) { return l.LogStartOffset(), l.LogEndOffset() }

// Read implements runner.Log.
func (l internalLog) Read(offset int64, maxBytes int, buf []byte) ([]byte, error) {
	r, err := l.Partition.Read(replica.ReadOptions{
		Offset: offset, MaxBytes: maxBytes, MinOne: true, LeaderEpoch: -1, LastFetchedEpoch: -1, Isolation: replica.ReadReplica,
	})
	if err != nil {
		return nil, err
	}
	defer r.Slice.Release()
	buf = slices.Grow(buf[:0], r.Slice.Size())[:r.Slice.Size()]
	n, err := l.ReadIntact(&r.Slice, buf)
	return buf[:n], err
}

// DeleteBefore implements runner.Log. If a crash brings the records back, they do no harm.
func (l internalLog) DeleteBefore(offset int64) error {
	_, _, err := l.DeleteRecords(context.Background(), offset) // internal topics are not tiered
	return err
}

// Subscribe implements runner.Log.
func (l internalLog) Subscribe(news func()) runner.Subscription {
	s := new(replica.Subscription)
	l.Partition.Subscribe(s, replica.Durable, news)
	return s
}
