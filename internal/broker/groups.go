package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/coordinator/runner"
	"ottla/internal/record"
	"ottla/internal/replica"
	"ottla/internal/storage"
	"ottla/internal/transport"
)

// group passes a request about groups to their coordinator, which may answer much later.
func (n *Node) group(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	return answerLater(r, func(req kmsg.Request, done func(kmsg.Response)) { n.groups.Handle(ctx, req, done) })
}

// answerLater has handle answer a request, at once or later. handle keeps the request.
func answerLater(r *transport.Request, handle func(req kmsg.Request, done func(kmsg.Response))) (transport.Response, transport.Pending) {
	a := &awaited{wake: r.Wake}
	req := r.Body
	r.Body = nil
	handle(req, a.done)
	if resp, ok := a.Poll(time.Time{}); ok {
		return resp, nil
	}
	return nil, a
}

// An awaited is a request whose answer another goroutine brings. It is a
// transport.Pending until then.
type awaited struct {
	wake func()
	mu   struct {
		sync.Mutex
		resp kmsg.Response
	}
}

func (a *awaited) done(resp kmsg.Response) {
	a.mu.Lock()
	a.mu.resp = resp
	a.mu.Unlock()
	a.wake()
}

// Poll implements transport.Pending.
func (a *awaited) Poll(time.Time) (transport.Response, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.resp, a.mu.resp != nil
}

// Deadline implements transport.Pending. The coordinator has its own timeouts.
func (a *awaited) Deadline() time.Time { return time.Time{} }

// Bytes implements transport.Pending. The coordinator limits the memory of members.
func (a *awaited) Bytes() int64 { return int64(unsafe.Sizeof(*a)) }

// Cancel implements transport.Pending. The coordinator notices by itself that a member is silent.
func (a *awaited) Cancel() {}

// internalLog returns the replica of an internal topic's partition, for its coordinator.
func (n *Node) internalLog(topicID uuid.UUID, partition int32) (runner.Log, error) {
	p, err := n.replicas.Get(topicID, partition)
	if err != nil {
		return nil, err
	}
	return internalLog{p}, nil
}

// An internalLog is a partition of an internal topic that this broker leads, as its
// coordinator uses it.
type internalLog struct{ *replica.Partition }

// Append implements runner.Log.
func (l internalLog) Append(batch []byte, leaderEpoch int32) (end int64, err error) {
	h, err := record.ParseHeader(batch)
	if err != nil {
		return 0, err
	}
	options := replica.AppendOptions{LeaderEpoch: leaderEpoch, Acks: acksAll, Coordinator: true}
	a, err := l.Partition.Append(batch, h, options)
	if errors.Is(err, replica.ErrOpening) { // it moves to another directory, or begins a new epoch
		ctx, cancel := context.WithTimeout(context.Background(), readyWait)
		_ = l.Ready(ctx) // if it is not ready, the append itself gets the error
		cancel()
		a, err = l.Partition.Append(batch, h, options)
	}
	switch {
	case is[*replica.NotLeaderError](err), is[*replica.LeaderEpochError](err), errors.Is(err, replica.ErrUnknownPartition), errors.Is(err, replica.ErrClosed),
		errors.Is(err, storage.ErrClosed):
		return 0, fmt.Errorf("%w: %w", runner.ErrNotLeader, err)
	case err != nil:
		return 0, err
	}
	return a.LastOffset + 1, nil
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
	n, err := r.Slice.ReadInto(buf)
	return buf[:n], err
}

// DeleteBefore implements runner.Log. If a crash brings the records back, they do no harm.
func (l internalLog) DeleteBefore(offset int64) error {
	_, _, err := l.DeleteRecords(offset)
	return err
}

// Subscribe implements runner.Log.
func (l internalLog) Subscribe(news func()) runner.Subscription {
	s := new(replica.Subscription)
	l.Partition.Subscribe(s, replica.Durable, news)
	return s
}
