package queue

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/sleep"
	"ottla/internal/coordinator/share"
	"ottla/internal/protocol"
	"ottla/internal/queue/state"
)

// storeWait is for how long a partition tries to read or write its state. That is enough for a
// coordinator to move, and less than the 30 s after which clients give a request up.
const storeWait = 20 * time.Second

// storePause is the time between two attempts.
const storePause = 100 * time.Millisecond

// A Receipt says whether acknowledgements are stored. All that are in one write share it.
type Receipt struct {
	wakes  []func() // guarded by partition.mu while the partition has the receipt
	result atomic.Pointer[error]
}

// Done reports whether the write has ended. After an error the records may be delivered again.
func (r *Receipt) Done() (bool, error) {
	if err := r.result.Load(); err != nil {
		return true, *err
	}
	return false, nil
}

func (r *Receipt) finish(err error) {
	if r == nil {
		return
	}
	r.result.Store(&err)
	for _, wake := range r.wakes {
		wake()
	}
}

// receiptLocked returns the receipt for all changes so far, or nil if they are stored.
func (p *partition) receiptLocked(wake func()) *Receipt {
	r := p.mu.writing
	if p.mu.state.Changed() {
		r = p.mu.unwritten
	}
	if r != nil {
		r.wakes = append(r.wakes, wake)
	}
	return r
}

// load restores the state that the coordinator has.
func (p *partition) load() (stateEpoch int32, err error) {
	ctx, cancel := context.WithTimeout(p.ctx, storeWait)
	defer cancel()
	stored, err := p.ask(ctx, share.Read, share.State{})
	if err != nil {
		return 0, err
	}
	start := stored.StartOffset
	if start < 0 {
		if start, err = p.firstOffset(); err != nil {
			return 0, err
		}
	}
	batches := make([]state.StateBatch, len(stored.Batches))
	for i, b := range stored.Batches {
		batches[i] = state.StateBatch{First: b.FirstOffset, Next: b.LastOffset + 1, State: state.State(b.DeliveryState), DeliveryCount: b.DeliveryCount}
	}
	p.lock()
	p.mu.state, err = state.Restore(start, batches, p.mu.settings.Limits)
	if err == nil {
		p.mu.state.ResumeBackoffs(p.set.backoffs.take(p.key, stored.StateEpoch), p.timeLocked(time.Now()))
	}
	p.mu.unanchored, p.mu.unwritten = stored.StartOffset < 0, new(Receipt)
	p.unlock()
	p.wakeAll()
	return stored.StateEpoch, err
}

// mustStoreLocked reports whether a write is needed. A new group stores its start offset at once,
// or the next leader would skip the jobs that it gets before a member fetches. A group that has set
// share.auto.offset.reset is treated as by Apache: it has no start offset while members wait at a
// log that never had a record.
func (p *partition) mustStoreLocked() bool {
	if !p.mu.unanchored {
		return p.mu.state.Changed()
	}
	_, end := p.log.Bounds(false)
	return end > 0 || p.users.Load() == 0 || !p.mu.settings.ResetIsSet
}

// store has the coordinator store what has changed, if anything has.
func (p *partition) store(stateEpoch int32) error {
	p.mu.Lock()
	if !p.mustStoreLocked() {
		p.mu.Unlock()
		return nil
	}
	changes, receipt, anchors := p.mu.state.TakeChanges(), p.mu.unwritten, p.mu.unanchored
	p.mu.writing, p.mu.unwritten = receipt, new(Receipt)
	missed := p.mu.missed
	p.mu.missed = protocol.Miss{}
	p.mu.Unlock()

	p.reportMissed(missed)
	if err := p.writeState(stateEpoch, changes); err != nil {
		if p.ctx.Err() == nil {
			p.warn("the state of a share group was not stored; records in flight will be delivered again", err)
		}
		return err
	}
	p.lock()
	p.mu.writing, p.mu.unanchored = nil, false
	p.unlock()
	receipt.finish(nil)
	if anchors {
		p.wakeAll()
	}
	return nil
}

func (p *partition) warn(msg string, err error) {
	p.set.o.Logger.Warn(msg, "group", p.key.Group, "topic", p.log.Topic(), "partition", p.key.Partition, "error", err.Error())
}

func (p *partition) writeState(stateEpoch int32, c state.Changes) error {
	ctx, cancel := context.WithTimeout(p.ctx, storeWait)
	defer cancel()
	s := share.State{StateEpoch: stateEpoch, StartOffset: c.StartOffset, DeliveryCompleteCount: c.DeliveryCompleteCount}
	for _, b := range c.Batches {
		s.Batches = append(s.Batches, share.Batch{FirstOffset: b.First, LastOffset: b.Next - 1, DeliveryState: int8(b.State), DeliveryCount: b.DeliveryCount})
	}
	p.set.metrics.writes.Inc()
	_, err := p.ask(ctx, share.Write, s)
	return err
}

var errNoCoordinator = fmt.Errorf("%w: the share coordinator of the partition has not responded for %v", kerr.CoordinatorNotAvailable, storeWait)

// ask repeats an operation until a coordinator has decided about it, or ctx ends. The error is what
// members are told. Source: Kafka's SharePartition.fetchPersisterError.
func (p *partition) ask(ctx context.Context, kind share.Kind, s share.State) (share.State, error) {
	s.LeaderEpoch = p.log.LeaderEpoch()
	results := make(chan share.Result, 1)
	for {
		p.set.o.Ask(share.Op{Kind: kind, Key: p.key, State: s}, func(r share.Result) { results <- r })
		select {
		case <-ctx.Done():
		case r := <-results:
			switch err := kerr.ErrorForCode(r.Code); {
			case err == nil, err == kerr.GroupIDNotFound:
				return r.State, err
			case err == kerr.FencedLeaderEpoch, err == kerr.FencedStateEpoch:
				return r.State, fmt.Errorf("%w: the partition has a new leader, or the group's offsets were altered", kerr.NotLeaderForPartition)
			case !kerr.IsRetriable(err):
				code := kerr.TypedErrorForCode(r.Code)
				return r.State, fmt.Errorf("the share coordinator responds with %s: %s", code.Message, *cmp.Or(r.Message, &code.Description))
			}
		}
		if sleep.For(ctx, storePause) != nil {
			return share.State{}, errNoCoordinator
		}
	}
}
