package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/storage"
)

// A barrier is a read barrier on the metadata log: see [storage.Confirmer] for its use.
//
// It asks the active controller for a block of producer ids, and waits until the broker has applied
// the record of that block. A controller responds only when a majority has committed the record, so
// a deposed controller cannot, and all earlier changes precede the record in the log. Heartbeats
// and fetches show neither: a controller responds to them from its own state.
//
// AllocateProducerIds (KIP-730) is the one request of a broker that always commits a record and
// changes nothing that a client relies on. So the barrier is the same with the controllers of
// Apache Kafka and of every release of ottla. The block's 1,000 ids, out of 2^63, stay unused.
type barrier struct {
	allocate func(ctx context.Context) (first int64, count int32, err error)
	images   *images
	logger   *slog.Logger
	failing  atomic.Bool // the last call failed; only the first failure and the recovery are logged
}

const (
	// barrierTimeout bounds a barrier. It is long enough for an election among the controllers.
	barrierTimeout = 10 * time.Second
	// barrierBackoff is the wait before a failed request is sent again.
	barrierBackoff = 250 * time.Millisecond
)

// newConfirmer returns what confirms the deletions of this broker.
func (n *Node) newConfirmer() *storage.Confirmer {
	b := &barrier{images: n.images, logger: n.logger, allocate: n.allocateProducerIDs}
	return &storage.Confirmer{Barrier: b.await, LeaderEpoch: n.leaderEpochOf}
}

// leaderEpochOf implements [storage.Confirmer].LeaderEpoch.
func (n *Node) leaderEpochOf(log *storage.Log) (epoch int32, serves bool) {
	// By name: a log that no replica has opened yet may be about to adopt its topic id.
	p, err := n.replicas.GetByName(log.Topic(), log.Partition())
	if err != nil {
		return -1, false
	}
	serving, epoch, _ := p.Leadership()
	return epoch, serving == log
}

// await implements [storage.Confirmer].Barrier.
func (b *barrier) await(ctx context.Context) error {
	bounded, cancel := context.WithTimeout(ctx, barrierTimeout)
	defer cancel()
	next, err := b.commit(bounded)
	if err == nil {
		err = b.awaitApplied(bounded, next)
	}
	switch {
	case err == nil && b.failing.Swap(false):
		b.logger.Info("the controllers confirm this broker's metadata again: retention and compaction resume")
	case err != nil && ctx.Err() == nil && !b.failing.Swap(true):
		b.logger.Warn("retention and compaction wait: the controllers do not confirm that this broker's metadata is current "+
			"(check that a majority of them runs and is reachable, and that the disks of the metadata log have free space)", "error", err)
	}
	return err
}

// commit has the controllers commit a record, and returns the NextProducerID that it sets.
func (b *barrier) commit(ctx context.Context) (next int64, err error) {
	for {
		known, _ := b.images.current()
		first, count, err := b.allocate(ctx)
		if err == nil && first < known.NextProducerID { // else the barrier would pass on an older record
			err = errors.New("the active controller lacks metadata that this broker has applied")
		}
		if err == nil {
			return first + int64(count), nil
		}
		if sleep.For(ctx, barrierBackoff) != nil {
			return 0, fmt.Errorf("commit a metadata barrier: %w", err)
		}
	}
}

// awaitApplied waits for an image with a NextProducerID of at least next. That number only rises.
func (b *barrier) awaitApplied(ctx context.Context, next int64) error {
	for {
		img, changed := b.images.current()
		if img.NextProducerID >= next {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("apply the metadata up to a barrier, from offset %d: %w", img.Offset, ctx.Err())
		}
	}
}
