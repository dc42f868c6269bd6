package queue

import (
	"context"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/config"
	"ottla/internal/queue/state"
)

// firstOffset returns where a new group begins.
//
// The group never gets the records before that offset, so skipping them is like deleting them. A
// leader that is cut off may have missed a change of share.auto.offset.reset. It therefore chooses
// first, and keeps its choice only if the setting is the same after a barrier. The choice stands
// while the controllers are away, so that the group gets the records that are written meanwhile.
func (p *partition) firstOffset() (int64, error) {
	for {
		back := p.resetSetting()
		offset, err := p.offsetBefore(back)
		if start, _ := p.log.Bounds(false); err != nil || offset <= start || back == config.Earliest {
			return offset, err
		}
		if err := p.awaitBarrier(); err != nil || p.resetSetting() == back {
			return offset, err
		}
	}
}

func (p *partition) resetSetting() time.Duration {
	p.lock()
	defer p.unlock()
	return p.mu.settings.Reset
}

// offsetBefore returns the offset that a value of Settings.Reset stands for now.
func (p *partition) offsetBefore(back time.Duration) (int64, error) {
	ctx, cancel := context.WithTimeout(p.ctx, storeWait)
	defer cancel()
	switch back {
	case 0:
		return p.log.OffsetAt(ctx, state.Never)
	case config.Earliest:
		start, _ := p.log.Bounds(false)
		return start, nil
	}
	return p.log.OffsetAt(ctx, max(0, time.Now().Add(-back).UnixMilli()))
}

// awaitBarrier tries to pass a barrier until the partition is dropped or no session uses it.
func (p *partition) awaitBarrier() error {
	for first := true; ; first = false {
		err := p.set.barrier.await(p.ctx)
		if err == nil {
			return nil
		}
		if sleep.For(p.ctx, storePause) != nil || p.users.Load() == 0 {
			return errDropped
		}
		if first {
			p.warn("a new share group waits until the controllers confirm its share.auto.offset.reset "+
				"(check that a majority of them runs and is reachable)", err)
		}
	}
}

// A sharedBarrier lets one call of Options.Barrier serve all goroutines that were waiting when it
// began. A new group starts in all its partitions at once, and each call costs a metadata record.
type sharedBarrier struct {
	call  func(context.Context) error
	begun atomic.Int64  // calls so far
	turn  chan struct{} // holds a token during a call, and guards the fields below
	ended int64         // the number of the last call that has a result
	err   error         // that result
}

func newSharedBarrier(call func(context.Context) error) *sharedBarrier {
	return &sharedBarrier{call: call, turn: make(chan struct{}, 1)}
}

// await returns the result of a call that began after await did, or the error of ctx.
func (b *sharedBarrier) await(ctx context.Context) error {
	earlier := b.begun.Load()
	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if b.ended <= earlier {
		number := b.begun.Add(1)
		err := b.call(ctx)
		if ctx.Err() != nil { // no result for the others
			return ctx.Err()
		}
		b.ended, b.err = number, err
	}
	return b.err
}
