package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/schema/registry/state"
)

// pollWait is how long the leader holds a fetch while there is nothing new.
const pollWait = 10 * time.Second

// A cursor is a state, and the position in the log that it stands for. After a reset the cursor has
// a new state, and readers keep the old one until that has caught up.
type cursor struct {
	Position
	state *state.State
	live  bool // the state has reached the end of the log once
	// writeEpoch is the leader epoch of the last batch with a change.
	writeEpoch int32
	sequence   state.Sequence
}

// skipTo moves past offsets whose batches compaction has removed. They may be of a later leader
// epoch than the last batch, and the leader would take that mismatch for a truncation.
func (c *cursor) skipTo(offset int64) {
	if offset > c.Offset {
		c.Offset, c.LastEpoch = offset, -1
	}
}

// Run follows the log, and audits its versions, until ctx ends.
func (r *Registry) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { (&auditor{registry: r}).run(ctx) })
	for ctx.Err() == nil {
		err := r.follow(ctx)
		if ctx.Err() == nil {
			r.status.noteFollowing(err, r.logger)
		}
		if err != nil {
			_ = sleep.For(ctx, 5*backoff) // the loop checks ctx
		}
	}
	return nil
}

// follow replays the log, and waits until it has more.
func (r *Registry) follow(ctx context.Context) error {
	if err := r.refresh(ctx); err != nil {
		return err
	}
	r.status.noteFollowing(nil, r.logger)
	if err := r.acquire(ctx); err != nil {
		return err
	}
	from, needsRepair := r.cursor.Position, r.cursor.state.NeedsRepair()
	r.release()
	ctx, cancel := context.WithTimeout(ctx, pollWait+writeTimeout)
	defer cancel()
	if _, leads := r.log.Leadership(); leads && needsRepair {
		_, _ = r.lead(ctx, &state.Command{Op: state.Reserve}) // after a failure the next round tries again
	}
	_, err := r.log.Fetch(ctx, from, pollWait)
	return err
}

func (r *Registry) acquire(ctx context.Context) error {
	select {
	case r.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *Registry) release() { <-r.turn }

// Sync returns when the state has every write that was acknowledged before the call, at any broker.
// Concurrent calls share their requests to the leader. It gives up after five seconds.
func (r *Registry) Sync(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if err := retryRead(ctx, func() error { return r.log.ConfirmLeader(ctx) }); err != nil {
		return err
	}
	return r.refresh(ctx)
}

// SyncIfWritable is Sync, except that it succeeds while no broker can write. The state may then
// lack the last writes from before that. It takes a second to find that out.
func (r *Registry) SyncIfWritable(ctx context.Context) (err error) {
	for _, timeout := range []time.Duration{time.Second, readTimeout} {
		attempt, cancel := context.WithTimeout(ctx, timeout)
		err = r.Sync(attempt)
		if cancel(); err == nil || r.log.IsUnwritable() {
			return nil
		}
	}
	return err
}

// refresh is Sync without the confirmation: it may read from a leader that was replaced.
func (r *Registry) refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	begun := r.syncs.Load()
	return retryRead(ctx, func() error {
		if err := r.acquire(ctx); err != nil {
			return err
		}
		defer r.release()
		if r.synced.Load() > begun {
			return nil
		}
		return r.catchUp(ctx)
	})
}

// retryRead calls read until it succeeds or ctx ends.
func retryRead(ctx context.Context, read func() error) error {
	for {
		err := read()
		if err == nil {
			return nil
		}
		if sleep.For(ctx, backoff) != nil {
			return unavailable("read", err)
		}
	}
}

// catchUp replays the log up to the end that it has now. The caller has the turn.
func (r *Registry) catchUp(ctx context.Context) error {
	count := r.syncs.Add(1)
	for end := int64(-1); end < 0 || r.cursor.Offset < end; {
		f, err := r.log.Fetch(ctx, r.cursor.Position, 0)
		if err != nil {
			return err
		}
		if f.Reset {
			r.logger.Warn("the schema registry replays _schemas from its start: the topic was truncated, recreated or compacted", "offset", r.cursor.Offset)
			r.cursor, end = cursor{state: r.cursor.state.Successor()}, -1
			continue
		}
		if end < 0 || f.End < end { // a new leader lacks records that were never committed
			end = f.End
		}
		before := r.cursor.Offset
		if err := r.replay(&f); err != nil {
			return fmt.Errorf("replay from offset %d: %w", r.cursor.Offset, err)
		}
		if r.cursor.Offset == before && before < end {
			if _, err := r.log.Fetch(ctx, r.cursor.Position, readTimeout); err != nil {
				return fmt.Errorf("wait until offset %d is replicated: %w", before, err)
			}
		}
	}
	if !r.cursor.live {
		r.cursor.live = true
		r.mu.Lock()
		r.mu.state = r.cursor.state
		r.mu.Unlock()
		r.generation.Add(1)
	}
	r.synced.Store(count)
	return nil
}

// replay applies the committed batches of a fetch.
func (r *Registry) replay(f *Fetched) error {
	c := &r.cursor
	c.TopicID, c.Purged = f.TopicID, f.Purged
	batches, next, err := committedBatches(f, c.Offset)
	if err != nil {
		return err
	}
	decodeAll(batches)
	for i := range batches {
		b := &batches[i]
		if b.err != nil {
			return b.err
		}
		r.apply(b)
		c.Offset, c.LastEpoch = b.NextOffset(), b.LeaderEpoch
	}
	c.skipTo(next)
	if len(batches) > 0 || !c.live {
		r.memory.Stored.Replace(c.state.Usage())
	}
	return nil
}

// apply applies a batch as a whole, so that readers see no half of a write. Like other registries
// it skips a record that it cannot use.
func (r *Registry) apply(b *batch) {
	skipped := b.undecodable
	r.mu.Lock()
	for _, c := range b.changes {
		if r.cursor.sequence.Counts(c.seq, c.offset) {
			skipped = cmp.Or(skipped, r.cursor.state.Apply(c.Change))
		}
	}
	r.mu.Unlock()
	if skipped != nil {
		r.status.noteSkipped(b.BaseOffset, skipped, r.logger)
	}
	if len(b.changes) == 0 { // compaction can leave an empty batch
		return
	}
	r.cursor.writeEpoch = b.LeaderEpoch
	if r.cursor.live {
		r.generation.Add(1)
		foreign := b.foreign && !r.log.IsMirrored(b.LeaderEpoch)
		r.status.noteWriter(b.BaseOffset, foreign, r.logger) // earlier writers preceded the takeover
	}
}

// unavailable returns the *[state.Error] for a failure to read or write the topic.
func unavailable(verb string, err error) error {
	if _, ok := errors.AsType[*state.Error](err); ok {
		return err
	}
	code := state.StoreFailed
	switch {
	case errors.Is(err, ErrNoLeader):
		code = state.NoLeader
	case errors.Is(err, context.DeadlineExceeded):
		code = state.TimedOut
	}
	return state.Errorf(code, "The registry cannot %s its topic _schemas: %v. Try again; `ottla cluster health` shows what is wrong.", verb, err)
}
